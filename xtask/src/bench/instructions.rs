//! Detects slow increases of CPU cost without measuring time: counts the instructions per message
//! of fixed client conversations with a whole node on one thread
//! (crate `instruction-counts`), and compares them with committed counts.
//!
//! Valgrind's callgrind counts the instructions. It simulates the same processor on every machine,
//! so the counts are the same with the same compiler. The cost of a conversation is the difference
//! between a run with twice as many messages and one with the normal number: the start and end of
//! the process cancel out.
//!
//! Caveat: system calls and waiting are not counted; a change that adds them is not detected.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::peers::install;

/// The allowed relative difference from the committed count.
const TOLERANCE: f64 = 0.10;
/// Messages in the smaller of the two runs.
const MESSAGES: u64 = 4096;
const CONVERSATIONS: [&str; 8] = [
    "amqp",
    "amqp10",
    "mqtt",
    "openwire",
    "rocketmq",
    "stomp-activemq",
    "stomp-rabbitmq",
    "stream",
];

/// A count and its committed value.
#[derive(Clone, PartialEq, Debug)]
struct InstructionCount {
    name: &'static str,
    per_message: f64,
    committed: Option<f64>,
}

impl InstructionCount {
    fn change(&self) -> Option<f64> {
        self.committed
            .map(|committed| self.per_message / committed - 1.0)
    }

    fn is_close(&self) -> bool {
        self.change()
            .is_some_and(|change| change.abs() <= TOLERANCE)
    }

    fn shown(&self) -> String {
        match self.change() {
            Some(change) => format!(
                "{} {:.0} ({:+.1} %)",
                self.name,
                self.per_message,
                change * 100.0
            ),
            None => format!(
                "{} {:.0} (no committed figure)",
                self.name, self.per_message
            ),
        }
    }
}

/// The counts on one line.
pub fn line() -> Result<String, String> {
    let counted = count()?;
    check(&counted)?;
    Ok(describe(&counted))
}

fn describe(counted: &[InstructionCount]) -> String {
    let all: Vec<String> = counted.iter().map(InstructionCount::shown).collect();
    format!("instructions per message: {}", all.join(", "))
}

fn check(counted: &[InstructionCount]) -> Result<(), String> {
    if counted.iter().all(InstructionCount::is_close) {
        return Ok(());
    }
    let percent = TOLERANCE * 100.0;
    Err(format!(
        "{}: more than {percent} % from xtask/instructions.txt; mend the path that has become dearer, or, \
         where the change is meant, write the new figures there and say why",
        describe(counted)
    ))
}

fn count() -> Result<Vec<InstructionCount>, String> {
    install::valgrind()?;
    let file = crate::root().join("xtask/instructions.txt");
    let committed =
        fs::read_to_string(&file).map_err(|error| format!("{}: {error}", file.display()))?;
    let conversation = conversation()?;
    CONVERSATIONS
        .iter()
        .map(|name| {
            let once = instructions(&conversation, name, MESSAGES)?;
            let twice = instructions(&conversation, name, 2 * MESSAGES)?;
            Ok(InstructionCount {
                name,
                per_message: (twice as f64 - once as f64) / MESSAGES as f64,
                committed: figure(&committed, name),
            })
        })
        .collect()
}

/// Builds the conversations in release mode; returns the path.
pub fn conversation() -> Result<PathBuf, String> {
    crate::cargo(&[
        "build",
        "--quiet",
        "--release",
        "--package",
        "instruction-counts",
    ])?;
    Ok(crate::target().join("release").join("instruction-counts"))
}

fn instructions(conversation: &Path, name: &str, messages: u64) -> Result<u64, String> {
    let output = Command::new("valgrind")
        .args(["--tool=callgrind", "--callgrind-out-file=/dev/null"])
        .arg(conversation)
        .args([name, &messages.to_string()])
        .output()
        .map_err(|error| format!("valgrind: {error}"))?;
    let said = String::from_utf8_lossy(&output.stderr);
    match collected(&said) {
        Some(number) if output.status.success() => Ok(number),
        _ => Err(format!("valgrind with {name}: {}\n{said}", output.status)),
    }
}

/// `==123== Collected : 456`.
fn collected(said: &str) -> Option<u64> {
    let line = said
        .lines()
        .find_map(|line| line.split_once("Collected : "))?;
    line.1.trim().parse().ok()
}

/// The committed value of `name`; lines that start with `#` are comments.
fn figure(committed: &str, name: &str) -> Option<f64> {
    committed
        .lines()
        .filter(|line| !line.starts_with('#'))
        .find_map(|line| {
            line.strip_prefix(name)?
                .strip_prefix(' ')?
                .trim()
                .parse()
                .ok()
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenth_is_tolerated_and_no_more() {
        let counted = |per_message: f64, committed| InstructionCount {
            name: "amqp",
            per_message,
            committed,
        };
        assert!(check(&[counted(1099.0, Some(1000.0)), counted(901.0, Some(1000.0))]).is_ok());
        for one in [
            counted(1101.0, Some(1000.0)),
            counted(899.0, Some(1000.0)),
            counted(1.0, None),
        ] {
            assert!(
                check(&[counted(1.0, Some(1.0)), one.clone()]).is_err(),
                "{one:?}"
            );
        }
        assert_eq!(counted(1050.0, Some(1000.0)).shown(), "amqp 1050 (+5.0 %)");
    }

    #[test]
    fn figures_are_read() {
        assert_eq!(collected("==1== \n==1== Collected : 4567\n"), Some(4567));
        assert_eq!(collected("no such tool"), None);
        assert_eq!(
            figure("# amqp 1\namqp 12\nopenwire 13\n", "openwire"),
            Some(13.0)
        );
        assert_eq!(figure("# amqp 1\n", "amqp"), None);
        assert_eq!(figure("amqp10\namqp10 7\namqp 8\n", "amqp"), Some(8.0));
    }

    #[test]
    fn every_conversation_has_a_committed_figure() {
        let committed = fs::read_to_string(crate::root().join("xtask/instructions.txt")).unwrap();
        for name in CONVERSATIONS {
            assert!(figure(&committed, name).is_some(), "{name}");
        }
    }
}
