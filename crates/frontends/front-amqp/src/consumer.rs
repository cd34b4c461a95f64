//! A consumer on one of the channels, and its credit.

use std::sync::Arc;

use broker::command_batch::{AckMode, Credit};
use broker::counters::DeliveryCounters;
use broker::id::QueueId;
use broker::topology::QueueType;
use broker::user_shares::ShareClaim;

use crate::counts::CountedShardConsumer;
use crate::settings::UNSETTLED_PER_CONSUMER_MAX;

pub(crate) struct AmqpConsumer {
    pub channel: u16,
    pub tag: Box<str>,
    pub queue: QueueId,
    /// For the event about its end, which can follow that of the queue.
    pub queue_name: Arc<str>,
    pub shard: Option<Box<CountedShardConsumer>>,
    pub counters: DeliveryCounters,
    /// The encoded arguments of basic.consume, for reports.
    pub arguments: Box<[u8]>,
    pub queue_type: QueueType,
    /// For reports; the broker enforces it.
    pub is_exclusive: bool,
    pub ack_timeout_ms: Option<u64>,
    ack_mode: AmqpAckMode,
    _claim: ShareClaim,
}

/// How deliveries of a consumer are settled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AmqpAckMode {
    /// Settled when sent.
    Automatic,
    /// Settled by the client's acks.
    Manual {
        /// The consumer's prefetch; 0 is no limit.
        prefetch: u16,
        /// Deliveries, and requests for the shared window.
        unsettled: u32,
        /// Settled since the last credit grant.
        settled_since_grant: u32,
    },
}

impl AmqpConsumer {
    /// A prefetch of 0 is no limit.
    pub fn new(
        channel: u16,
        tag: Box<str>,
        queue: QueueId,
        mode: AckMode,
        prefetch: u16,
        claim: ShareClaim,
    ) -> AmqpConsumer {
        let ack_mode = match mode {
            AckMode::Auto | AckMode::OnSend | AckMode::Browse | AckMode::Inspect => {
                AmqpAckMode::Automatic
            }
            AckMode::Manual | AckMode::Batched => AmqpAckMode::Manual {
                prefetch,
                unsettled: 0,
                settled_since_grant: 0,
            },
        };
        AmqpConsumer {
            channel,
            tag,
            queue,
            queue_name: Arc::default(),
            shard: None,
            counters: DeliveryCounters::default(),
            arguments: Box::default(),
            queue_type: QueueType::default(),
            is_exclusive: false,
            ack_timeout_ms: None,
            ack_mode,
            _claim: claim,
        }
    }

    /// The credit at the start, or after the channel's shared window was set or removed. A consumer
    /// with a shared window has no credit of its own.
    pub fn reset_credit(&mut self, has_window: bool) -> Credit {
        let AmqpAckMode::Manual {
            prefetch,
            unsettled,
            settled_since_grant,
        } = &mut self.ack_mode
        else {
            return Credit::Unlimited;
        };
        *settled_since_grant = 0;
        let limit = match *prefetch {
            0 => UNSETTLED_PER_CONSUMER_MAX,
            prefetch => prefetch.into(),
        };
        match has_window {
            true => Credit::None,
            false => Credit::Set(limit.saturating_sub(*unsettled)),
        }
    }

    /// Whether the channel's shared window, if it has one, replaces the consumer's own credit.
    pub fn shares_window(&self) -> bool {
        self.is_manual() && !self.reads_stream()
    }

    /// Whether its messages stay in the queue, and their offsets are shown.
    pub fn reads_stream(&self) -> bool {
        self.queue_type == QueueType::Stream
    }

    /// Whether the client acknowledges the deliveries.
    pub fn is_manual(&self) -> bool {
        self.ack_mode != AmqpAckMode::Automatic
    }

    /// The prefetch, and the number of deliveries that are not settled. Without acks both are 0.
    pub fn prefetch_and_unsettled(&self) -> (u16, u32) {
        match self.ack_mode {
            AmqpAckMode::Automatic => (0, 0),
            AmqpAckMode::Manual {
                prefetch,
                unsettled,
                ..
            } => (prefetch, unsettled),
        }
    }

    /// Counts a delivery. Returns whether the client will settle it.
    pub fn count_delivery(&mut self) -> bool {
        match &mut self.ack_mode {
            AmqpAckMode::Automatic => false,
            AmqpAckMode::Manual { unsettled, .. } => {
                *unsettled += 1;
                true
            }
        }
    }

    /// Counts a settled delivery. Returns whether it is the first since the last credit grant.
    pub fn count_settled(&mut self) -> bool {
        let AmqpAckMode::Manual {
            unsettled,
            settled_since_grant,
            ..
        } = &mut self.ack_mode
        else {
            return false;
        };
        *unsettled = unsettled.saturating_sub(1);
        *settled_since_grant += 1;
        *settled_since_grant == 1
    }

    /// The credit to grant for the deliveries settled since the last grant.
    pub fn take_settled(&mut self) -> u32 {
        match &mut self.ack_mode {
            AmqpAckMode::Automatic => 0,
            AmqpAckMode::Manual {
                settled_since_grant,
                ..
            } => std::mem::take(settled_since_grant),
        }
    }

    /// Counts a message requested for the shared window, if the consumer's own prefetch allows it.
    pub fn reserve(&mut self) -> bool {
        match &mut self.ack_mode {
            AmqpAckMode::Manual {
                prefetch,
                unsettled,
                ..
            } if *prefetch == 0 || *unsettled < u32::from(*prefetch) => {
                *unsettled += 1;
                true
            }
            AmqpAckMode::Manual { .. } | AmqpAckMode::Automatic => false,
        }
    }

    /// The request was answered. A delivery is counted again when it is sent.
    pub fn end_reservation(&mut self) {
        if let AmqpAckMode::Manual { unsettled, .. } = &mut self.ack_mode {
            *unsettled = unsettled.saturating_sub(1);
        }
    }
}
