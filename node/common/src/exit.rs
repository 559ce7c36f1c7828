//! The stable exit codes of both programs.

/// An exit status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Exit {
    /// Success.
    Ok = 0,
    /// A runtime error; trying again may help.
    Runtime = 1,
    /// The command line or the configuration is wrong, or the node needs a checkpoint; trying again
    /// does not help.
    Usage = 2,
    /// Another process uses the data directory, or a port.
    InUse = 3,
    /// The database is damaged or cannot be used.
    Database = 4,
    /// The node does not answer.
    Unreachable = 5,
    /// An id is used, and no node has the receipt that shows how.
    OutcomeUnknown = 7,
    /// The network needs this validator, so payments pause whenever it stops.
    Needed = 8,
}

impl Exit {
    /// Returns the numeric exit code.
    #[must_use]
    pub const fn code(self) -> u8 {
        self as u8
    }
}

impl From<Exit> for std::process::ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

#[cfg(test)]
mod tests {
    use super::Exit;

    #[test]
    fn the_codes_are_the_documented_ones() {
        let codes = [
            Exit::Ok,
            Exit::Runtime,
            Exit::Usage,
            Exit::InUse,
            Exit::Database,
            Exit::Unreachable,
            Exit::OutcomeUnknown,
            Exit::Needed,
        ]
        .map(Exit::code);
        assert_eq!(codes, [0, 1, 2, 3, 4, 5, 7, 8]);
    }
}
