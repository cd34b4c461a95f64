//! Requests together with the types of their rows and of their result. [`ControlRequest`] says what
//! each of them does.

use std::collections::BTreeMap;

use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::answer::{
    AuditGaps, AuditRow, BackupFileRow, BegunBackup, BindingRow, CertificateRow, ChangeOutcome,
    ChannelRow, ConnectionRow, ConsumerRow, CountedMessages, DamageSummary, DeadLetterRow,
    DeadLetterTotal, Diagnosis, DiskReport, DiskStatus, ExchangeRow, Explanation, FreedTable,
    GroupRow, LogLine, LogPosition, MemoryHolders, MemoryOfNodes, MessageRow, MetLimitRow,
    OpenedTap, PolicyPreview, QueueRow, RightsRow, SearchExtent, SentMessage, ServerStatus,
    SettingRow, ShownGroup, ShownQueue, ShownTopic, TapLoss, TopicRow, TransferOutcome, UserRow,
    VhostAdmission, VhostRow,
};
use crate::client::ControlClientError;
use crate::delayed_copy::{DelayedCopies, StoredCopies};
use crate::message_hash::{HashRequest, MessageHashes};
use crate::message_request::{
    ExplainRequest, FindRequest, FollowRequest, PeekRequest, ScheduledRequest, SelectedMessages,
    SendRequest, StoredRow,
};
use crate::request::{
    BackupRequest, ChangeRequest, ClearPassword, ControlRequest, FieldNames, ListRequest,
    ListedObjects, PolicyChange, ShownObject,
};
use crate::timeline::{FoundTimelines, TimelinePart, TimelineRequest};

/// A request that is answered by any number of `Row` and one `Done`.
pub struct Question<Row, Done> {
    pub request: ControlRequest,
    // As pointers, they are compiled once, in this crate, and not in each crate that asks.
    row: fn(Value) -> serde_json::Result<Row>,
    done: fn(Value) -> serde_json::Result<Done>,
}

#[derive(Debug)]
pub struct TypedAnswer<Row, Done> {
    pub rows: Vec<Row>,
    pub result: Done,
}

/// The rows of an answer that has none.
pub type NoRow = IgnoredAny;

impl<Row: DeserializeOwned, Done: DeserializeOwned> Question<Row, Done> {
    pub(crate) fn new(request: ControlRequest) -> Question<Row, Done> {
        Question {
            request,
            row: serde_json::from_value,
            done: serde_json::from_value,
        }
    }
}

impl<Row, Done> Question<Row, Done> {
    pub fn read_row(&self, row: Value) -> Result<Row, ControlClientError> {
        (self.row)(row).map_err(unreadable)
    }

    pub fn read_result(&self, result: Value) -> Result<Done, ControlClientError> {
        (self.done)(result).map_err(unreadable)
    }

    pub fn read(
        &self,
        rows: Vec<Value>,
        result: Value,
    ) -> Result<TypedAnswer<Row, Done>, ControlClientError> {
        let mut read = Vec::with_capacity(rows.len());
        for row in rows {
            read.push(self.read_row(row)?);
        }
        Ok(TypedAnswer {
            rows: read,
            result: self.read_result(result)?,
        })
    }
}

fn unreadable(error: serde_json::Error) -> ControlClientError {
    ControlClientError::Refused(format!(
        "the answer of the server cannot be read; is it a different version? {error}"
    ))
}

/// A row of a list.
pub trait ListedRow: DeserializeOwned {
    const OBJECTS: ListedObjects;
    const FIELDS: FieldNames;

    /// An implementation of its own is compiled once, and not in each crate that reads the row.
    fn from_json(row: Value) -> serde_json::Result<Self> {
        serde_json::from_value(row)
    }
}

/// The result of a list.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListTotal {
    /// Objects that match, on all pages.
    pub total: usize,
}

/// The objects and the names of the fields are those of `Row`. Operator policies have the rows of
/// policies.
pub fn list<Row: ListedRow>(request: ListRequest) -> Question<Row, ListTotal> {
    let what = match (Row::OBJECTS, request.what) {
        (ListedObjects::Policies, ListedObjects::OperatorPolicies) => request.what,
        (objects, _) => objects,
    };
    Question {
        request: ControlRequest::List(ListRequest {
            what,
            fields: Row::FIELDS,
            ..request
        }),
        row: Row::from_json,
        done: serde_json::from_value,
    }
}

