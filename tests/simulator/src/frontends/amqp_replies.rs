//! Direct replies of AMQP clients. Whoever gets a request answers it at once. A request can come
//! again, so that it may have several replies.

use amqp::{BasicProperties, ChannelNumber, Method, encode};

use super::super::failure::{SimResult, ensure};
use super::amqp::{CLIENT, SimAmqpChannel, SimAmqpRequest, SimAmqpSession};
use super::client::SimContext;
use super::message::check_body;

/// The name that a client consumes from, and that it writes into its requests.
pub(super) const REPLIES: &str = "amq.rabbitmq.reply-to";

impl SimAmqpSession {
    pub fn consume_replies(&mut self, number: u16, context: &mut SimContext<'_>) {
        self.channel(number).awaits_replies = true;
        self.channel(number)
            .expect_reply(SimAmqpRequest::Consume(REPLIES.into()));
        let consume = Method::BasicConsume {
            queue: REPLIES,
            consumer_tag: REPLIES,
            no_local: false,
            no_ack: true,
            exclusive: false,
            nowait: false,
            arguments: amqp::TableRef::EMPTY,
        };
        self.send(number, &consume, context);
    }

    /// Answers a request, unless the channel must count its publishes.
    pub fn reply(
        &mut self,
        number: u16,
        properties: &BasicProperties<'_>,
        request: &[u8],
        context: &mut SimContext<'_>,
    ) {
        let channel = self.channel(number);
        let counts = channel.confirms.is_some() || channel.transaction.is_some();
        let to = properties
            .reply_to
            .and_then(|to| std::str::from_utf8(to).ok());
        let Some(to) = to.filter(|to| to.starts_with(REPLIES) && !counts) else {
            return;
        };
        let properties = amqp::client::PLAIN.to_bytes().expect("short");
        let method = amqp::client::publish("", to);
        let (channel, frame_max) = (ChannelNumber(number), self.frame_max);
        encode::content(
            context.out,
            channel,
            &method,
            &properties,
            request,
            frame_max,
        );
    }
}

impl SimAmqpChannel {
    /// Handles a reply: it must belong to a request of this channel.
    pub fn on_direct_reply(
        &mut self,
        tag: u64,
        redelivered: bool,
        body: &[u8],
        context: &mut SimContext<'_>,
    ) -> SimResult {
        self.last_tag += 1;
        let request = check_body(body)?;
        let is_ours = tag == self.last_tag && !redelivered && self.requests.contains(&request);
        context.counters.count("AMQP direct reply");
        ensure(is_ours, || {
            format!("{CLIENT} gets the reply {tag} to {request}, which it has not sent")
        })
    }
}
