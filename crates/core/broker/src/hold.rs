//! The *hold* of restored data: until an operator releases it, a server neither acts on other brokers nor lets time
//! change its messages. Clients are served as usual.
//!
//! The hold is a reserved parameter. So it is in the log, outlasts a restart, and reaches all members of a cluster.
//! Only a restore sets it, so it never begins within a lead. These places ask for it:
//!
//! | what waits | where |
//! |---|---|
//! | the expiry of a message | each `has_expired` takes a [`Hold`] |
//! | delayed messages, jobs, idle limits, the sweep of retained messages | `Node::run_timers` |
//! | retention and shedding | `Node::trim` |
//! | every connection that a front end opens, and multicast | the reactor refuses them |
//! | bridges, registrations, wills, transaction checks | their front ends, which then show no fault |
//!
//! A new feature that acts by time belongs in `Node::run_timers`, and in the [forecast](crate::node::StartForecast).

use crate::id::Millis;
use crate::topology::{Topology, TopologyChange, TopologyFact};

/// Its value is the time of the restore, in milliseconds since 1970.
pub const PARAMETER: &str = "\0restore/hold";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Hold {
    #[default]
    Off,
    On,
}

impl Hold {
    #[inline]
    pub fn is_on(self) -> bool {
        self == Hold::On
    }

    /// The fact that begins a hold. It must be in the log before a lead begins.
    pub fn beginning(now: Millis) -> TopologyFact {
        TopologyFact::ParameterSet {
            name: PARAMETER.into(),
            value: now.0.to_string().into(),
        }
    }

    pub fn release() -> TopologyChange {
        let name = PARAMETER.into();
        TopologyChange::DeleteParameter { name }
    }

    pub fn is_released_by(fact: &TopologyFact) -> bool {
        matches!(fact, TopologyFact::ParameterRemoved { name } if **name == *PARAMETER)
    }
}

impl Topology {
    /// Searches the parameters, so it is not for the path of a message.
    pub fn hold(&self) -> Hold {
        self.parameter(PARAMETER).map_or(Hold::Off, |_| Hold::On)
    }

    /// The time of the restore, while the hold is on.
    pub fn held_since(&self) -> Option<Millis> {
        let value = self.parameter(PARAMETER)?;
        Some(Millis(value.parse().unwrap_or(0)))
    }
}