/// All objects in their natural order.
pub fn all<Row: ListedRow>() -> Question<Row, ListTotal> {
    list(ListRequest::all(Row::OBJECTS))
}

macro_rules! listed_rows {
    ($($row:ty: $objects:ident,)+) => {$(
        impl ListedRow for $row {
            const OBJECTS: ListedObjects = ListedObjects::$objects;
            const FIELDS: FieldNames = FieldNames::Troika;

            #[inline(never)]
            fn from_json(row: Value) -> serde_json::Result<$row> {
                serde_json::from_value(row)
            }
        }
    )+};
}

listed_rows! {
    QueueRow: Queues,
    ExchangeRow: Exchanges,
    BindingRow: Bindings,
    TopicRow: Topics,
    GroupRow: Groups,
    ConnectionRow: Connections,
    ChannelRow: Channels,
    ConsumerRow: Consumers,
    VhostRow: Vhosts,
    UserRow: Users,
    SettingRow: Settings,
    CertificateRow: Certificates,
    crate::streams::StreamConsumerRow: StreamConsumers,
}

pub fn status() -> Question<NoRow, ServerStatus> {
    Question::new(ControlRequest::Status)
}

pub fn diagnose() -> Question<NoRow, Diagnosis> {
    Question::new(ControlRequest::Diagnose)
}

pub fn disk() -> Question<NoRow, DiskReport> {
    Question::new(ControlRequest::Disk)
}

pub fn damage() -> Question<NoRow, DamageSummary> {
    Question::new(ControlRequest::Damage)
}

pub fn acknowledge_damage() -> Question<NoRow, DamageSummary> {
    Question::new(ControlRequest::Change(ChangeRequest::AcknowledgeDamage))
}

pub fn memory() -> Question<NoRow, MemoryOfNodes> {
    Question::new(ControlRequest::Memory)
}

pub fn own_memory() -> Question<NoRow, MemoryHolders> {
    Question::new(ControlRequest::OwnMemory)
}

pub fn own_limits() -> Question<NoRow, Vec<MetLimitRow>> {
    Question::new(ControlRequest::OwnLimits)
}

pub fn client_addresses(ids: Vec<String>) -> Question<NoRow, BTreeMap<String, String>> {
    Question::new(ControlRequest::ClientAddresses { ids })
}

pub fn own_disk() -> Question<NoRow, Option<DiskStatus>> {
    Question::new(ControlRequest::OwnDisk)
}

pub fn show_queue(vhost: String, name: String) -> Question<NoRow, ShownQueue> {
    Question::new(ControlRequest::Show {
        object: ShownObject::Queue,
        vhost,
        name,
    })
}

pub fn show_topic(vhost: String, name: String) -> Question<NoRow, ShownTopic> {
    Question::new(ControlRequest::Show {
        object: ShownObject::Topic,
        vhost,
        name,
    })
}

pub fn show_group(vhost: String, name: String) -> Question<NoRow, ShownGroup> {
    Question::new(ControlRequest::Show {
        object: ShownObject::Group,
        vhost,
        name,
    })
}

pub fn check_password(user: String, password: ClearPassword) -> Question<NoRow, IgnoredAny> {
    Question::new(ControlRequest::CheckPassword { user, password })
}

pub fn read_log(from: u64) -> Question<LogLine, LogPosition> {
    Question::new(ControlRequest::ReadLog { from })
}

pub fn read_audit() -> Question<AuditRow, AuditGaps> {
    Question::new(ControlRequest::ReadAudit)
}

pub fn own_audit(vhost_ids: Option<Vec<u64>>) -> Question<AuditRow, AuditGaps> {
    Question::new(ControlRequest::OwnAudit { vhost_ids })
}

pub fn rights(
    vhost: String,
    user: String,
    name: Option<String>,
) -> Question<RightsRow, VhostAdmission> {
    Question::new(ControlRequest::Rights { vhost, user, name })
}

pub fn preview_policy(
    vhost: String,
    operator: bool,
    policy: PolicyChange,
) -> Question<NoRow, PolicyPreview> {
    Question::new(ControlRequest::PreviewPolicy {
        vhost,
        operator,
        policy,
    })
}

