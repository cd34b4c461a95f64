//! Decides when a message has no more retries. It then goes to `%DLQ%group`, a topic with one
//! queue.
//!
//! Consumers return a message by request 36 ([`retry`](super::retry)), or send it to `%RETRY%group`
//! themselves ([`send`](super::send)): ordered consumers after their last retry, others if request
//! 36 has failed. Both cases use this module, so that the number of retries is the same.

use std::sync::Arc;

use broker::id::BrokerGroup;
use broker::topology::{Address, PartitionsSpec};
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::frontend::Context;
use remoting::Version;
use remoting::body::SubscriptionGroupConfig;
use remoting::header::send::SendMessage;

use super::message::SystemProperties;
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::{Prerequisite, RequestError};

/// The delay level of the first retry, 10 s; each further retry has the next one.
pub const FIRST_LEVEL: i32 = 3;

/// The maximum number of retries: the consumer's own limit, or that of its group.
pub fn retries_max(asked: Option<i32>, version: Version, config: &SubscriptionGroupConfig) -> i32 {
    match asked {
        Some(max) if version >= Version::V3_4_9 => max,
        Some(_) | None => config.retry_max_times,
    }
}

/// Whether a message sent to a retry topic has no retries left.
///
/// `reconsumeTimes` includes the requested retry, except from ordered consumers before 5.1.4, which
/// send the number of retries so far. Apache 4.9 stops one retry early for everybody; Apache 5
/// checks whether the group holds locks. The delay level is exact: consumers set it to
/// [`FIRST_LEVEL`] + the retries so far.
pub fn is_exhausted(header: &SendMessage<'_>, retries_max: i32) -> bool {
    if header.reconsume_times.unwrap_or(0) > retries_max {
        return true;
    }
    // Only consumers send a limit; other senders may choose any delay.
    let is_returned = header.max_reconsume_times.is_some();
    let system = SystemProperties::of(header.properties.as_deref().unwrap_or_default());
    let level = i32::try_from(system.delay_level()).unwrap_or(i32::MAX);
    is_returned && level >= FIRST_LEVEL && level - FIRST_LEVEL >= retries_max
}

impl RocketmqCoordinator {
    /// The retry topic of a group; created with this number of queues if missing.
    pub fn retries_of<'t>(
        &mut self,
        group: &str,
        queues: u32,
        broker_group: BrokerGroup,
        cx: &Context<'t>,
    ) -> Result<(&'t Arc<Address>, &'t PartitionsSpec), RequestError> {
        self.topic_or_need(topic::retry_topic(group), queues, broker_group, cx)
    }

    /// The dead-letter topic of a group. It is readable, so that tools can show and resend
    /// messages.
    pub fn dead_letters_of<'t>(
        &mut self,
        group: &str,
        broker_group: BrokerGroup,
        cx: &Context<'t>,
    ) -> Result<(&'t Arc<Address>, &'t PartitionsSpec), RequestError> {
        self.topic_or_need(
            format!("{}{group}", topic::DEAD_PREFIX),
            1,
            broker_group,
            cx,
        )
    }

    fn topic_or_need<'t>(
        &mut self,
        name: String,
        queues: u32,
        broker_group: BrokerGroup,
        cx: &Context<'t>,
    ) -> Result<(&'t Arc<Address>, &'t PartitionsSpec), RequestError> {
        self.tools.mirrored.check_writable(cx.names, &name)?;
        match topic::find_in(cx.names, &name, broker_group) {
            TopicLookup::Topic(address, partitions) => Ok((address, partitions)),
            TopicLookup::Taken => Err(self.name_taken(&name).into()),
            TopicLookup::Absent => {
                let prerequisite = Prerequisite::topic(
                    &name,
                    broker_group,
                    &self.groups,
                    queues,
                    topic::READ | topic::WRITE,
                );
                Err(RequestError::Missing(Box::new(prerequisite)))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_given_up(reconsume_times: i32, max: Option<i32>, delay: &str) -> bool {
        let properties = format!("DELAY\u{1}{delay}\u{2}");
        let header = SendMessage {
            reconsume_times: Some(reconsume_times),
            max_reconsume_times: max,
            properties: Some(properties.into()),
            ..SendMessage::default()
        };
        let group = SubscriptionGroupConfig::default();
        is_exhausted(&header, retries_max(max, Version::V4_9_7, &group))
    }

    #[test]
    fn every_client_has_as_many_retries_as_it_asks_for() {
        // An ordered consumer of 4.9, after two retries, and with none allowed.
        assert!(is_given_up(2, Some(2), "5"));
        assert!(is_given_up(0, Some(0), "3"));
        // The same since 5.1.4.
        assert!(is_given_up(3, Some(2), "5"));
        // A concurrent consumer whose request 36 failed: the second and the third retry.
        assert!(!is_given_up(2, Some(2), "4"));
        assert!(is_given_up(3, Some(2), "5"));
        // Without a consumer limit, the group's limit of 16 applies.
        assert!(!is_given_up(16, None, "19"));
        assert!(is_given_up(17, None, "1"));
    }

    #[test]
    fn a_limit_of_an_old_client_is_passed_over() {
        let group = SubscriptionGroupConfig {
            retry_max_times: 5,
            ..SubscriptionGroupConfig::default()
        };
        assert_eq!(retries_max(Some(2), Version::V3_4_9, &group), 2);
        assert_eq!(retries_max(Some(2), Version(120), &group), 5);
        assert_eq!(retries_max(None, Version::V5_3_3, &group), 5);
    }
}
