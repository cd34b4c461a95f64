//! The requests of a RocketMQ client.

use remoting::RequestCode;

use super::client::SimContext;
use super::message::{PARTITIONS, ScenarioQueue, TICKS, body};
use super::rocketmq::{SimRocketmqClient, SimRocketmqRequest};

/// The request has a filter, and the pull may wait.
const PULL_WAITS: &str = "6";
/// The request has a filter.
pub(super) const PULL_NO_WAIT: &str = "4";

impl SimRocketmqClient {
    /// Sends the first message, which creates the topic, before any queue is bound to it.
    pub fn create_topic(&mut self, context: &mut SimContext<'_>) {
        let number = context.queues.number();
        let sender = self.sender.expect("it is connected");
        context.partitions.sent(number, sender, Some(0));
        self.send_request(SimRocketmqRequest::CreateTopic(number), number, 0, context);
    }

    pub fn send(&mut self, context: &mut SimContext<'_>) {
        let (number, partition) = (context.queues.number(), self.partition(context));
        let sender = self.sender.expect("it is connected");
        context.partitions.sent(number, sender, Some(partition));
        context
            .queues
            .sent((ScenarioQueue::Notes, number), sender, true);
        self.send_request(
            SimRocketmqRequest::Send { number, partition },
            number,
            partition,
            context,
        );
    }

    fn send_request(
        &mut self,
        ask: SimRocketmqRequest,
        number: u64,
        partition: u32,
        context: &mut SimContext<'_>,
    ) {
        let properties = format!("TAGS\u{1}tag\u{2}UNIQ_KEY\u{1}{number}\u{2}");
        self.send_with(ask, number, partition, ("0", &properties), context);
    }

    /// Sends a message with a system flag and properties.
    pub fn send_with(
        &mut self,
        ask: SimRocketmqRequest,
        number: u64,
        partition: u32,
        (flag, properties): (&str, &str),
        context: &mut SimContext<'_>,
    ) {
        let (queue, count) = (partition.to_string(), PARTITIONS.to_string());
        let producers = self.producer_group();
        let fields = [
            ("a", producers.as_str()),
            ("b", TICKS),
            ("c", "TBW102"),
            ("d", &count),
            ("e", &queue),
            ("f", flag),
            ("g", "1600000000000"),
            ("h", "7"),
            ("i", properties),
        ];
        let body = body(number);
        self.request(
            ask,
            RequestCode::SendMessageV2,
            &fields,
            body.as_bytes(),
            context,
        );
    }

    pub fn partition(&self, context: &mut SimContext<'_>) -> u32 {
        context.rng.below(u64::from(PARTITIONS)) as u32
    }

    pub fn pull(&mut self, context: &mut SimContext<'_>) {
        let partition = self.partition(context);
        let end = context.partitions.end(partition);
        let offset = match context.rng.below(3) {
            0 => context.rng.below(end + 1),
            _ => self.next[partition as usize],
        };
        let flag = if context.once_in(3) {
            PULL_WAITS
        } else {
            PULL_NO_WAIT
        };
        self.pull_from(partition, offset, flag, context);
    }

    pub fn pull_from(
        &mut self,
        partition: u32,
        offset: u64,
        flag: &str,
        context: &mut SimContext<'_>,
    ) {
        let (queue, from) = (partition.to_string(), offset.to_string());
        let most = (1 + context.rng.below(32)).to_string();
        let wait = (1 + context.rng.below(3_000)).to_string();
        let group = self.group();
        let fields = [
            ("consumerGroup", group.as_str()),
            ("topic", TICKS),
            ("queueId", &queue),
            ("queueOffset", &from),
            ("maxMsgNums", &most),
            ("sysFlag", flag),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", &wait),
            ("subscription", "*"),
            ("subVersion", "0"),
        ];
        let end = context.partitions.end(partition);
        let ask = SimRocketmqRequest::Pull {
            partition,
            offset,
            end,
        };
        self.request(ask, RequestCode::PullMessage, &fields, &[], context);
    }

    pub fn commit_offset(&mut self, context: &mut SimContext<'_>) {
        let partition = self.partition(context);
        let offset = context.rng.below(context.partitions.end(partition) + 1);
        let place = context
            .partitions
            .offset_committed(self.group, partition, offset);
        let (queue, group) = (partition.to_string(), self.group());
        let fields = [
            ("consumerGroup", group.as_str()),
            ("topic", TICKS),
            ("queueId", &queue),
            ("commitOffset", &offset.to_string()),
        ];
        let ask = SimRocketmqRequest::CommitOffset { partition, place };
        self.request(
            ask,
            RequestCode::UpdateConsumerOffset,
            &fields,
            &[],
            context,
        );
    }

    pub fn query_offset(&mut self, context: &mut SimContext<'_>) {
        let partition = self.partition(context);
        let (queue, group) = (partition.to_string(), self.group());
        let fields = [
            ("consumerGroup", group.as_str()),
            ("topic", TICKS),
            ("queueId", &queue),
        ];
        let since = context.partitions.offset_requested(self.group, partition);
        let ask = SimRocketmqRequest::QueryOffset { partition, since };
        self.request(ask, RequestCode::QueryConsumerOffset, &fields, &[], context);
    }

    pub fn query_max_offset(&mut self, context: &mut SimContext<'_>) {
        let partition = self.partition(context);
        let end = context.partitions.end(partition);
        let queue = partition.to_string();
        let fields = [("topic", TICKS), ("queueId", queue.as_str())];
        let ask = SimRocketmqRequest::MaxOffset { end };
        self.request(ask, RequestCode::GetMaxOffset, &fields, &[], context);
    }

    /// Queries a message by its key.
    pub fn query(&mut self, context: &mut SimContext<'_>) {
        if self.confirmed.is_empty() {
            return;
        }
        let at = context.rng.below(self.confirmed.len() as u64) as usize;
        let number = self.confirmed[at];
        let key = number.to_string();
        let fields = [
            ("topic", TICKS),
            ("key", key.as_str()),
            ("maxNum", "32"),
            ("beginTimestamp", "0"),
            ("endTimestamp", "9223372036854775807"),
        ];
        self.request(
            SimRocketmqRequest::QueryByKey { number },
            RequestCode::QueryMessage,
            &fields,
            &[],
            context,
        );
    }
}
