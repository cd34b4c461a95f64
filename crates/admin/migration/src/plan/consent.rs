//! The risks that a verb takes only with `--accept NAME`. Each has its own name, and a refusal lists all that are open.

use clap::ValueEnum;
use cli::failure::CommandFailure;
use cli::output::count;

use crate::plan::name::MoveName;

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum StartRisk {
    /// Troika refuses some definitions, and their messages stay at the source
    RefusedDefinitions,
    /// The backlog exceeds the free disk space
    LowDisk,
    /// A queue here is in use and not durable, so a restart loses what is moved into it
    VolatileQueues,
    /// A queue of the same name is in use here, and gets the source's messages
    MergedQueues,
    /// The source's users, policies and bindings apply to other queues in the virtual host
    SharedVhost,
    /// A user here gets the permissions of the source's user, which has the same name and another password
    SharedUsers,
    /// The source's definitions replace those of a server that is in use
    ReplacedDefinitions,
    /// With --drain, a message of an ordered topic can overtake an earlier one of its key
    Reordering,
    /// With --drain, some clients of the old masters have not connected to this server
    AbsentClients,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum CutoverRisk {
    /// The counts show that messages are missing, at the source or here
    MissingMessages,
    /// A queue or a shovel was deleted with its counts
    LostCounts,
    /// The stored offsets and sequences of a stream cannot be taken
    LostOffsets,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum ReturnRisk {
    /// A limit or a time to live of the old broker removes messages that go back
    DroppedMessages,
    /// The old broker forwards messages that go back a second time
    DoubledMessages,
    /// Messages that cannot go back stay here
    LeftMessages,
    /// What a mirror has added to the source cannot be removed, and goes on collecting messages
    LeftMirror,
    /// `back` creates virtual hosts at the old broker, with their users
    NewVhosts,
    /// `back` gives the old broker's users the passwords that they have here
    ReplacedPasswords,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, ValueEnum)]
pub(crate) enum LeaveRisk {
    /// Neither a cutover nor an abort has ended the drain, so messages can be stranded
    UnfinishedDrain,
    /// The clients of a name server that still runs lose their routes
    RunningNameServers,
}

/// As the operator types it.
pub(crate) fn flag(risk: &impl ValueEnum) -> String {
    let value = risk.to_possible_value().expect("no risk is skipped");
    format!("--accept {}", value.get_name())
}

/// The reasons not to go on that the operator has not accepted.
pub(crate) struct Objections<'a, Risk> {
    accepted: &'a [Risk],
    paragraphs: Vec<String>,
}

impl<'a, Risk: ValueEnum + PartialEq> Objections<'a, Risk> {
    pub fn new(accepted: &'a [Risk]) -> Self {
        let paragraphs = Vec::new();
        Objections {
            accepted,
            paragraphs,
        }
    }

    /// Without `objects`, the risk does not exist.
    pub fn add(&mut self, risk: Risk, headline: &str, objects: &[String]) {
        if !self.accepted.contains(&risk) {
            self.insist(
                &format!("{headline}; give {} to go on", flag(&risk)),
                objects,
            );
        }
    }

    /// For what no `--accept` takes. The headline says what to do.
    pub fn insist(&mut self, headline: &str, objects: &[String]) {
        if !objects.is_empty() {
            self.paragraphs
                .push(format!("{headline}:\n  {}", objects.join("\n  ")));
        }
    }

    /// `outcome` is the last line of a refusal.
    pub fn refuse(self, outcome: &str) -> Result<(), CommandFailure> {
        if self.paragraphs.is_empty() {
            return Ok(());
        }
        Err(format!("{}\n{outcome}", self.paragraphs.join("\n")).into())
    }
}

/// What the old broker would do to the messages that go back into a queue, with the reason.
pub(crate) type QueueRisk = (MoveName, ReturnRisk, String);

/// `returning` counts the messages of a queue that would go back.
pub(crate) fn object_to_return(
    risks: &[QueueRisk],
    objections: &mut Objections<'_, ReturnRisk>,
    returning: impl Fn(&MoveName) -> u64,
) {
    for (risk, headline) in [
        (
            ReturnRisk::DroppedMessages,
            "the old broker would not keep these",
        ),
        (
            ReturnRisk::DoubledMessages,
            "the old broker would deliver these twice",
        ),
    ] {
        let queues = risks
            .iter()
            .filter(|(queue, kind, _)| *kind == risk && returning(queue) > 0);
        let lines = queues.map(|(queue, _, reason)| {
            format!(
                "{} of {queue}: {reason}",
                count(returning(queue), "message")
            )
        });
        objections.add(risk, headline, &Vec::from_iter(lines));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_consent_accepts_no_other_risk() {
        for accepted in StartRisk::value_variants().chunks(1) {
            let mut objections = Objections::new(accepted);
            for risk in StartRisk::value_variants() {
                objections.add(*risk, "a risk", &["an object".to_owned()]);
            }
            let said = objections.refuse("").err().unwrap().text;
            for risk in StartRisk::value_variants() {
                assert_eq!(
                    said.contains(&flag(risk)),
                    !accepted.contains(risk),
                    "{said}"
                );
            }
        }
    }
}
