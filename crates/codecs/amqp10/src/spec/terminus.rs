//! Sources and targets (part 3, section 3.5).

use super::composite;
use super::field::{Field, Misfit};
use crate::{Coordinator, Map, Outcome, Symbol, Symbols, Value, descriptor};

choice! {
    TerminusDurability: u32 {
        #[default]
        None = 0,
        Configuration = 1,
        UnsettledState = 2,
    }
}

choice! {
    ExpiryPolicy: Symbol<'a> {
        LinkDetach = Symbol("link-detach"),
        #[default]
        SessionEnd = Symbol("session-end"),
        ConnectionClose = Symbol("connection-close"),
        Never = Symbol("never"),
    }
}

composite! {
    Source<'a>(SOURCE, "source") {
        address: Option<&'a str>,
        durable: TerminusDurability = TerminusDurability::None,
        expiry_policy: ExpiryPolicy = ExpiryPolicy::SessionEnd,
        /// In seconds.
        timeout: u32 = 0,
        dynamic: bool = false,
        dynamic_node_properties: Map<'a>,
        /// `move` or `copy`.
        distribution_mode: Option<Symbol<'a>>,
        /// See [`crate::Filter`].
        filter: Map<'a>,
        default_outcome: Option<Outcome<'a>>,
        outcomes: Symbols<'a>,
        capabilities: Symbols<'a>,
    }
}

composite! {
    Target<'a>(TARGET, "target") {
        address: Option<&'a str>,
        durable: TerminusDurability = TerminusDurability::None,
        expiry_policy: ExpiryPolicy = ExpiryPolicy::SessionEnd,
        /// In seconds.
        timeout: u32 = 0,
        dynamic: bool = false,
        dynamic_node_properties: Map<'a>,
        capabilities: Symbols<'a>,
    }
}

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum TargetOrCoordinator<'a> {
    Target(Target<'a>),
    Coordinator(Coordinator<'a>),
}

impl<'a> From<Target<'a>> for TargetOrCoordinator<'a> {
    fn from(target: Target<'a>) -> Self {
        Self::Target(target)
    }
}

impl<'a> Field<'a> for TargetOrCoordinator<'a> {
    fn read(value: Value<'a>) -> Result<Self, Misfit> {
        let read = match composite::split(value) {
            Some((descriptor::TARGET, fields)) => Target::from_fields(fields).map(Self::Target),
            Some((descriptor::COORDINATOR, fields)) => {
                Coordinator::from_fields(fields).map(Self::Coordinator)
            }
            _ => return Err(Misfit::Type),
        };
        read.map_err(Misfit::Nested)
    }

    fn write(&self, out: &mut Vec<u8>) {
        match self {
            Self::Target(target) => target.encode(out),
            Self::Coordinator(coordinator) => coordinator.encode(out),
        }
    }
}
