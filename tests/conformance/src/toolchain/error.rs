//! Why a test lacks something that it needs.

/// Begins the line of a test that this machine cannot run. `cargo xtask test` lists these lines at its end.
pub const CANNOT_RUN: &str = "CANNOT RUN ";

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum PrerequisiteError {
    /// The test neither passes nor fails.
    Obstacle(MachineObstacle),
    /// An installation has failed, and with it the test.
    Failed(String),
}

/// A tool or a right that this machine lacks, and that only its administrator can provide.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MachineObstacle {
    reason: String,
    /// The command that removes it.
    remedy: String,
}

impl PrerequisiteError {
    pub fn obstacle(reason: impl Into<String>, remedy: impl Into<String>) -> PrerequisiteError {
        PrerequisiteError::Obstacle(MachineObstacle {
            reason: reason.into().trim_end().replace('\n', " "),
            remedy: remedy.into(),
        })
    }
}

impl MachineObstacle {
    /// Prints the line for a test that it prevents.
    pub fn report(&self, test: &str) {
        println!("{CANNOT_RUN}{test}: {}; {}", self.reason, self.remedy);
    }
}

impl From<String> for PrerequisiteError {
    fn from(reason: String) -> PrerequisiteError {
        PrerequisiteError::Failed(reason)
    }
}

impl From<PrerequisiteError> for String {
    fn from(error: PrerequisiteError) -> String {
        match error {
            PrerequisiteError::Obstacle(MachineObstacle { reason, remedy }) => {
                format!("{reason}; type: {remedy}")
            }
            PrerequisiteError::Failed(reason) => reason,
        }
    }
}
