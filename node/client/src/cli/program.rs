//! The commands that invoke this project's programs, for use in messages.

pub use crate::text::quoted;
use std::path::Path;

/// Returns the command that runs `name` (`timed` or `time-cli`) from here. The build directory is
/// usually not in PATH, and `cargo run` builds only the program that it runs.
pub fn program(name: &str) -> String {
    let found = std::env::current_exe().ok();
    let directory = found.as_deref().and_then(Path::parent).unwrap_or(Path::new(""));
    let search = std::env::var_os("PATH").unwrap_or_default();
    let in_path = std::env::split_paths(&search).any(|entry| entry == directory);
    program_of(name, directory, in_path, std::env::current_dir().ok().as_deref())
}

fn program_of(name: &str, directory: &Path, in_path: bool, working: Option<&Path>) -> String {
    let file = directory.join(format!("{name}{}", std::env::consts::EXE_SUFFIX));
    match (file.exists(), in_path) {
        (true, false) => {
            let short = working.and_then(|working| file.strip_prefix(working).ok()).unwrap_or(&file);
            quoted(&short.to_string_lossy())
        }
        // In another profile, Cargo would build all dependencies again.
        (false, false) if directory.ends_with("debug") => format!("cargo run --bin {name} --"),
        (false, false) if directory.ends_with("release") => format!("cargo run --release --bin {name} --"),
        _ => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_printed_program_is_one_that_can_be_called() {
        let home = tempfile::tempdir().unwrap();
        let directory = home.path().join("release");
        std::fs::create_dir(&directory).unwrap();
        let client = |in_path| program_of("time-cli", &directory, in_path, Some(home.path()));
        assert_eq!(client(false), "cargo run --release --bin time-cli --", "cargo has not built it yet");
        assert_eq!(program_of("time-cli", &home.path().join("debug"), false, None), "cargo run --bin time-cli --");
        let file = format!("time-cli{}", std::env::consts::EXE_SUFFIX);
        std::fs::write(directory.join(&file), "").unwrap();
        assert_eq!(client(false), Path::new("release").join(&file).display().to_string());
        assert_eq!(client(true), "time-cli");
        let installed = program_of("time-cli", Path::new("/usr/bin"), false, None);
        assert_eq!(installed, "time-cli", "it was installed without");
    }
}
