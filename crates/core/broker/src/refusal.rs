//! Refusals: valid commands that are not allowed or not possible. The list is closed, so that every
//! front end must map each refusal to its own codes and texts.

use std::fmt;

use crate::limits_met::Limit;

/// The kind of object that a refused command was about.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum ResourceKind {
    Address,
    Queue,
    ConsumerGroup,
    Namespace,
    User,
}

/// Why a command was refused. `name` is the object concerned.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refusal {
    NotFound {
        kind: ResourceKind,
        name: Box<str>,
    },
    /// The name belongs to an address with another router, or to one with partitions.
    AddressTaken {
        name: Box<str>,
    },
    /// The object was redeclared with a different value. The values are texts for the client.
    Inequivalent {
        kind: ResourceKind,
        name: Box<str>,
        field: DeclaredField,
        received: Box<str>,
        current: Box<str>,
    },
    /// The opaque arguments differ. The declaring front end compares them and writes the answer.
    ArgumentsDiffer {
        kind: ResourceKind,
        name: Box<str>,
    },
    /// The queue is exclusive to another session.
    Locked {
        name: Box<str>,
    },
    /// A consumer requested exclusive use of a queue with consumers, or another consumer already
    /// has exclusive use.
    ExclusiveUse {
        name: Box<str>,
    },
    InUse {
        kind: ResourceKind,
        name: Box<str>,
    },
    NotEmpty {
        name: Box<str>,
    },
    /// The object belongs to the broker itself.
    Reserved {
        kind: ResourceKind,
        name: Box<str>,
    },
    /// The object is protected from deletion.
    Protected {
        kind: ResourceKind,
        name: Box<str>,
    },
    /// The queue cannot be created, because its namespace has `max` queues.
    NamespaceFull {
        name: Box<str>,
        max: u64,
    },
    /// There are as many objects as allowed. `limit` is the plural of their name.
    LimitReached {
        limit: &'static str,
        max: u64,
    },
    /// A new object has no name.
    NameMissing,
    /// A name or a binding key is too long.
    NameTooLong {
        bytes_max: u64,
    },
    /// Another text of a declaration is too long. `what` names it, with its article.
    TooLong {
        what: &'static str,
        bytes_max: u64,
    },
    /// The change could not be read back from the log. `part` names what a replay would refuse.
    NotStorable {
        part: &'static str,
    },
    /// The cluster has an older machine version than `feature` needs.
    UpgradeNeeded {
        feature: &'static str,
        version: u32,
    },
    /// The queue has reached its length limit.
    QueueFull {
        name: Box<str>,
    },
    /// Messages expire at once in this queue, so that none can be moved there.
    KeepsNothing {
        name: Box<str>,
    },
    /// The stream or partitioned address is closed until a restore has completed it.
    Restoring {
        name: Box<str>,
    },
    /// The partitioned address takes only the copies of its migration. Needs machine version 7.
    Migrating {
        name: Box<str>,
    },
    /// The [account](crate::memory) has no room for what the command would keep.
    LowMemory,
    /// The disk is full: only commands that free space are accepted.
    DiskFull,
    /// The node serves reads from the log of another one, and decides nothing.
    ReadOnly,
    /// The transaction is unknown or was rolled back.
    NoTransaction,
    /// A branch with this name is prepared, and takes no more work.
    AlreadyPrepared,
    /// The message no longer exists, or does not support this command.
    NoMessage,
}

/// A field that is compared when an object is redeclared.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum DeclaredField {
    Router,
    Durable,
    AutoDelete,
    Internal,
    Exclusive,
    Alternate,
}

/// What a reader calls the objects of the broker.
pub struct ResourceWords {
    pub address: &'static str,
    pub queue: &'static str,
    pub group: &'static str,
    pub namespace: &'static str,
}

impl ResourceWords {
    const OWN: ResourceWords = ResourceWords {
        address: "address",
        queue: "queue",
        group: "group",
        namespace: "virtual host",
    };

    fn of(&self, kind: ResourceKind) -> &'static str {
        match kind {
            ResourceKind::Address => self.address,
            ResourceKind::Queue => self.queue,
            ResourceKind::ConsumerGroup => self.group,
            ResourceKind::Namespace => self.namespace,
            ResourceKind::User => "user",
        }
    }
}

impl Refusal {
    pub(crate) const POLICY_NAME: &str = "the name of a policy";

