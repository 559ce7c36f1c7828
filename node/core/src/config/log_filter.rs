//! Changes the filter of the process's log while it runs.
//!
//! `timed` registers its logger here. A program that embeds a node has a logger of its own, and
//! registers none.

use crate::config::{Fault, LogConfig};
use crate::mutex::lock;
use std::sync::Mutex;
use tracing::Level;
use tracing::level_filters::LevelFilter;

/// Maximum length of a log filter that is set while the node runs, in bytes.
const LOG_FILTER_BYTES_MAX: usize = 1_024;

/// The logger of this process, if it is `timed`.
static LOGGER: Mutex<Option<Logger>> = Mutex::new(None);

/// A function that puts a valid filter in force, or returns why it cannot.
type Reload = Box<dyn Fn(&str) -> Result<(), String> + Send>;

struct Logger {
    filter: String,
    reload: Reload,
}

/// The reason the log filter was not changed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogFilterError {
    #[error(transparent)]
    Invalid(Fault),
    #[error("the filter is longer than {LOG_FILTER_BYTES_MAX} bytes")]
    TooLong,
    #[error(
        "a filter without a default level hides all other messages; begin it with one, as in info,timecoin_node::network=debug"
    )]
    NoDefault,
    #[error("this node runs inside another program, which owns the log")]
    NotOwned,
    #[error("the logger refused the filter: {0}")]
    Reload(String),
}

/// Registers the logger of this process, which has started with `filter`.
pub fn register(filter: &str, reload: Reload) {
    *lock(&LOGGER) = Some(Logger { filter: filter.to_owned(), reload });
}

/// Replaces the filter with one in the syntax of `log.level`. Returns the previous filter.
pub(crate) fn set(filter: &str) -> Result<String, LogFilterError> {
    check(filter)?;
    let mut logger = lock(&LOGGER);
    let logger = logger.as_mut().ok_or(LogFilterError::NotOwned)?;
    // The change is logged under whichever of the two filters shows it.
    let report = || tracing::info!(filter, previous = logger.filter, "the operator changed the log filter");
    let is_shown_before = tracing::enabled!(Level::INFO);
    if is_shown_before {
        report();
    }
    (logger.reload)(filter).map_err(LogFilterError::Reload)?;
    if !is_shown_before {
        report();
    }
    Ok(std::mem::replace(&mut logger.filter, filter.to_owned()))
}

/// Checks a filter as the configuration does, and that it has a default level. The error names the first wrong directive.
fn check(filter: &str) -> Result<(), LogFilterError> {
    if filter.len() > LOG_FILTER_BYTES_MAX {
        return Err(LogFilterError::TooLong);
    }
    let mut directives = filter.split(',').map(str::trim).filter(|directive| !directive.is_empty());
    let Err(fault) = LogConfig::new(filter, false) else {
        let has_default = directives.any(|directive| directive.parse::<LevelFilter>().is_ok());
        return if has_default { Ok(()) } else { Err(LogFilterError::NoDefault) };
    };
    let first = directives.find_map(|directive| LogConfig::new(directive, false).err());
    Err(LogFilterError::Invalid(first.unwrap_or(fault)))
}
