//! Converts the table `[activemq]` to the settings of the OpenWire front end.

use config::activemq::ActivemqConfig;
use gateway::openwire::ActivemqSettings;

pub(crate) fn activemq_settings(config: &ActivemqConfig) -> ActivemqSettings {
    ActivemqSettings {
        queues: config.queues.clone(),
        topics: config.topics.clone(),
    }
}
