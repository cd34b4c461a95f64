//! What a change of a policy would do.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PolicyPreview {
    /// Those to which the policy would apply.
    pub queues: PreviewedNames,
    pub exchanges: PreviewedNames,
    pub no_longer: ReleasedObjects,
    pub displaced: DisplacedPolicies,
    pub excess: ExcessMessages,
    pub dead_ends: Vec<PreviewedDeadEnd>,
    pub expiring: ExpiringQueues,
    /// The keys of the policy that have no effect, in English.
    #[serde(default)]
    pub warnings: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PreviewedNames {
    pub count: usize,
    /// The first ones.
    pub names: Vec<String>,
}

impl PreviewedNames {
    pub const NAMES_MAX: usize = 100;

    pub fn add(&mut self, name: &str) {
        self.count += 1;
        if self.names.len() < Self::NAMES_MAX {
            self.names.push(name.to_owned());
        }
    }
}

/// Those to which the policy applies now, and would not any more.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ReleasedObjects {
    pub queues: PreviewedNames,
    pub exchanges: PreviewedNames,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DisplacedPolicies {
    pub queues: Vec<DisplacedPolicy>,
    pub exchanges: Vec<DisplacedPolicy>,
}

/// Another policy, and the objects for which nothing of it would stay in effect.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DisplacedPolicy {
    pub policy: String,
    pub objects: PreviewedNames,
}

/// What queues have above new limits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExcessMessages {
    /// They are dropped at once.
    pub messages: u64,
    /// Those that become dead letters.
    pub dead_lettered: u64,
    /// Dead letters that wait for their targets, and would not be kept any longer.
    pub waiting_dead_letters: u64,
    /// The number of streams that would delete old messages earlier.
    pub shortened_streams: u64,
}

/// A target from which dead letters would reach no queue.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PreviewedDeadEnd {
    pub target: String,
    pub text: String,
    /// Those that send their dead letters there.
    pub queues: PreviewedNames,
}

/// Unused queues that would be deleted with their messages, because they get a shorter idle limit.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExpiringQueues {
    pub queues: PreviewedNames,
    pub messages: u64,
    /// When the first of them would be deleted, if it stays unused.
    pub after_ms: Option<u64>,
}
