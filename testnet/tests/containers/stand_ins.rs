//! Images in place of those of the profile `monitoring`, so that no registry is needed.
//!
//! Prometheus and Alertmanager are the real programs, from Debian's packages, with the user and the
//! directories of the official images. The stand-in for Grafana only sleeps.

use crate::containers::engine::{edit, run};
use std::path::Path;
use std::process::Command;
use timecoin_harness::output;

/// Imports the program `$2` as the image `$1`, with the volume `$3` and the Dockerfile line `$4`.
const IMPORT: &str = r#"
    program=$(command -v "$2") root=$(mktemp -d)
    trap 'rm -r "$root"' EXIT
    chmod 755 "$root"
    cp "$program" "$root/program"
    cp -r --parents --dereference $(ldd "$program" | grep -o '/[^ ]*') /usr/share/prometheus/alertmanager/*.tmpl "$root"
    install -d -o 65534 "$root$3"
    tar --create --directory "$root" . |
        docker import --change 'ENTRYPOINT ["/program"]' --change 'USER 65534' --change "VOLUME $3" --change "$4" - "$1"
"#;

/// The official image, the program of this machine, the volume, and a line for the Dockerfile.
const IMAGES: [[&str; 4]; 3] = [
    ["prom/prometheus", "prometheus", "/prometheus", "WORKDIR /prometheus"],
    ["prom/alertmanager", "prometheus-alertmanager", "/alertmanager", "WORKDIR /alertmanager"],
    ["grafana/grafana", "sleep", "/grafana", r#"CMD ["infinity"]"#],
];

/// The three images, which are removed when this is dropped.
pub struct StandIns {
    tags: Vec<String>,
}

impl StandIns {
    /// Imports the images, and names them in the copy of `docker/` in `home`.
    pub fn import(home: &Path, name: &str) -> Self {
        let services = home.join("docker/monitoring/services.yaml");
        let import = |[official, program, volume, line]: [&str; 4]| {
            let tag = format!("{name}-{program}");
            run(Command::new("sh").args(["-ec", IMPORT, "sh", &tag, program, volume, line]));
            // As the first process, `sleep` would ignore the signal to stop.
            let init = program == "sleep";
            edit(&services, &format!("image: {official}"), &format!("init: {init}\n    image: {tag} # {official}"));
            tag
        };
        Self { tags: IMAGES.map(import).into() }
    }
}

impl Drop for StandIns {
    fn drop(&mut self) {
        output(Command::new("docker").args(["image", "rm"]).args(&self.tags));
    }
}
