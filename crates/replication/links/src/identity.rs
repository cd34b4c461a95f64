//! Who a node is, and which nodes may talk to each other.

use std::sync::LazyLock;

use crate::error::{LinkError, LinkErrorKind};
use crate::wire::{LinkHello, LinkPurpose};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum LinkLane {
    Entries,
    Control,
}

impl LinkLane {
    pub const BOTH: [LinkLane; 2] = [LinkLane::Control, LinkLane::Entries];

    /// The largest frame. That of `Entries` has room for the largest entry and its heads.
    pub const fn frame_bytes_max(self) -> usize {
        match self {
            LinkLane::Entries => store::LOG_ENTRY_BYTES_MAX + (8 << 20),
            LinkLane::Control => 4 << 20,
        }
    }

    /// The most bytes that wait to be sent, apart from one large frame.
    pub const fn unsent_bytes_max(self) -> usize {
        match self {
            LinkLane::Entries => 256 << 20,
            LinkLane::Control => 16 << 20,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkIdentity {
    /// A node without a cluster can only make and answer requests.
    pub cluster: Option<u128>,
    pub id: u128,
    pub number: u64,
    /// `host:port`, at which other nodes reach this one.
    pub name: String,
    /// Tells apart two processes with the same id: see [`incarnation`].
    pub incarnation: u64,
}

/// A random number that stays the same for the life of this process.
pub fn incarnation() -> u64 {
    static NUMBER: LazyLock<u64> =
        LazyLock::new(|| getrandom::u64().expect("the system has random numbers"));
    *NUMBER
}

impl LinkIdentity {
    /// This process, while it is no member of a cluster.
    pub fn outsider(name: impl Into<String>) -> LinkIdentity {
        LinkIdentity {
            cluster: None,
            id: 0,
            number: 0,
            name: name.into(),
            incarnation: incarnation(),
        }
    }

    /// Checks the hello of the other side. The texts name both nodes, since both log them.
    pub(crate) fn check(&self, hello: &LinkHello) -> Result<(), LinkError> {
        let other = &hello.from;
        let (here, there) = (&self.name, &other.name);
        if let (Some(ours), Some(theirs)) = (self.cluster, other.cluster)
            && ours != theirs
        {
            return Err(LinkErrorKind::OtherCluster.because(format_args!(
                "{there:?} belongs to cluster {theirs:032x}, but {here:?} to cluster {ours:032x}"
            )));
        }
        if hello.purpose == LinkPurpose::Request {
            return Ok(());
        }
        if let Some(outsider) = [self, other].iter().find(|node| node.cluster.is_none()) {
            let name = &outsider.name;
            return Err(LinkErrorKind::NotMember
                .because(format_args!("{name:?} is not a member of a cluster")));
        }
        let LinkPurpose::Lane { to, .. } = hello.purpose else {
            return Ok(());
        };
        if other.id == self.id && other.incarnation != self.incarnation {
            return Err(same_id(other, here));
        }
        if to != self.id {
            return Err(LinkErrorKind::OtherMember.because(format_args!(
                "{there:?} expects member {to:032x}, but reached {here:?}, which is member {:032x}",
                self.id
            )));
        }
        if other.id == self.id || other.number == self.number {
            return Err(same_number(other, here));
        }
        Ok(())
    }
}

pub(crate) fn same_id(second: &LinkIdentity, first: &str) -> LinkError {
    LinkErrorKind::SameId.because(format_args!(
        "two processes are member {:032x}, at {first:?} and at {:?}: it has just restarted, or its \
         data directory was copied",
        second.id, second.name
    ))
}

pub(crate) fn same_number(second: &LinkIdentity, first: &str) -> LinkError {
    LinkErrorKind::OtherMember.because(format_args!(
        "{:?} claims the member number {}, which does not fit the member at {first:?}",
        second.name, second.number
    ))
}
