//! The requests with which `troika restore` copies a part of a backup into the running server.
//!
//! The command reads the backup, because a restricted service cannot. Every request can be repeated. Specifications and
//! records have the encoding of the log, in Base64.
//!
//! ```text
//! Define…  then for each queue or partition:  Begin  (Upload… Store)…  Finish
//! ```
//!
//! The steps of several targets go [together](RestoreRequest::Together), so that they share their fsyncs.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// The definitions of one request.
pub const DEFINITIONS_MAX: usize = 64;
/// The requests that run together.
pub const TOGETHER_MAX: usize = 32;
/// The messages of one request.
pub const MESSAGES_MAX: usize = 1024;
/// The records of one request. A larger record is uploaded in parts of this size.
pub const BYTES_MAX: usize = 1 << 20;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum RestoreRequest {
    /// Returns a [`DefinitionOutcome`] for each definition, and changes nothing.
    Preview(RestoredDefinitions),
    /// Creates what is missing. Returns a [`DefinitionOutcome`] for each definition.
    Define(RestoredDefinitions),
    /// Returns the ranges of positions that earlier restores have handled.
    Begin {
        transfer: RestoreTransfer,
        /// Forgets these ranges, if that doubles no message in the target.
        again: bool,
    },
    /// Adds a part to the record of a large message.
    Upload {
        id: u64,
        offset: usize,
        bytes: String,
    },
    /// Stores the messages that the target lacks, all or none. Returns a [`StoredBatch`].
    Store {
        transfer: RestoreTransfer,
        /// The source has no other unhandled message between this position and the last of `messages`.
        from: u64,
        messages: Vec<RestoredMessage>,
    },
    /// Returns whether the offsets fit the target.
    Finish {
        transfer: RestoreTransfer,
        /// The offsets of groups in a partition, or the bookmarks of a stream.
        offsets: Vec<(String, u64)>,
    },
    /// Runs `Begin`, `Store` or `Finish` for different targets at the same time. Returns the result of each, or null if
    /// it must be repeated alone, which tells why.
    Together(Vec<RestoreRequest>),
}

impl RestoreRequest {
    pub fn transfer(&self) -> Option<&RestoreTransfer> {
        match self {
            RestoreRequest::Begin { transfer, .. }
            | RestoreRequest::Store { transfer, .. }
            | RestoreRequest::Finish { transfer, .. } => Some(transfer),
            RestoreRequest::Preview(_)
            | RestoreRequest::Define(_)
            | RestoreRequest::Upload { .. }
            | RestoreRequest::Together(_) => None,
        }
    }
}

/// The result of each request.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestoreAnswer<T> {
    Done(T),
    /// The request must be repeated later, for this reason.
    Wait(String),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoredDefinitions {
    pub vhost: String,
    pub definitions: Vec<RestoredDefinition>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum RestoredDefinition {
    /// The fact that creates an object. A new topic takes no messages of clients yet.
    Object { fact: String },
    /// The fact of a binding, and the names of its ends.
    Binding {
        fact: String,
        source: String,
        target: String,
    },
    /// Lets clients send to a topic that a restore has created.
    OpenTopic { fact: String },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DefinitionOutcome {
    Created,
    /// The server has an object with this name, and keeps it as it is.
    Exists,
    /// It would give a user a right.
    Withheld,
    Refused(String),
}

/// The messages of one source, and where they go.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoreTransfer {
    pub vhost: String,
    pub target: RestoreTarget,
    /// The identity of the data directory from which the backup was made, in hexadecimal.
    pub node: String,
    /// The id of the queue, topic or exchange in the backup. For delayed messages, that of their virtual host.
    pub source: u64,
    /// The log index at which a restore has last added to the source before the backup, or 0. Backups with different
    /// values can have the same message at different positions. For delayed messages, which restores under several
    /// labels can add, it is the last index of the backup.
    #[serde(default)]
    pub last_restore: u64,
    /// From the first to the next offset of a stream or partition in the backup.
    pub offsets: Range<u64>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum RestoreTarget {
    Queue(String),
    Partition {
        topic: String,
        number: u32,
    },
    /// The retained messages of an exchange.
    Retained(String),
    /// The delayed messages for what has this label.
    Delayed(String),
}

impl RestoreTarget {
    pub fn name(&self) -> &str {
        let (RestoreTarget::Queue(name)
        | RestoreTarget::Partition { topic: name, .. }
        | RestoreTarget::Retained(name)
        | RestoreTarget::Delayed(name)) = self;
        name
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RestoredMessage {
    /// Ascending within a source.
    pub position: u64,
    /// The id of its record in the log of the backup.
    pub message: u64,
    pub record: RestoredRecord,
    pub detail: MessageDetail,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum RestoredRecord {
    Inline(String),
    Uploaded { id: u64, bytes: usize },
}

/// What the index of the backup knows beyond the record.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum MessageDetail {
    /// With its place in a packed record.
    Queued(u16),
    /// With the hash of its tag.
    Tagged(u32),
    /// With the user in whose share it counts.
    Retained(String),
    Delayed {
        due_ms: u64,
        is_held: bool,
    },
}

/// What has become of the messages of a batch.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct StoredBatch {
    pub restored: u64,
    /// The server still has them.
    pub present: u64,
    /// An earlier restore has handled them.
    pub earlier: u64,
    pub expired: u64,
    /// Why the target takes no more. The rest of the batch is not counted.
    pub full: Option<String>,
}
