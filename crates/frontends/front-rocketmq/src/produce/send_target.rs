//! Chooses the topic and queue of a sent message.

use std::sync::Arc;

use broker::id::{BrokerGroup, PartitionId};
use broker::topology::{Address, PartitionsSpec, TopologyScope};
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use formats::partition::Order;
use gateway::frontend::Context;
use remoting::header::send::SendMessage;
use remoting::{RequestCode, ResponseCode};

use super::retry_limit::{is_exhausted, retries_max};
use crate::connection::Request;
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::{Prerequisite, RequestError, find};

/// The destination of a sent message.
pub struct SendTarget<'t> {
    pub address: &'t Arc<Address>,
    broker_group: BrokerGroup,
    pub partitions: &'t PartitionsSpec,
    /// A negative queue id lets the broker choose.
    queue_id: i32,
    pub is_dead_letter: bool,
}

impl RocketmqCoordinator {
    /// The topic and queue in the request, or the dead-letter topic of the group.
    pub fn target_of<'t>(
        &mut self,
        request: &Request<'_>,
        header: &SendMessage<'_>,
        broker_group: BrokerGroup,
        cx: &Context<'t>,
    ) -> Result<SendTarget<'t>, RequestError> {
        let names = cx.names;
        let (address, partitions) = match topic::find_in(names, &header.topic, broker_group) {
            TopicLookup::Topic(address, partitions) => (address, partitions),
            TopicLookup::Taken => return Err(self.name_taken(&header.topic).into()),
            TopicLookup::Absent => return Err(missing_topic(header, names, broker_group, self)),
        };
        if header.queue_id >= partitions.read.max(partitions.write) as i32 {
            let remark = format!(
                "request queueId[{}] is illegal, topic[{}] has {} to read and {} to write",
                header.queue_id, header.topic, partitions.read, partitions.write
            );
            return Err(RocketmqError::invalid(request.responder.version, remark).into());
        }
        self.tools.mirrored.check_writable(names, &header.topic)?;
        topic::check_restored(names, &header.topic)?;
        if partitions.ordered {
            self.tools.check_ordered_send(broker_group)?;
        }
        let target = SendTarget {
            address,
            broker_group,
            partitions,
            queue_id: header.queue_id,
            is_dead_letter: false,
        };
        let Some(name) = header.topic.strip_prefix(topic::RETRY_PREFIX) else {
            return Ok(target);
        };
        if is_batch(request, header) {
            let remark = "batch request does not support retry group";
            return Err(RocketmqError::new(ResponseCode::MessageIllegal, remark).into());
        }
        let group = find(names, name, self.settings.rocketmq.auto_create_groups)?;
        let config = self.configs.of(group);
        let max = retries_max(
            header.max_reconsume_times,
            request.responder.version,
            &config,
        );
        if !is_exhausted(header, max) {
            return Ok(target);
        }
        let (address, partitions) = self.dead_letters_of(name, broker_group, cx)?;
        Ok(SendTarget {
            address,
            broker_group,
            partitions,
            queue_id: 0,
            is_dead_letter: true,
        })
    }

    pub fn partition_of(&mut self, target: &SendTarget<'_>) -> Result<PartitionId, RocketmqError> {
        let address = target.address;
        if let Ok(number) = u32::try_from(target.queue_id) {
            return Ok(PartitionId::new(address.id, target.broker_group, number));
        }
        self.routing
            .chooser
            .choose(
                address.id,
                (target.broker_group, target.partitions),
                Order::Free,
            )
            .ok_or_else(|| {
                let remark = format!("topic[{}] has no queue to write to", address.spec.name);
                RocketmqError::new(ResponseCode::SystemError, remark)
            })
    }
}

/// The prerequisite for a missing topic, which is created from its template. A retry topic is
/// always created; its sender has already chosen a queue of the template.
fn missing_topic(
    header: &SendMessage<'_>,
    names: TopologyScope<'_>,
    group: BrokerGroup,
    shared: &RocketmqCoordinator,
) -> RequestError {
    let name: &str = &header.topic;
    let missing = |queues, permissions| {
        let topic = Prerequisite::topic(name, group, &shared.groups, queues, permissions);
        RequestError::Missing(Box::new(topic))
    };
    let template = match topic::find(names, &header.default_topic) {
        TopicLookup::Topic(_, stored) => shared
            .settings
            .routed_partitions(&header.default_topic, stored),
        TopicLookup::Taken | TopicLookup::Absent => None,
    };
    let usable = template.filter(|template| {
        shared.settings.rocketmq.auto_create_topics && template.permissions & topic::INHERIT != 0
    });
    match usable {
        Some(template) => {
            let asked = u32::try_from(header.default_topic_queue_nums).unwrap_or(0);
            let queues = asked.min(template.write).max(1);
            let permissions = template.permissions & !topic::INHERIT;
            missing(queues, permissions)
        }
        None if name.starts_with(topic::RETRY_PREFIX) => missing(1, topic::READ | topic::WRITE),
        None => RocketmqError::no_topic(name).into(),
    }
}

/// Whether the request has a batch of messages.
pub fn is_batch(request: &Request<'_>, header: &SendMessage<'_>) -> bool {
    request.code == RequestCode::SendBatchMessage || header.batch == Some(true)
}
