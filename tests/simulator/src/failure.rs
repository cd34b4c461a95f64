//! The result of all steps and checks of a scenario.

use std::fmt;

use engine::EngineError;

/// Why a scenario stops early.
#[derive(Debug)]
pub(crate) enum SimFailure {
    /// The process must stop. This is a violation unless a fault was injected.
    Fault(EngineError),
    /// In a cluster: the lead to which the clients were connected is over.
    LeadEnded,
    /// A check has failed.
    Violation(String),
}

pub(crate) type SimResult<T = ()> = Result<T, SimFailure>;

impl fmt::Display for SimFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SimFailure::Fault(fault) => fault.fmt(f),
            SimFailure::LeadEnded => f.write_str("the lead ends without a fault"),
            SimFailure::Violation(words) => f.write_str(words),
        }
    }
}

impl From<EngineError> for SimFailure {
    fn from(fault: EngineError) -> SimFailure {
        SimFailure::Fault(fault)
    }
}

/// Malformed output of the server.
impl From<String> for SimFailure {
    fn from(words: String) -> SimFailure {
        SimFailure::Violation(words)
    }
}

/// Fails with a violation if a condition is false.
pub(crate) fn ensure(holds: bool, words: impl FnOnce() -> String) -> SimResult {
    if holds {
        Ok(())
    } else {
        Err(SimFailure::Violation(words()))
    }
}
