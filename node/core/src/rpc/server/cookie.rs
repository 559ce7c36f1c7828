//! Cookie authentication: a new password on each start, in a file that only the node's user can
//! read.

use super::credentials::Credentials;
use crate::platform::create_private_file;
use rand::TryRng;
use std::fs::symlink_metadata;
use std::io::{Error, ErrorKind, Write as _};
use std::path::{Path, PathBuf};

/// User name for cookie authentication, as in Bitcoin.
pub(crate) const COOKIE_USER: &str = "__cookie__";

/// Number of random bytes in a generated password.
const PASSWORD_BYTES: usize = 32;
/// Length of a generated file.
const COOKIE_BYTES: usize = COOKIE_USER.len() + ":".len() + 2 * PASSWORD_BYTES;

/// A cookie file of this run.
pub struct Cookie {
    path: PathBuf,
    /// The user name and the password.
    pub(super) content: String,
}

impl Cookie {
    /// Generates a password and writes `__cookie__:<password>` to `path` with mode 0600, replacing
    /// any stale cookie.
    ///
    /// # Errors
    /// The path holds anything but a stale cookie, cannot be written, or the system has no
    /// randomness.
    pub fn create(path: &Path) -> Result<Self, Error> {
        remove_old(path)?;
        let mut password = [0_u8; PASSWORD_BYTES];
        rand::rngs::SysRng.try_fill_bytes(&mut password).map_err(Error::other)?;
        let content = format!("{COOKIE_USER}:{}", hex::encode(password));
        let named = |error: Error| {
            Error::new(error.kind(), format!("cannot write the cookie file {}: {error}", path.display()))
        };
        let mut file = create_private_file(path).map_err(named)?;
        file.write_all(content.as_bytes()).and_then(|()| file.sync_all()).map_err(named)?;
        Ok(Self { path: path.to_owned(), content })
    }

    /// Removes the file if it still holds this run's cookie.
    pub fn remove(&self) {
        match std::fs::read_to_string(&self.path) {
            Ok(content) if content == self.content => {
                if let Err(error) = std::fs::remove_file(&self.path) {
                    tracing::warn!(path = %self.path.display(), %error, "the cookie file cannot be removed");
                }
            }
            _ => tracing::debug!(path = %self.path.display(), "the cookie file is gone or not ours"),
        }
    }
}

/// Returns the credentials in a cookie file that the operator wrote, which must be left alone.
pub(super) fn supplied(path: &Path) -> Option<Credentials> {
    let bytes = path.is_file().then(|| std::fs::read(path).ok())??;
    let password = bytes.strip_prefix(format!("{COOKIE_USER}:").as_bytes());
    if password
        .is_some_and(|password| password.len() == 2 * PASSWORD_BYTES && password.iter().all(u8::is_ascii_hexdigit))
    {
        return None; // left by a node that was killed
    }
    let credentials = Credentials::read(path).ok()?;
    tracing::warn!(path = %path.display(), "the cookie file was supplied, so its password stays; delete it to get a new one at each start");
    Some(credentials)
}

fn remove_old(path: &Path) -> Result<(), Error> {
    let refused = |what: &str| {
        let text =
            format!("the cookie file {} is {what}; choose another rpc.cookie_file, or move it away", path.display());
        Err(Error::new(ErrorKind::InvalidInput, text))
    };
    match symlink_metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error),
        Ok(found) if found.is_symlink() => refused("a symbolic link"),
        Ok(found) if !found.is_file() => refused("not a file"),
        Ok(found) if is_left_over(path, found.len()) => std::fs::remove_file(path),
        Ok(_) => refused("another kind of file, and is not overwritten"),
    }
}

/// Returns whether a file of `length` bytes is the cookie of an earlier run. That may have been another user's, and a
/// power failure may have left it empty or filled with zeros. Under the default name, any damage must not stop a start.
fn is_left_over(path: &Path, length: u64) -> bool {
    let is_cookie = |bytes: Vec<u8>| bytes.starts_with(COOKIE_USER.as_bytes()) || bytes.iter().all(|byte| *byte == 0);
    path.ends_with("rpc.cookie")
        || length == 0
        || (length == COOKIE_BYTES as u64 && std::fs::read(path).ok().is_none_or(is_cookie))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[cfg(unix)]
    #[test]
    fn only_the_user_of_the_node_can_read_the_cookie() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cookie");
        let _cookie = Cookie::create(&path).unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn each_start_makes_a_new_password_in_the_place_of_the_old_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cookie");
        let first = Cookie::create(&path).unwrap();
        let second = Cookie::create(&path).unwrap();
        assert_ne!(first.content, second.content);
        first.remove();
        assert!(path.exists(), "the cookie of the running node stays");
        second.remove();
        assert!(!path.exists());
    }

    #[test]
    fn only_a_file_that_no_node_wrote_counts_as_supplied() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cookie");
        let generated = Cookie::create(&path).unwrap().content;
        for (text, is_supplied) in
            [(&*generated, false), ("", false), (&format!("{generated}\n"), true), ("__cookie__:mine", true)]
        {
            std::fs::write(&path, text).unwrap();
            assert_eq!(supplied(&path).is_some(), is_supplied, "{text}");
        }
    }

    #[test]
    fn what_a_power_failure_leaves_is_replaced_and_a_key_is_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cookie");
        let others = ["ab".repeat(32), "x".repeat(COOKIE_BYTES)].map(|text| (text, false));
        for (text, is_replaced) in [(String::new(), true), ("\0".repeat(COOKIE_BYTES), true)].into_iter().chain(others)
        {
            std::fs::write(&path, &text).unwrap();
            assert_eq!(Cookie::create(&path).is_ok(), is_replaced, "{text}");
            assert_eq!(std::fs::read_to_string(&path).unwrap() != text, is_replaced, "{text}");
        }
    }

    #[cfg(unix)]
    #[test]
    fn a_symbolic_link_is_refused_and_its_target_untouched() {
        let dir = tempfile::tempdir().unwrap();
        let (target, path) = (dir.path().join("target"), dir.path().join("cookie"));
        std::fs::write(&target, "precious").unwrap();
        std::os::unix::fs::symlink(&target, &path).unwrap();
        assert!(Cookie::create(&path).err().unwrap().to_string().contains("symbolic link"));
        assert_eq!(std::fs::read_to_string(&target).unwrap(), "precious");
    }
}
