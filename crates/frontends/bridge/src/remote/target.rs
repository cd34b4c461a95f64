//! A publisher with confirms in another broker.
//!
//! Every message is mandatory. A return from a named queue ends the attempt, and the next one declares the queue
//! again. Other returns are only counted.

use std::collections::VecDeque;

use amqp::error::SHORT_STRING_MAX;
use amqp::{DeliveryTag, Method, encode};
use broker::event::Event;
use broker::id::SessionId;
use broker::limits_met::Limit;
use broker::record::Record;
use formats::amqp::rendering::{has_long_key, with_native};

use super::client::{PeerEvent, unexpected};
use super::connection::{ChannelOutput, MessageChannel, PeerConnection};
use super::{AmqpPeer, MESSAGES};
use crate::end::{EndResult, EndState, LinkEnd, LinkFault, MessageNumber, Target};
use crate::end_context::EndContext;
use crate::route::TargetRoute;
use crate::transport::Transport;

/// Beyond it, further messages wait in the window for the next confirm.
const UNSENT_BYTES_MAX: usize = 1 << 20;
/// The size of a content header, before its properties.
const HEADER_BYTES: usize = 12;

pub(crate) struct AmqpTarget {
    connection: PeerConnection,
    channel: Publishing,
}

struct Publishing {
    route: TargetRoute,
    /// An exchange that leads only to the queue of the route.
    own_exchange: Option<String>,
    is_ready: bool,
    /// Whether the peer has ever answered `confirm.select`.
    has_confirms: bool,
    /// By delivery tag; `None` if it is answered. The first one is not answered.
    unconfirmed: VecDeque<Option<MessageNumber>>,
    first_tag: u64,
}

impl AmqpTarget {
    pub fn new(peer: AmqpPeer, route: TargetRoute) -> AmqpTarget {
        AmqpTarget {
            connection: PeerConnection::new(peer),
            channel: Publishing {
                route,
                own_exchange: None,
                is_ready: false,
                has_confirms: false,
                unconfirmed: VecDeque::new(),
                first_tag: 1,
            },
        }
    }
}

impl AmqpTarget {
    /// Fills one queue, and keeps the routing keys. `exchange` must route every key to that queue alone.
    pub fn keeping_keys(peer: AmqpPeer, queue: &str, exchange: &str) -> AmqpTarget {
        let mut target = AmqpTarget::new(peer, TargetRoute::to_queue(queue));
        target.channel.own_exchange = Some(exchange.into());
        target
    }
}

impl MessageChannel for Publishing {
    fn handle(
        &mut self,
        event: PeerEvent<'_>,
        out: ChannelOutput,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        match event {
            PeerEvent::Opened => self.open(out, cx),
            PeerEvent::Method(_, method) => self.method(&method, cx)?,
            PeerEvent::Content(content) => match content.method {
                Method::BasicReturn { .. } => self.returned(cx)?,
                method => return Err(unexpected(&method)),
            },
            PeerEvent::TooLarge(_) => self.returned(cx)?,
            PeerEvent::ChannelClosed(_, error) if !self.unconfirmed.is_empty() => {
                cx.refuse_one_of(self.unconfirmed.drain(..).flatten(), &error.text);
                self.open(out, cx);
            }
            PeerEvent::ChannelClosed(_, error) | PeerEvent::Closed(error) => {
                return Err(error.into());
            }
            PeerEvent::Handled => {}
        }
        Ok(())
    }
}

impl Publishing {
    fn open(&mut self, out: ChannelOutput, cx: &mut EndContext<'_, '_>) {
        self.first_tag = 1;
        out.send(&Method::ChannelOpen, cx);
        out.send(&Method::ConfirmSelect { nowait: false }, cx);
    }

    fn method(&mut self, method: &Method<'_>, cx: &mut EndContext<'_, '_>) -> EndResult {
        match *method {
            Method::ConfirmSelectOk => self.has_confirms = true,
            Method::BasicAck {
                delivery_tag,
                multiple,
            } => self.answered(delivery_tag, multiple, |number| cx.confirm(number))?,
            Method::BasicNack {
                delivery_tag,
                multiple,
                ..
            } => {
                let reason = "the peer refuses a message: its queue is full or unavailable";
                self.answered(delivery_tag, multiple, |number| cx.refuse(number, reason))?;
            }
            _ => return Err(unexpected(method)),
        }
        Ok(())
    }

