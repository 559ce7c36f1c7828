//! Relative URLs, which let a proxy serve the pages under any path.

use super::bounds::PATH_DEPTH_MAX;
use axum::extract::FromRequestParts;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Redirect, Response};
use std::convert::Infallible;
use std::fmt;

/// The URL of the overview, relative to the requested page: `./`, `../`, `../../` and so on. Every
/// link, form and redirect starts with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Root {
    depth: usize,
}

impl Root {
    fn of(path: &str) -> Self {
        Self { depth: path.matches('/').skip(1).take(PATH_DEPTH_MAX).count() }
    }

    /// Returns a redirect to `page`, a path without a leading slash.
    pub(crate) fn redirect(self, page: &str) -> Response {
        Redirect::to(&format!("{self}{page}")).into_response()
    }
}

impl fmt::Display for Root {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.depth {
            // An empty prefix would make the overview's link point to the current page.
            0 => f.write_str("./"),
            depth => (0..depth).try_for_each(|_| f.write_str("../")),
        }
    }
}

impl<S: Sync> FromRequestParts<S> for Root {
    type Rejection = Infallible;

    async fn from_request_parts(request: &mut Parts, _: &S) -> Result<Self, Infallible> {
        Ok(Self::of(request.uri.path()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_root_is_one_step_up_for_each_directory() {
        for (path, root) in [("/", "./"), ("/network", "./"), ("/network/", "../"), ("/address/a/request", "../../")] {
            assert_eq!(Root::of(path).to_string(), root, "{path}");
        }
        assert_eq!(Root::of(&"/".repeat(60_000)).to_string(), "../".repeat(PATH_DEPTH_MAX));
    }
}
