//! What the settings say about destinations. It stays the same for the life of a front end.

use gateway::guard::AuthorizationEntry;

use crate::policy::DestinationPolicies;
use crate::scheduler::SchedulerSettings;

/// The default is ActiveMQ's behaviour without a configuration.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ActivemqSettings {
    /// If there is a list, clients may do only what it permits.
    pub authorization: Option<std::sync::Arc<[AuthorizationEntry]>>,
    /// Queues that are created at start.
    pub queues: Vec<String>,
    /// Topics that exist from the start.
    pub topics: Vec<String>,
    pub policies: DestinationPolicies,
    pub system_limits: crate::SystemLimits,
    pub plugins: crate::ActivemqPlugins,
    pub scheduler: SchedulerSettings,
    pub networks: crate::NetworkSettings,
}