    fn answered(
        &mut self,
        DeliveryTag(tag): DeliveryTag,
        multiple: bool,
        act: impl FnMut(MessageNumber),
    ) -> EndResult {
        let count = self.unconfirmed.len() as u64;
        let end = match (tag, multiple) {
            (0, true) => count,
            _ => tag.saturating_sub(self.first_tag - 1),
        };
        if end > count {
            return Err(LinkFault::new(
                "the peer has confirmed a message that was not sent",
            ));
        }
        let start = if multiple { 0 } else { end.saturating_sub(1) };
        let answered = self.unconfirmed.range_mut(start as usize..end as usize);
        answered.filter_map(Option::take).for_each(act);
        while self.unconfirmed.pop_front_if(|it| it.is_none()).is_some() {
            self.first_tag += 1;
        }
        Ok(())
    }

    /// The confirm of this message follows.
    fn returned(&self, cx: &mut EndContext<'_, '_>) -> EndResult {
        if let Some(queue) = self.route.queue() {
            return Err(LinkFault::new(format!("queue '{queue}' was deleted")));
        }
        cx.counters().unroutable += 1;
        Ok(())
    }
}

impl LinkEnd for AmqpTarget {
    fn transport(&mut self) -> Option<&mut dyn Transport> {
        Some(&mut self.connection)
    }

    fn state(&self) -> EndState<'_> {
        match self.connection.open().filter(|_| self.channel.is_ready) {
            None => EndState::Starting,
            Some((_, client)) => client.blockage().map_or(EndState::Ready, EndState::Blocked),
        }
    }

    fn received(
        &mut self,
        _: SessionId,
        bytes: &[u8],
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult<usize> {
        self.connection.received(bytes, &mut self.channel, cx)
    }

    fn event(&mut self, event: Event, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.connection.event(event, cx)
    }

    fn finish(&mut self, cx: &mut EndContext<'_, '_>) -> EndResult {
        self.connection.finish(&self.channel, cx);
        self.channel.is_ready = self.channel.has_confirms && cx.attempt.calls.is_ready;
        Ok(())
    }
}

impl Target for AmqpTarget {
    fn has_room(&self, _: &Record<'_>, cx: &EndContext<'_, '_>) -> bool {
        self.connection.open().is_some_and(|(out, _)| {
            self.channel.unconfirmed.is_empty()
                || cx.cx.connections.unsent(out.0) < UNSENT_BYTES_MAX
        })
    }

    fn send(
        &mut self,
        number: MessageNumber,
        record: &Record<'_>,
        cx: &mut EndContext<'_, '_>,
    ) -> EndResult {
        let (ChannelOutput(session), client) = self.connection.open().expect("it has room");
        let frame_max = client.frame_max();
        let (routed, envelope) = (self.channel.route.of(record), &record.envelope);
        // The default exchange would also route by the keys in `CC`.
        let is_plain = routed == (envelope.address, envelope.key) && envelope.copy_keys.is_empty();
        let fits = |key: &str| amqp::sent_key(key.as_bytes()).len() <= SHORT_STRING_MAX;
        let (exchange, routing_key) = match &self.channel.own_exchange {
            Some(own) if !is_plain && fits(envelope.key) => (&**own, envelope.key),
            Some(_) | None => routed,
        };
        let publish = Method::BasicPublish {
            exchange,
            routing_key,
            mandatory: true,
            immediate: false,
        };
        with_native(record, |properties, body| {
            let changed = cx.outward_properties(amqp::PropertiesRef::trusted(properties));
            let properties = changed.as_deref().unwrap_or(properties);
            // A converted message has its long key in a header. The start of a key must not name a queue.
            let has_key = || {
                has_long_key(properties, routing_key)
                    || formats::peer_record::is_carrier(amqp::PropertiesRef::trusted(properties))
            };
            let may_cut = || !exchange.is_empty() && has_key();
            if exchange.len() > SHORT_STRING_MAX || (!fits(routing_key) && !may_cut()) {
                cx.limit_met(Limit::NAME);
                cx.refuse(
                    number,
                    "the exchange or the routing key has more than 255 bytes",
                );
            } else if HEADER_BYTES + properties.len() > frame_max.payload_max() as usize {
                cx.limit_met(Limit::set_by(
                    "properties of a message in a bridge",
                    "frame_max of the peer",
                ));
                // The peer would close the connection, and name no message.
                cx.refuse(
                    number,
                    "the properties of a message are larger than frame_max",
                );
            } else {
                let out = cx.cx.connections.out(session);
                encode::content_head(out, MESSAGES, &publish, properties, body.len());
                match cx.cx.commands.uploaded(body) {
                    None => encode::body_frames(out, MESSAGES, body, frame_max),
                    Some(large) => {
                        let connections = &mut *cx.cx.connections;
                        for piece in large.share().pieces(frame_max.payload_max() as usize) {
                            encode::begin_body_frame(
                                connections.out(session),
                                MESSAGES,
                                piece.len(),
                            );
                            connections.append_shared(session, piece);
                            encode::end_body_frame(connections.out(session));
                        }
                    }
                }
                self.channel.unconfirmed.push_back(Some(number));
            }
        });
        Ok(())
    }
}