    /// The limit that has caused it. The server knows the keys of the [configured](crate::topology::TopologyLimits)
    /// ones.
    pub fn limit(&self) -> Option<Limit> {
        match self {
            Refusal::LimitReached { limit, .. } => Some(Limit::fixed(limit)),
            Refusal::NamespaceFull { .. } => {
                Some(Limit::set_by("queues of a virtual host", "max-queues"))
            }
            Refusal::QueueFull { .. } => Some(Limit::set_by(
                "length of a queue",
                "max-length or max-length-bytes",
            )),
            Refusal::NameTooLong { .. } => Some(Limit::NAME),
            Refusal::TooLong { what, .. } if *what == Refusal::POLICY_NAME => Some(Limit::set_by(
                "bytes of the name of a policy",
                "limits.policy_name_bytes",
            )),
            Refusal::TooLong { .. } => Some(Limit::fixed("bytes of a text in a declaration")),
            Refusal::LowMemory => Some(Limit::MEMORY),
            Refusal::DiskFull => Some(Limit::fixed("size of the disk")),
            Refusal::NotFound { .. }
            | Refusal::AddressTaken { .. }
            | Refusal::Inequivalent { .. }
            | Refusal::ArgumentsDiffer { .. }
            | Refusal::Locked { .. }
            | Refusal::ExclusiveUse { .. }
            | Refusal::InUse { .. }
            | Refusal::NotEmpty { .. }
            | Refusal::Reserved { .. }
            | Refusal::Protected { .. }
            | Refusal::NotStorable { .. }
            | Refusal::UpgradeNeeded { .. }
            | Refusal::KeepsNothing { .. }
            | Refusal::NameMissing
            | Refusal::Restoring { .. }
            | Refusal::Migrating { .. }
            | Refusal::ReadOnly
            | Refusal::NoTransaction
            | Refusal::AlreadyPrepared
            | Refusal::NoMessage => None,
        }
    }

    /// The refusal in the words of its reader.
    pub fn text(&self, words: &ResourceWords) -> String {
        let of = |kind: &ResourceKind| words.of(*kind);
        match self {
            Refusal::NotFound { kind, name } => format!("no {} \"{name}\"", of(kind)),
            Refusal::AddressTaken { name } => {
                format!(
                    "the name \"{name}\" is taken by another kind of {}",
                    words.address
                )
            }
            Refusal::Inequivalent {
                kind,
                name,
                field,
                received,
                current,
            } => format!(
                "{} \"{name}\" already exists: {field} is {current}, not {received}",
                of(kind)
            ),
            Refusal::ArgumentsDiffer { kind, name } => {
                format!(
                    "{} \"{name}\" already exists with other arguments",
                    of(kind)
                )
            }
            Refusal::Locked { name } => format!("\"{name}\" is exclusive to another connection"),
            Refusal::ExclusiveUse { name } => format!("queue \"{name}\" is in exclusive use"),
            Refusal::InUse { kind, name } => format!("{} \"{name}\" is in use", of(kind)),
            Refusal::NotEmpty { name } => format!("queue \"{name}\" is not empty"),
            Refusal::Reserved { kind, name } => {
                format!("{} \"{name}\" belongs to the broker", of(kind))
            }
            Refusal::Protected { kind, name } => {
                format!("{} \"{name}\" is protected from deletion", of(kind))
            }
            Refusal::NamespaceFull { name, max } => format!(
                "queue \"{name}\" cannot be created: its {} is limited to {max} queues",
                words.namespace
            ),
            Refusal::LimitReached { limit, max } => {
                format!("the limit of {max} {limit} is reached")
            }
            Refusal::NameMissing => "the name must not be empty".to_owned(),
            Refusal::NameTooLong { bytes_max } => {
                format!("the name is longer than {bytes_max} bytes")
            }
            Refusal::TooLong { what, bytes_max } => {
                format!("{what} must not be longer than {bytes_max} bytes")
            }
            Refusal::NotStorable { part } => format!("the change cannot be stored: invalid {part}"),
            Refusal::UpgradeNeeded { feature, version } => format!(
                "{feature} needs machine version {version}: all members of the cluster must be upgraded first"
            ),
            Refusal::QueueFull { name } => format!("queue \"{name}\" is full"),
            Refusal::KeepsNothing { name } => {
                format!("queue \"{name}\" keeps no messages: they expire at once")
            }
            Refusal::LowMemory => crate::memory::MemoryShortage.to_string(),
            Refusal::Restoring { name } => {
                format!(
                    "stream or topic \"{name}\" is closed until `troika restore` has completed it"
                )
            }
            Refusal::Migrating { name } => {
                format!("topic \"{name}\" takes no messages until `troika migrate cutover`")
            }
            Refusal::DiskFull => "the disk is full".to_owned(),
            Refusal::ReadOnly => "this broker is a slave: only its master does that".to_owned(),
            Refusal::AlreadyPrepared => "the transaction is already prepared".to_owned(),
            Refusal::NoTransaction => "no such transaction".to_owned(),
            Refusal::NoMessage => "no such message".to_owned(),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text(&ResourceWords::OWN))
    }
}

impl fmt::Display for DeclaredField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            DeclaredField::Router => "type",
            DeclaredField::Durable => "durable",
            DeclaredField::AutoDelete => "auto-delete",
            DeclaredField::Internal => "internal",
            DeclaredField::Exclusive => "exclusive",
            DeclaredField::Alternate => "alternate",
        })
    }
}
