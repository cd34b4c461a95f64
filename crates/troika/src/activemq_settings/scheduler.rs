//! The settings of the scheduler, with the time zone of the system as the default.

use config::activemq::ActivemqConfig;
use jms::SchedulerSettings;
use server::system::time_zone::system_time_zone;

pub(super) fn scheduler_settings(config: &ActivemqConfig) -> SchedulerSettings {
    let time_zone = config.scheduler_time_zone.clone();
    SchedulerSettings {
        is_on: config.scheduler,
        repeats_max: config.scheduler_repeat_max,
        time_zone: time_zone.unwrap_or_else(system_time_zone),
    }
}
