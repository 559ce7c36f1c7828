//! Health checks over the view. Each failure says what is wrong and what to do.
//!
//! `conditions.rs` has one row for each condition: its name, its check, and the places that show it. Probes and metrics
//! take the whole table as a [`Report`]. Every other place asks for its [`problems`], and keeps no list of its own.

mod check;
mod conditions;
mod following;
mod history;
mod margin;
mod role;
mod storage;

pub use conditions::Place;
pub(crate) use following::halt_warning;
pub use following::why_not_current;
pub use history::reach_text;
pub(crate) use margin::Margin;
pub use margin::margin_warning;
pub(crate) use storage::{read_data, start_obstacle};

use crate::view::View;
use axum::http::StatusCode;
use check::{Check, CheckStatus};
use conditions::{CONDITIONS, Condition, Subject};

/// All checks that apply to a node, each with its name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report(Vec<(&'static str, Check)>);

impl Report {
    /// Checks the node. Waits briefly for the disk, so call it where that may block.
    pub fn of(view: &View) -> Self {
        let subject = Subject::new(view);
        Self(CONDITIONS.iter().filter_map(|row| Some((row.name, (row.check)(&subject)?))).collect())
    }

    /// Returns a report saying that the checks could not run.
    pub fn failed(text: &str) -> Self {
        Self(vec![("checks", Check::new(false, text))])
    }

    /// Returns 503 if a check failed, else 200.
    pub fn status(&self) -> StatusCode {
        let failed = self.0.iter().any(|(_, check)| check.outcome == CheckStatus::Failed);
        if failed { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK }
    }

    /// Returns the name of each check, and whether it passed.
    pub fn results(&self) -> impl Iterator<Item = (&'static str, bool)> {
        self.0.iter().map(|(name, check)| (*name, check.outcome == CheckStatus::Passed))
    }

    /// Returns `ok`, or a list of the failures.
    pub fn summary(&self) -> String {
        let failed: Vec<String> = self
            .0
            .iter()
            .filter(|(_, check)| check.outcome == CheckStatus::Failed)
            .map(|(name, check)| format!("{name}: {}\n", check.text))
            .collect();
        if failed.is_empty() { "ok\n".to_owned() } else { failed.concat() }
    }

    /// Returns one line for each check.
    pub fn lines(&self) -> String {
        let line = |(name, check): &(&str, Check)| {
            let mark = match check.outcome {
                CheckStatus::Passed => "[+]",
                CheckStatus::Degraded => "[-]",
                CheckStatus::Failed => "[!]",
            };
            format!("{mark} {name}: {}\n", check.text)
        };
        self.0.iter().map(line).collect()
    }
}

/// A condition that does not pass.
pub struct Problem {
    condition: &'static Condition,
    /// The cause and the remedy, for the operator.
    pub text: String,
}

impl Problem {
    /// Returns the name of the condition.
    pub const fn name(&self) -> &'static str {
        self.condition.name
    }

    /// Returns the name and the text, without private details if `is_public`.
    pub(crate) fn warning(&self, is_public: bool) -> String {
        match self.condition.public_text {
            Some(text) if is_public => format!("{}: {text}", self.name()),
            _ => format!("{}: {}", self.name(), self.text),
        }
    }

    /// Returns the text as a sentence of [`Place::Status`].
    pub(crate) fn sentence(&self) -> String {
        format!("{} {}.", self.condition.lead, self.text)
    }
}

/// Returns the problems that `place` shows. Only the checks for that place run.
pub fn problems(view: &View, place: Place) -> Vec<Problem> {
    let subject = Subject::new(view);
    let problem = |condition: &'static Condition| {
        let Check { outcome, text } = (condition.check)(&subject)?;
        (outcome != CheckStatus::Passed).then_some(Problem { condition, text })
    };
    CONDITIONS.iter().filter(|condition| condition.places.contains(&place)).filter_map(problem).collect()
}

/// Returns warnings about this node's connection to the network. Does not read the database.
pub fn warnings(view: &View) -> Vec<String> {
    problems(view, Place::ChainInfo).iter().map(|problem| problem.warning(false)).collect()
}

#[cfg(test)]
mod tests;