pub fn preview_policy_deletion(
    vhost: String,
    operator: bool,
    name: String,
) -> Question<NoRow, PolicyPreview> {
    Question::new(ControlRequest::PreviewPolicyDeletion {
        vhost,
        operator,
        name,
    })
}

pub fn preview_table_freeing(table: String, user: String) -> Question<NoRow, FreedTable> {
    Question::new(ControlRequest::PreviewTableFreeing { table, user })
}

pub fn free_table(table: String, user: String) -> Question<NoRow, FreedTable> {
    Question::new(ControlRequest::Change(ChangeRequest::FreeTable {
        table,
        user,
    }))
}

pub fn explain(request: ExplainRequest) -> Question<NoRow, Explanation> {
    Question::new(ControlRequest::Explain(request))
}

pub fn peek(request: PeekRequest) -> Question<MessageRow, SearchExtent> {
    Question::new(ControlRequest::Peek(request))
}

pub fn hash_messages(request: HashRequest) -> Question<NoRow, MessageHashes> {
    Question::new(ControlRequest::HashMessages(request))
}

pub fn copy_delayed(request: DelayedCopies) -> Question<NoRow, StoredCopies> {
    Question::new(ControlRequest::CopyDelayed(request))
}

pub fn drain() -> Question<NoRow, crate::drain::DrainStatus> {
    Question::new(ControlRequest::Drain)
}

pub fn find(request: FindRequest) -> Question<MessageRow, SearchExtent> {
    Question::new(ControlRequest::Find(request))
}

pub fn timelines(request: TimelineRequest) -> Question<NoRow, FoundTimelines> {
    Question::new(ControlRequest::Timelines(request))
}

pub fn timeline_part(part: TimelinePart) -> Question<NoRow, FoundTimelines> {
    Question::new(ControlRequest::TimelinePart(part))
}

pub fn scheduled(request: ScheduledRequest) -> Question<MessageRow, SearchExtent> {
    Question::new(ControlRequest::Scheduled(request))
}

pub fn open_tap(request: FollowRequest) -> Question<NoRow, OpenedTap> {
    Question::new(ControlRequest::OpenTap(request))
}

pub fn read_tap(tap: u64, body_bytes_max: usize) -> Question<MessageRow, TapLoss> {
    Question::new(ControlRequest::ReadTap {
        tap,
        body_bytes_max,
    })
}

pub fn dead_letters(vhost: Option<String>) -> Question<DeadLetterRow, DeadLetterTotal> {
    Question::new(ControlRequest::DeadLetters { vhost })
}

pub fn begin_backup() -> Question<BackupFileRow, BegunBackup> {
    Question::new(ControlRequest::Backup(BackupRequest::Begin))
}

pub fn begin_forced_backup() -> Question<BackupFileRow, BegunBackup> {
    Question::new(ControlRequest::Backup(BackupRequest::BeginForced))
}

/// A change of an object. Those of single messages have questions of their own.
pub fn change(change: ChangeRequest) -> Question<NoRow, ChangeOutcome> {
    Question::new(ControlRequest::Change(change))
}

pub fn send(request: SendRequest) -> Question<NoRow, SentMessage> {
    Question::new(ControlRequest::Change(ChangeRequest::Send(request)))
}

pub fn send_again(original: StoredRow) -> Question<NoRow, SentMessage> {
    Question::new(ControlRequest::Change(ChangeRequest::SendAgain(original)))
}

pub fn count(messages: SelectedMessages) -> Question<NoRow, CountedMessages> {
    Question::new(ControlRequest::Count(messages))
}

pub fn move_messages(messages: SelectedMessages, to: String) -> Question<NoRow, TransferOutcome> {
    Question::new(ControlRequest::Change(ChangeRequest::MoveMessages {
        messages,
        to,
    }))
}

pub fn retry_messages(messages: SelectedMessages) -> Question<NoRow, TransferOutcome> {
    Question::new(ControlRequest::Change(ChangeRequest::RetryMessages(
        messages,
    )))
}

pub fn delete_messages(messages: SelectedMessages) -> Question<NoRow, TransferOutcome> {
    Question::new(ControlRequest::Change(ChangeRequest::DeleteMessages(
        messages,
    )))
}
