//! Errors with the texts and exit codes of RabbitMQ's tools.

use api::client::ControlClientError;

/// The codes of `sysexits.h` that RabbitMQ's tools use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ExitStatus {
    Usage = 64,
    Data = 65,
    NoUser = 67,
    Unavailable = 69,
    Software = 70,
    Timeout = 75,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct CtlError {
    pub status: ExitStatus,
    /// For standard error.
    pub text: String,
}

impl CtlError {
    pub fn new(status: ExitStatus, text: &str) -> CtlError {
        CtlError::plain(status, format!("Error:\n{text}"))
    }

    /// Without "Error" in front. RabbitMQ has no rule for it.
    pub fn plain(status: ExitStatus, text: impl Into<String>) -> CtlError {
        CtlError {
            status,
            text: text.into(),
        }
    }

    pub fn no_vhost(name: &str) -> CtlError {
        let text = format!("Virtual host '{name}' does not exist");
        CtlError::plain(ExitStatus::Data, text)
    }

    /// Some commands of RabbitMQ print this error as a term.
    pub fn no_user_term(name: &str) -> CtlError {
        let text = format!("{{:no_such_user, {name:?}}}");
        CtlError::new(ExitStatus::Unavailable, &text)
    }

    /// The request is wrong, whatever the state of the server is.
    pub fn invalid(text: &str) -> CtlError {
        let text = format!("Validation failed\n\n{text}\n");
        CtlError::new(ExitStatus::Unavailable, &text)
    }

    /// `given` is not the node that the command has reached.
    pub fn other_node(given: &str, reached: &str) -> CtlError {
        CtlError::no_node(given, &only_local(reached))
    }

    pub fn no_node(node: &str, reason: &str) -> CtlError {
        let text = format!(
            "Error: unable to perform an operation on node '{node}'. The reason follows.\n\n{reason}"
        );
        CtlError::plain(ExitStatus::Unavailable, text)
    }
}

pub(super) fn only_local(own: &str) -> String {
    format!("the node here is {own}; name a node on another machine with --node NAME@HOST")
}

/// What is wrong with a command line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct UsageError {
    pub status: ExitStatus,
    /// What stands before the reason.
    pub title: &'static str,
    pub reason: String,
}

const WRONG_ARGUMENT: &str = "Error (argument validation)";

impl UsageError {
    /// An argument has a value that it cannot have.
    pub fn bad_argument(reason: &str) -> UsageError {
        UsageError::data(&format!("Bad argument: {reason}"))
    }

    pub fn data(reason: &str) -> UsageError {
        UsageError {
            status: ExitStatus::Data,
            title: WRONG_ARGUMENT,
            reason: reason.to_owned(),
        }
    }

    pub fn no_member(node: &str) -> UsageError {
        UsageError {
            status: ExitStatus::Usage,
            title: "Error",
            reason: format!("node {node} is not a member of the cluster"),
        }
    }
}

/// RabbitMQ prints the reasons of some commands as terms.
pub(super) fn quoted(reason: &str) -> UsageError {
    format!("{reason:?}").into()
}

impl From<String> for UsageError {
    fn from(reason: String) -> UsageError {
        UsageError {
            status: ExitStatus::Usage,
            title: WRONG_ARGUMENT,
            reason,
        }
    }
}

/// Why the server did not do what was asked.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum AskError {
    NoNode(String),
    /// An object that was named does not exist.
    Missing(String),
    Refused(String),
    /// The name is taken.
    Exists(String),
    /// The object is protected from deletion.
    Protected(String),
    /// The request is wrong, whatever the state of the server is.
    Invalid(String),
}

impl From<ControlClientError> for AskError {
    fn from(error: ControlClientError) -> AskError {
        let text = error.to_string();
        match error {
            ControlClientError::Missing(_) => AskError::Missing(text),
            ControlClientError::Refused(_) => AskError::Refused(text),
            ControlClientError::Exists(_) => AskError::Exists(text),
            ControlClientError::Protected(_) => AskError::Protected(text),
            ControlClientError::Invalid(_) => AskError::Invalid(text),
            ControlClientError::NotRunning { .. }
            | ControlClientError::Unreachable { .. }
            | ControlClientError::Silent => AskError::NoNode(text),
        }
    }
}
