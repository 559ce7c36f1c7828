//! Command-line access to the local container engine.

use crate::support::output;
use std::path::{Path, PathBuf};
use std::process::Command;

/// A working container engine and its client programs.
pub struct Engine {
    /// A client that builds with BuildKit: not every `docker` in the search path does.
    builder: PathBuf,
    /// `docker compose` or `docker-compose`.
    compose: Vec<&'static str>,
}

impl Engine {
    /// Returns the engine, or why the test cannot run here.
    pub fn find() -> Result<Self, String> {
        let succeeds = |command: &mut Command| {
            // A program that does not exist cannot be started.
            command.output().is_ok_and(|output| output.status.success())
        };
        if !succeeds(Command::new("docker").arg("info")) {
            return Err("no container engine answers (`docker info`)".to_owned());
        }
        // Killing a container's process and dropping its packets need both programs.
        for program in ["nsenter", "iptables"] {
            if !succeeds(Command::new(program).arg("--version")) {
                return Err(format!("there is no {program}"));
            }
        }
        let own = std::process::id().to_string();
        if !succeeds(Command::new("nsenter").args(["--target", &own, "--net", "true"])) {
            return Err("the test needs root, to kill the process of a container and to drop its packets".to_owned());
        }
        let compose = [vec!["docker", "compose"], vec!["docker-compose"]];
        let answers = |words: &Vec<&str>| succeeds(command(words).arg("version"));
        let compose = compose.into_iter().find(answers).ok_or("there is no Docker Compose")?;
        let directories = std::env::var_os("PATH").unwrap_or_default();
        let clients = std::env::split_paths(&directories).map(|directory| directory.join("docker"));
        let builds = |client: &PathBuf| {
            succeeds(Command::new(client).env("DOCKER_BUILDKIT", "1").args(["build", "--help"]))
                && (succeeds(Command::new(client).args(["buildx", "version"])) || has_buildkit(client))
        };
        let builder = clients.into_iter().find(builds).ok_or("no `docker` here builds with BuildKit")?;
        Ok(Self { builder, compose })
    }

    /// Packs the programs in `programs` into an image.
    pub fn build(&self, programs: &Path, tag: &str) {
        let repository = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let context = tempfile::tempdir().unwrap();
        run(Command::new(repository.join("docker/rootfs")).arg(programs).arg(context.path()));
        let mut build = Command::new(&self.builder);
        build.env("DOCKER_BUILDKIT", "1").args(["build", "--build-arg", "PROGRAMS=packed", "--tag", tag, "--file"]);
        run(build.arg(repository.join("docker/Dockerfile")).arg(context.path()));
    }

    /// Returns a Compose command without arguments.
    pub fn compose(&self) -> Command {
        command(&self.compose)
    }
}

/// Returns whether this client has BuildKit built in, as those before version 23 do.
fn has_buildkit(client: &Path) -> bool {
    let version = Command::new(client).args(["version", "--format", "{{.Client.Version}}"]).output();
    let text = version.map(|output| String::from_utf8_lossy(&output.stdout).into_owned()).unwrap_or_default();
    text.split('.').next().and_then(|major| major.parse::<u32>().ok()).is_some_and(|major| (19..23).contains(&major))
}

fn command(words: &[&str]) -> Command {
    let mut command = Command::new(words[0]);
    command.args(&words[1..]);
    command
}

/// Runs a command to its end, and returns its standard output. It must succeed.
pub fn run(command: &mut Command) -> String {
    let output = output(command);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {error}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}
