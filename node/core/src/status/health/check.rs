//! The result of one health check.

/// Result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CheckStatus {
    Passed,
    /// The operator should act, but clients are still served.
    Degraded,
    Failed,
}

/// One check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Check {
    pub outcome: CheckStatus,
    pub text: String,
}

impl Check {
    /// Creates a check that either passes or fails.
    pub fn new(passed: bool, text: impl Into<String>) -> Self {
        Self { outcome: if passed { CheckStatus::Passed } else { CheckStatus::Failed }, text: text.into() }
    }

    /// Creates a warning, which leaves the node ready.
    pub(crate) fn degraded(text: impl Into<String>) -> Self {
        Self { outcome: CheckStatus::Degraded, text: text.into() }
    }
}
