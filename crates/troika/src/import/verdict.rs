//! The summary with which `troika import` ends: whether the files work, and what applications would notice.

use std::collections::HashMap;
use std::fmt;
use std::process::ExitCode;

use api::definitions::{DefinitionNote, DefinitionOutcome};
use config::foreign::reasons::{NO_MATCH, is_of_this_machine, is_unnoticed, missing_key};
use config::foreign::{KeyOutcome, TranslatedSettings};

/// The exit code for files that work with differences, or that were not checked whole.
const DIFFERS: u8 = 4;
/// A finding names this many of the settings or objects that it is about.
const SUBJECTS_MAX: usize = 3;
/// The original ignores a key with this reason, too.
const UNKNOWN_TO_ORIGINAL: &str = "RocketMQ has no such key";
/// So begins a warning about a key that does not do what it seems to, but does the same in the original.
const AS_IN_ORIGINAL: &str = "as in RabbitMQ, ";

const NEEDED: &str = "a server does not start without it";
const NO_CONNECTOR: &str = "the broker has no connector that Troika serves, and vm:// works only inside an \
                            application; use tcp://localhost:61616, here and in the clients";

/// Whether a server can take the place of the original with its files.
#[derive(Default)]
pub struct ImportVerdict {
    /// Why a server does not start.
    obstacles: Findings,
    /// What an application, a login or a health check could notice.
    differences: Findings,
    /// What the files name, but this machine does not have.
    unchecked: Findings,
    /// What a server needs beside the files. The original needs such variables, too.
    conditions: Findings,
    /// Without some of that, a server refuses the configuration.
    is_incomplete: bool,
    /// A server starts, but no client of the original would reach it.
    lacks_connector: bool,
    /// The number of settings whose absence nobody notices.
    trifles: usize,
}

/// Reasons in the order of their first appearance, each with the settings or objects that it is about.
#[derive(Default)]
struct Findings {
    subjects: Vec<(String, Vec<String>)>,
    positions: HashMap<String, usize>,
}

impl ImportVerdict {
    pub fn of(translation: &TranslatedSettings) -> ImportVerdict {
        let mut verdict = ImportVerdict::default();
        if translation.lacks_connector {
            verdict.lacks_connector = true;
            verdict.add_difference(NO_CONNECTOR.into());
        }
        for key in &translation.keys {
            let subject = || Some(format!("{} ({})", key.key, key.place));
            match &key.outcome {
                KeyOutcome::Taken(_) => {}
                KeyOutcome::WithoutEffect(why) if why == NO_MATCH => {
                    verdict.unchecked.add(subject(), why.clone());
                }
                KeyOutcome::WithoutEffect(_) => verdict.trifles += 1,
                KeyOutcome::Omitted(why) if why.starts_with(UNKNOWN_TO_ORIGINAL) => {
                    verdict.trifles += 1;
                }
                KeyOutcome::Omitted(why) | KeyOutcome::Changed(why)
                    if why.starts_with(AS_IN_ORIGINAL) || is_unnoticed(why) =>
                {
                    verdict.trifles += 1;
                }
                KeyOutcome::Omitted(why) | KeyOutcome::Changed(why) if is_of_this_machine(why) => {
                    verdict.unchecked.add(subject(), why.clone());
                }
                KeyOutcome::Refused(why) if is_of_this_machine(why) => {
                    verdict.is_incomplete = true;
                    verdict.unchecked.add(subject(), format!("{why}; {NEEDED}"));
                }
                KeyOutcome::Omitted(why) => {
                    verdict
                        .differences
                        .add(subject(), format!("left out: {why}"));
                }
                KeyOutcome::Changed(how) => verdict.differences.add(subject(), how.clone()),
                KeyOutcome::Refused(why) => verdict.obstacles.add(subject(), why.clone()),
            }
        }
        for difference in &translation.differences {
            if is_of_this_machine(difference) {
                verdict.add_unchecked((*difference).to_owned());
            } else {
                verdict.add_difference((*difference).to_owned());
            }
        }
        verdict
    }

    pub fn add_obstacle(&mut self, reason: String) {
        self.obstacles.add(None, reason);
    }

    /// Adds why a server refuses the printed configuration, unless it misses a key store that Java's options may name.
    pub fn add_refusal(&mut self, reason: String) {
        let mut keys = self
            .unchecked
            .positions
            .keys()
            .filter_map(|it| missing_key(it));
        if keys.any(|key| reason.contains(key)) {
            self.is_incomplete = true;
            self.add_unchecked(format!("{reason}; {NEEDED}"));
        } else {
            self.add_obstacle(reason);
        }
    }

    /// Adds why a file or an address of the configuration would stop the start.
    pub fn add_failed_start(&mut self, reason: String) {
        if is_of_this_machine(&reason) {
            self.add_unchecked(format!("{reason}; {NEEDED}"));
        } else {
            self.add_obstacle(reason);
        }
    }

    pub fn add_difference(&mut self, reason: String) {
        self.differences.add(None, reason);
    }

    pub fn add_unchecked(&mut self, reason: String) {
        self.unchecked.add(None, reason);
    }

    pub fn add_condition(&mut self, reason: &str) {
        self.conditions.add(None, reason.to_owned());
    }

    pub fn add_trifle(&mut self) {
        self.trifles += 1;
    }

