//! `troika cluster take-over`: a node leads in place of its silent leader.

use std::thread::sleep;
use std::time::{Duration, Instant, UNIX_EPOCH};

use serde::{Deserialize, Serialize};

use crate::cluster::{ClusterCommand, ClusterRole, ClusterStatus};
use crate::question::{NoRow, Question};
use crate::request::ControlRequest;

/// The beginning of the refusal of a node that serves without a take-over.
pub const NOT_NEEDED: &str = "no take-over is needed";

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The node replays its log since the last checkpoint.
const LEAD_WAIT: Duration = Duration::from_secs(120);
/// The formatter ends with the year 9999.
const TIME_MS_MAX: u64 = 253_402_300_799_000;

/// What a node knows before it takes over. Times are milliseconds since 1970.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default)]
pub struct TakeOverReport {
    pub name: String,
    /// The other voters, which must be stopped.
    pub leaders: Vec<String>,
    /// The leader waits only for a voter.
    pub is_voter: bool,
    pub is_running: bool,
    /// When it last heard one of `leaders`. `null`: not since its start, or it is stopped.
    pub contact_ended_ms: Option<u64>,
    /// Whether it then had everything that was confirmed. `null`: it cannot tell.
    pub was_in_step: Option<bool>,
    /// Of the last entry in its log.
    pub last_index: u64,
    pub last_entry_ms: u64,
    /// By this node's clock.
    pub last_entry_age_ms: u64,
    /// If a whole site takes over: its members, which become the voters. All others become learners.
    pub voters: Vec<String>,
    /// A member with a later log, from which this node gets the rest first.
    pub longer_log: Option<String>,
    /// The leader has moved the votes, so nothing was lost.
    pub is_planned: bool,
    /// `false` after a dry run.
    pub has_taken_over: bool,
}

/// What a running node answers.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct TakeOverAnswer {
    #[serde(flatten)]
    pub report: TakeOverReport,
    pub warnings: Vec<TakeOverWarning>,
}

/// What an operator must know before a take-over. The names and times are those of the report.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum TakeOverWarning {
    ContactEnded,
    NoContactSinceStart,
    NoContactSinceStop,
    LogEnd,
    LongerLog,
    WasInStep,
    WasBehind,
    StepUnknown,
    HasNoVote,
    LaterMessagesMissing,
    NewVoters,
    StopOther,
    StopOldVoters,
    OthersBecomeLearners,
    NothingLost,
}

impl From<TakeOverReport> for TakeOverAnswer {
    fn from(report: TakeOverReport) -> TakeOverAnswer {
        let warnings = report.warnings();
        TakeOverAnswer { report, warnings }
    }
}

fn date(time_ms: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(time_ms.min(TIME_MS_MAX));
    humantime::format_rfc3339_seconds(time).to_string()
}

impl TakeOverReport {
    /// It is answered before the node opens its directory again: see [`await_lead`].
    pub fn question(dry_run: bool, voters: &[String]) -> Question<NoRow, TakeOverReport> {
        Question::new(ControlRequest::Cluster(ClusterCommand::TakeOver {
            dry_run,
            voters: voters.to_vec(),
        }))
    }

    /// The warnings in English.
    pub fn sentences(&self) -> Vec<String> {
        Vec::from_iter(self.warnings().into_iter().map(|it| self.sentence(it)))
    }

    fn warnings(&self) -> Vec<TakeOverWarning> {
        use TakeOverWarning::*;
        if self.is_planned {
            return vec![NewVoters, OthersBecomeLearners, NothingLost];
        }
        if !self.voters.is_empty() {
            let mut warnings = vec![LogEnd];
            warnings.extend(self.longer_log.as_ref().map(|_| LongerLog));
            warnings.extend([LaterMessagesMissing, NewVoters, StopOldVoters]);
            return warnings;
        }
        let contact = match (self.contact_ended_ms, self.is_running) {
            (Some(_), _) => ContactEnded,
            (None, true) => NoContactSinceStart,
            (None, false) => NoContactSinceStop,
        };
        let step = match (self.was_in_step, self.is_voter) {
            (Some(true), _) => WasInStep,
            (Some(false), _) => WasBehind,
            (None, true) => StepUnknown,
            (None, false) => HasNoVote,
        };
        vec![contact, step, LogEnd, StopOther]
    }

    fn sentence(&self, warning: TakeOverWarning) -> String {
        use TakeOverWarning::*;
        let other = self.leaders.join(" and ");
        match warning {
            ContactEnded => {
                let time = date(self.contact_ended_ms.unwrap_or_default());
                format!("Contact with {other} ended at {time}.")
            }
            NoContactSinceStart => format!("Contact with {other} ended before this node was started."),
            NoContactSinceStop => format!("Contact with {other} ended when this node stopped, or earlier."),
            LogEnd => format!(
                "The log of {} ends at index {}, dated {}, which is {} ago.",
                self.name,
                self.last_index,
                date(self.last_entry_ms),
                humantime::format_duration(Duration::from_secs(self.last_entry_age_ms / 1000))
            ),
            LongerLog => format!(
                "{} has a later log. This node gets the rest from there first.",
                self.longer_log.as_deref().unwrap_or_default()
            ),
            WasInStep => "This node was in step then: it has everything that was confirmed until then.".into(),
            WasBehind => "This node was not in step then: it may lack confirmed messages.".into(),
            StepUnknown => {
                "This node cannot tell whether it was in step then: it may lack confirmed messages.".into()
            }
            HasNoVote => {
                "This node has no vote, so it cannot tell whether it was in step then: it lacks the messages that \
                 were confirmed without waiting for it."
                    .into()
            }
            LaterMessagesMissing => {
                "Messages that were confirmed after the end of the log are missing, and those that were acknowledged \
                 after it come again."
                    .into()
            }
            NewVoters => format!("These members become the voters: {}.", self.voters.join(", ")),
            StopOther => format!(
                "{other} must be stopped: if it still runs, both nodes serve until they meet. When it returns, it \
                 follows this node. If it has served alone, it keeps its data aside, with an alarm."
            ),
            StopOldVoters => format!(
                "The old voters must be stopped: {}. If they still run, both sites serve until they meet. They \
                 return as learners, and keep aside what only they have.",
                self.leaders.join(", ")
            ),
            OthersBecomeLearners => "All other members with data become learners, and stay in the cluster.".into(),
            NothingLost => "Nothing is lost. Clients notice one change of the leader.".into(),
        }
    }
}

/// Waits until a running node that takes over leads. `ask` returns its status once it answers a leader's requests.
pub fn await_lead(mut ask: impl FnMut() -> Result<ClusterStatus, String>) -> Result<(), String> {
    let limit = Instant::now() + LEAD_WAIT;
    loop {
        let obstacle = match ask() {
            Ok(status) if status.role == ClusterRole::Leader => return Ok(()),
            Ok(status) if status.role == ClusterRole::Follower && status.outage().is_none() => {
                let leader = status.leader.unwrap_or_default();
                return Err(format!(
                    "{leader} has taken over, too, and this node follows it"
                ));
            }
            Ok(status) => format!("it is a {}", status.role.name()),
            Err(why) => why,
        };
        if Instant::now() >= limit {
            return Err(format!(
                "the take-over has begun, but the node does not serve yet: {obstacle}. See its log"
            ));
        }
        sleep(POLL_INTERVAL);
    }
}
