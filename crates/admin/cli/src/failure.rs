//! Why a command failed, and its exit code.

pub struct CommandFailure {
    pub text: String,
    pub exit_code: u8,
}

impl CommandFailure {
    /// The exit code if no server answers.
    pub const UNREACHABLE: u8 = 3;
    /// The exit code of a check that has found differences.
    pub const DIFFERS: u8 = 4;
}

impl From<String> for CommandFailure {
    fn from(text: String) -> CommandFailure {
        CommandFailure { text, exit_code: 1 }
    }
}

/// A failure with the exit code of wrong usage.
pub fn usage(text: String) -> CommandFailure {
    CommandFailure { text, exit_code: 2 }
}
