//! The requests that only `mqadmin`, dashboards and other admin clients send.
//!
//! What they store is in reserved parameters of the topology, so it is in the log: the name server's entries
//! ([`key_values`]), changed settings ([`changed_settings`], with the allow-list in [`setting_keys`]) and the topics
//! that a group may not read ([`forbidden`]). [`state`] has a copy of what sends, pulls and routes need.
//! [`owned_parameters`] limits how many of them one user can create.
//!
//! [`lists`] changes and pages many topics or groups. [`offsets`] goes through the offsets of all groups, and
//! [`queues`] asks for the bounds and times of queues. [`maintenance`] has the rest.

pub(crate) mod changed_settings;
pub(crate) mod forbidden;
pub(crate) mod key_values;
pub(crate) mod lists;
pub(crate) mod maintenance;
mod mapped_address;
pub(crate) mod offsets;
mod owned_parameters;
pub(crate) mod queues;
mod setting_keys;
mod state;

use broker::event::CommandAnswer;
use broker::refusal::Refusal;
use declarations::rocketmq::changed_settings::PARAMETER;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::stored_entries;
use gateway::refused_change::ChangeKind;
use remoting::RequestCode;

use crate::admin::delay_survey::DelaySurvey;
use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::RequestContinuation;
use crate::produce::RocketmqProducer;
use offsets::OffsetSurvey;
use queues::EntriesQuery;

pub use changed_settings::{SettingsEdit, properties_text};
pub use key_values::order_of;
pub use lists::ListedChange;
pub use mapped_address::MappedAddress;
pub use owned_parameters::{owned_deletions, owned_usage};
pub use setting_keys::{BROKER_KEYS, PERMISSION};
pub use state::ToolState;

/// A request of a tool that waits for the broker.
#[derive(Debug)]
pub enum ToolRequest {
    Offsets(OffsetSurvey),
    Entries(EntriesQuery),
    Delays(DelaySurvey),
    /// Waits for the message whose transaction is to be checked again.
    Resume,
    /// Succeeds when its commands are durable.
    Durable,
}

impl ToolRequest {
    /// Records the result of a command; returns whether it was the last answer.
    pub fn is_complete_with(
        &mut self,
        part: usize,
        result: &Result<CommandAnswer, Refusal>,
    ) -> bool {
        match self {
            ToolRequest::Delays(survey) => survey.is_complete_with(part, result),
            ToolRequest::Offsets(_)
            | ToolRequest::Entries(_)
            | ToolRequest::Resume
            | ToolRequest::Durable => true,
        }
    }
}

impl From<ToolRequest> for RequestContinuation {
    fn from(request: ToolRequest) -> RequestContinuation {
        RequestContinuation::Tool(Box::new(request))
    }
}

pub fn tool_answered(
    producer: &mut RocketmqProducer,
    responder: Responder,
    request: ToolRequest,
    result: Result<CommandAnswer, Refusal>,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let continued = match (request, result) {
        (ToolRequest::Resume, result) => {
            maintenance::resume_found(producer, responder, result, scope)
        }
        (_, Err(refusal)) => Err(RocketmqError::from(&refusal).into()),
        (ToolRequest::Offsets(survey), Ok(CommandAnswer::Cursors(cursors))) => {
            offsets::continue_offsets(responder, survey, &cursors, scope)
        }
        (ToolRequest::Delays(survey), Ok(_)) => return survey.answer(responder, scope),
        // The others have no further kind of answer.
        (_, Ok(_)) => return responder.done(scope.cx),
    };
    if let Err(RequestError::Refused(refused)) = continued {
        responder.refuse(&refused, scope.cx);
    }
}

/// What a request wanted to change, for the audit log; `None` if it only reads.
pub fn attempted_change(request: &Request<'_>) -> Option<(ChangeKind, String)> {
    use RequestCode as Code;
    let field = |name| request.command.ext.get(name).unwrap_or_default();
    let shown = |name: &str| name.trim_start_matches('\0').to_owned();
    let entry = || {
        shown(&stored_entries::key_values::parameter_name(
            &field("namespace"),
            &field("key"),
        ))
    };
    Some(match request.code {
        Code::UpdateAndCreateTopicList => (ChangeKind::DeclareTopic, String::new()),
        Code::UpdateAndCreateSubscriptionGroupList => (ChangeKind::SetGroup, String::new()),
        Code::DeleteTopicInBrokerList => (ChangeKind::DeleteAddress, String::new()),
        Code::DeleteSubscriptionGroupList => (ChangeKind::DeleteGroup, String::new()),
        Code::UpdateAndGetGroupForbidden => {
            request.command.ext.get("readable")?;
            (ChangeKind::SetGroup, field("group").into())
        }
        Code::CloneGroupOffset => (ChangeKind::ResetGroup, field("destGroup").into()),
        Code::PutKvConfig => (ChangeKind::SetParameter, entry()),
        Code::DeleteKvConfig => (ChangeKind::DeleteParameter, entry()),
        Code::UpdateBrokerConfig
        | Code::UpdateNameServerConfig
        | Code::WipeWritePermOfBroker
        | Code::AddWritePermOfBroker => (ChangeKind::SetParameter, shown(PARAMETER)),
        _ => return None,
    })
}

/// The part of Apache's broker that a request is for, if Troika lacks it.
pub fn missing_feature(code: i32) -> Option<&'static str> {
    Some(match code {
        513 => "static topics",
        // A binary header has only the low 16 bits.
        200_070..=200_079 | 3_462..=3_471 => {
            "tools for lite topics, and serves them only through its own proxy"
        }
        2001..=2003 => "flow control for cold data",
        2004 => "read-ahead mode of a commit log",
        902 | 903 => "broker containers",
        905 | 906 | 908 => "replication to Apache's slaves: its nodes share one log",
        1001 | 1003 | 1004 | 1007..=1013 => "controller: its nodes elect their leader",
        354 | 355 => "RocksDB store",
        60 | 61 | 5001 => "timer engines: timed messages are in its log",
        _ => return None,
    })
}
