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
    /// `false` after a dry run.
    pub has_taken_over: bool,
}

fn date(time_ms: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_millis(time_ms.min(TIME_MS_MAX));
    humantime::format_rfc3339_seconds(time).to_string()
}

impl TakeOverReport {
    /// It is answered before the node opens its directory again: see [`await_lead`].
    pub fn question(dry_run: bool) -> Question<NoRow, TakeOverReport> {
        Question::new(ControlRequest::Cluster(ClusterCommand::TakeOver {
            dry_run,
        }))
    }

    /// What an operator must know before the take-over.
    pub fn sentences(&self) -> [String; 3] {
        let (name, other) = (&self.name, self.leaders.join(" and "));
        let contact = match (self.contact_ended_ms, self.is_running) {
            (Some(time), _) => format!("Contact with {other} ended at {}", date(time)),
            (None, true) => format!("Contact with {other} ended before this node was started"),
            (None, false) => {
                format!("Contact with {other} ended when this node stopped, or earlier")
            }
        };
        let step = match (self.was_in_step, self.is_voter) {
            (Some(true), _) => "was in step then: it has everything that was confirmed until then",
            (Some(false), _) => "was not in step then: it may lack confirmed messages",
            (None, true) => {
                "cannot tell whether it was in step then: it may lack confirmed messages"
            }
            (None, false) => {
                "has no vote, so it cannot tell whether it was in step then: it lacks the messages that were \
                 confirmed without waiting for it"
            }
        };
        [
            format!(
                "{contact}. The log of {name} ends at index {}, dated {}.",
                self.last_index,
                date(self.last_entry_ms)
            ),
            format!("This node {step}."),
            format!(
                "{other} must be stopped: if it still runs, both nodes serve until they meet. When it returns, it \
                 follows this node. If it has served alone, it keeps its data aside, with an alarm."
            ),
        ]
    }
}

/// Waits until a running node that takes over leads. `ask` returns its status once it answers a leader's requests.
pub fn await_lead(mut ask: impl FnMut() -> Result<ClusterStatus, String>) -> Result<(), String> {
    let limit = Instant::now() + LEAD_WAIT;
    loop {
        let obstacle = match ask() {
            Ok(status) if status.role == ClusterRole::Leader => return Ok(()),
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
