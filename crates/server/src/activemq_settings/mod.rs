//! Converts the table `[activemq]` to the settings of the OpenWire front end.

mod authorization;
mod plugins;
mod policies;
mod routing_rules;
mod scheduler;

pub(crate) use routing_rules::routing_rules;

use config::activemq::ActivemqConfig;
use gateway::openwire::ActivemqSettings;

pub(crate) fn activemq_settings(config: &ActivemqConfig) -> ActivemqSettings {
    ActivemqSettings {
        authorization: config.authorization.as_deref().map(authorization::entries),
        queues: config.queues.clone(),
        topics: config.topics.clone(),
        policies: policies::policies(config),
        plugins: plugins::plugins(config),
        scheduler: scheduler::scheduler_settings(config),
    }
}