    /// Adds what the import of a definitions file loses.
    pub fn add_definition(&mut self, note: &DefinitionNote) {
        let reason = match note.outcome {
            DefinitionOutcome::Created | DefinitionOutcome::Changed => return,
            DefinitionOutcome::Approximated => note.reason.clone(),
            DefinitionOutcome::Refused => format!("left out: {}", note.reason),
        };
        self.differences.add(Some(subject_of(note)), reason);
    }

    pub fn has_obstacles(&self) -> bool {
        !self.obstacles.is_empty()
    }

    pub fn starts(&self) -> bool {
        self.obstacles.is_empty() && !self.is_incomplete
    }

    /// Says only whether a server starts.
    pub fn partial_exit_code(&self) -> ExitCode {
        ExitCode::from(u8::from(!self.starts()))
    }

    pub fn exit_code(&self) -> ExitCode {
        if !self.obstacles.is_empty() || self.lacks_connector {
            ExitCode::FAILURE
        } else if self.differences.is_empty() && self.unchecked.is_empty() {
            ExitCode::SUCCESS
        } else {
            ExitCode::from(DIFFERS)
        }
    }
}

/// The object that a note is about.
pub fn subject_of(note: &DefinitionNote) -> String {
    match (note.name.as_str(), &note.vhost) {
        ("", _) => note.category.clone(),
        (name, None) => format!("{name:?} of the {}", note.category),
        (name, Some(vhost)) => format!("{name:?} of the {} in {vhost:?}", note.category),
    }
}

impl fmt::Display for ImportVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (obstacles, differences) = (&self.obstacles, &self.differences);
        match (obstacles.is_empty(), differences.is_empty()) {
            (true, true) if self.unchecked.is_empty() => write!(f, "Verdict: it works as it is.")?,
            (true, true) => write!(
                f,
                "Verdict: it works as it is, as far as this machine can tell."
            )?,
            (true, false) if self.lacks_connector => {
                write!(f, "Verdict: it cannot switch as it is:{differences}")?
            }
            (true, false) => write!(f, "Verdict: it works, with these differences:{differences}")?,
            (false, _) => write!(
                f,
                "Verdict: it does not work. The server does not start, because of this:{obstacles}"
            )?,
        }
        if !obstacles.is_empty() && !differences.is_empty() {
            write!(f, "\nWithout that, these differences remain:{differences}")?;
        }
        if !self.unchecked.is_empty() {
            write!(f, "\nThis was not checked:{}", self.unchecked)?;
        }
        if !self.conditions.is_empty() {
            write!(
                f,
                "\nThis depends on the server's environment:{}",
                self.conditions
            )?;
        }
        match self.trifles {
            0 => Ok(()),
            1 => write!(
                f,
                "\nOne setting has no effect, which applications do not notice."
            ),
            many => write!(
                f,
                "\n{many} settings have no effect, which applications do not notice."
            ),
        }
    }
}

impl Findings {
    fn is_empty(&self) -> bool {
        self.subjects.is_empty()
    }

    fn add(&mut self, subject: Option<String>, reason: String) {
        let position = self.positions.entry(reason).or_insert_with_key(|reason| {
            self.subjects.push((reason.clone(), Vec::new()));
            self.subjects.len() - 1
        });
        self.subjects[*position].1.extend(subject);
    }
}

/// Each finding begins a new line.
impl fmt::Display for Findings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (reason, subjects) in &self.subjects {
            let (named, others) = subjects.split_at(subjects.len().min(SUBJECTS_MAX));
            match (named.join(", ").as_str(), others.len()) {
                ("", _) => write!(f, "\n- {reason}")?,
                (named, 0) => write!(f, "\n- {named}: {reason}")?,
                (named, more) => write!(f, "\n- {named} and {more} more: {reason}")?,
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use config::foreign::KeyOutcome::{Changed, Omitted, Refused, Taken, WithoutEffect};
    use config::foreign::TranslatedKey;

    use super::*;

    fn check(outcomes: &[KeyOutcome], codes: [u8; 2], text: &str) {
        let mut translation = TranslatedSettings::default();
        for (line, outcome) in (1..).zip(outcomes) {
            translation.keys.push(TranslatedKey {
                place: format!("f:{line}"),
                key: format!("k{line}"),
                outcome: outcome.clone(),
            });
        }
        let verdict = ImportVerdict::of(&translation);
        assert_eq!(verdict.to_string(), text);
        assert_eq!(
            [verdict.partial_exit_code(), verdict.exit_code()],
            codes.map(ExitCode::from)
        );
    }

    #[test]
    fn trifles_are_only_counted() {
        check(&[Taken("a".into())], [0, 0], "Verdict: it works as it is.");
        check(
            &[WithoutEffect("a".into()), WithoutEffect("b".into())],
            [0, 0],
            "Verdict: it works as it is.\n2 settings have no effect, which applications do not notice.",
        );
    }

    #[test]
    fn settings_with_one_reason_share_a_line() {
        let mut outcomes = vec![Omitted("a".into()); 5];
        outcomes.insert(1, Changed("b".into()));
        check(
            &outcomes,
            [0, 4],
            "Verdict: it works, with these differences:\n\
             - k1 (f:1), k3 (f:3), k4 (f:4) and 2 more: left out: a\n\
             - k2 (f:2): b",
        );
    }

    #[test]
    fn obstacles_precede_differences() {
        check(
            &[Changed("a".into()), Refused("b".into())],
            [1, 1],
            "Verdict: it does not work. The server does not start, because of this:\n- k2 (f:2): b\n\
             Without that, these differences remain:\n- k1 (f:1): a",
        );
    }
}
