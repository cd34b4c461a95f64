//! Explains what may be lost if damage is not repaired.

use engine::EngineError;
use engine::offline::OfflineDataDir;

/// What may be lost if a broker refuses to start.
pub fn consequences(fault: &EngineError, directory: &OfflineDataDir) -> String {
    let is_damage = matches!(fault, EngineError::Store(error) if error.is_corrupt());
    if is_damage && directory.survey().member.is_some() {
        return "nothing that another member has: in its cluster, this node starts and copies one"
            .into();
    }
    let consequences = consequences_of_error(fault);
    match has_no_valid_checkpoint(directory) {
        true => format!(
            "{consequences}. No checkpoint is valid, so everything that the log cannot replay from its \
             first segment is lost, too, with the names of queues and topics, unless the repair can \
             correct one"
        ),
        false => consequences.to_owned(),
    }
}

/// Whether there are checkpoints, but none of the two newest is valid.
fn has_no_valid_checkpoint(directory: &OfflineDataDir) -> bool {
    let mut checkpoints = directory.survey().checkpoints.iter().take(2).peekable();
    checkpoints.peek().is_some() && checkpoints.all(|row| row.contents.is_err())
}

fn consequences_of_error(fault: &EngineError) -> &'static str {
    let error = match fault {
        EngineError::Store(error) => error,
        EngineError::Replay { .. } | EngineError::Restore(_) | EngineError::Upgrade(_) => {
            return "what this version cannot read; nothing if you start the version that wrote it";
        }
        _ => return "nothing on the disk: fix the cause in the error and try again",
    };
    match error.file() {
        "pages" => {
            "no message if the log still has all entries of the pages, which a repair reports. If it has \
             not, settled messages may be delivered again"
        }
        "node" => {
            "nothing, unless this is a copy that was not finished: a repair finds the node id in the other files"
        }
        file if file.starts_with("log/") => {
            "messages in the damaged log entries, and the settlements and changes in them, also those of \
             users and permissions. A repair saves the entries after them"
        }
        file if file.starts_with("checkpoint-") => {
            "the names of queues and topics, and settlements from before the log's first segment; the \
             messages in the segments are intact"
        }
        _ => "nothing on the disk: fix the cause in the error and try again",
    }
}
