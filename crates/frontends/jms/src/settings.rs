//! ActiveMQ's settings for destinations and plugins. They stay the same for a lead.

use gateway::guard::AuthorizationEntry;

use crate::flow_control::system_usage::SystemLimits;
use crate::policy::DestinationPolicies;
use crate::redelivery::RedeliveryPlugin;
use crate::time_stamping::TimeStampingPlugin;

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
    pub system_limits: SystemLimits,
    pub plugins: ActivemqPlugins,
    pub scheduler: SchedulerSettings,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ActivemqPlugins {
    pub statistics: bool,
    pub forces_persistence: bool,
    pub time_stamping: Option<TimeStampingPlugin>,
    pub redelivery: Option<RedeliveryPlugin>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SchedulerSettings {
    /// If false, the properties have no effect. Stored jobs still fire.
    pub is_on: bool,
    pub repeats_max: u32,
    /// For cron expressions: a name of the IANA database, or a POSIX rule. Each job keeps its own.
    pub time_zone: String,
}

impl Default for SchedulerSettings {
    fn default() -> SchedulerSettings {
        SchedulerSettings {
            is_on: true,
            repeats_max: 1000,
            time_zone: "UTC".to_owned(),
        }
    }
}
