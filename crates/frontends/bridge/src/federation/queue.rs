//! The link of a federated queue. It consumes the upstream's queue only while ours has demand.

use std::sync::Arc;

use amqp::{
    AmqpValueRef, BorrowedTable, EncodedArray, EncodedTable, Method, ReplyCode, Table, TableRef,
};
use broker::id::Millis;
use broker::topology::{QueueSpec, Topology};
use formats::amqp::path::RECEIVED_FROM;
use gateway::bridges::LinkStatus;
use gateway::frontend::Context;

use super::definition::{LinkDefinition, arguments};
use crate::calls::{CallAnswer, Calls, SourceConsumer};
use crate::edit::prepend_to_header;
use crate::end::{EndResult, Side, Source, Target};
use crate::local::LocalTarget;
use crate::plan::{LinkPlan, MessageEdit, SourceMessage};
use crate::route::TargetRoute;

const VISIT_COUNT: &str = "visit-count";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Probing,
    Declaring,
    Ready,
}

pub(super) struct QueuePlan {
    link: Arc<LinkDefinition>,
    policy: Arc<str>,
    spec: Arc<QueueSpec>,
    pub has_demand: bool,
    attempt: usize,
    phase: Phase,
    /// That of the attempt, without its login.
    uri: String,
}

impl QueuePlan {
    pub fn new(
        link: Arc<LinkDefinition>,
        policy: Arc<str>,
        spec: Arc<QueueSpec>,
        has_demand: bool,
    ) -> QueuePlan {
        QueuePlan {
            link,
            policy,
            spec,
            has_demand,
            attempt: 0,
            phase: Phase::Probing,
            uri: String::new(),
        }
    }

    fn declare(&mut self, phase: Phase, calls: &mut Calls) {
        self.phase = phase;
        calls.call(&Method::QueueDeclare {
            queue: &self.link.remote_name,
            passive: phase == Phase::Probing,
            durable: self.spec.is_declared_durable(),
            exclusive: false,
            auto_delete: self.spec.auto_delete,
            nowait: false,
            arguments: arguments(&self.spec.arguments),
        });
    }

    fn follow_demand(&self, calls: &mut Calls) {
        calls.ready();
        if !self.has_demand {
            return calls.cancel();
        }
        calls.consume(SourceConsumer {
            queue: self.link.remote_name.clone(),
            tag: self.link.consumer_tag(),
            // The upstream's own consumers come first, and a link in the other direction sees no demand.
            arguments: Table::new().with("x-priority", -1_i64).to_bytes(),
        });
    }
}

impl LinkPlan for QueuePlan {
    fn creator(&self) -> Option<&Arc<str>> {
        self.link.upstream.creator.as_ref()
    }

    fn check_rights(&self, topology: &Topology) -> Result<(), String> {
        self.link.check_rights(topology)
    }

    fn source(&mut self, attempt: usize, cx: &Context<'_>) -> EndResult<Box<dyn Source>> {
        self.attempt = attempt;
        self.uri = self.link.uri(attempt).without_login();
        self.link.source(attempt, &self.policy, cx)
    }

    fn target(&mut self, _: usize, _: &Context<'_>) -> EndResult<Box<dyn Target>> {
        let route = TargetRoute::to_queue(&self.link.local_name);
        Ok(Box::new(LocalTarget::new(&self.link.vhost, route)))
    }

    fn uri_count(&self, side: Side) -> usize {
        match side {
            Side::Source => self.link.upstream.uris.len(),
            Side::Target => 1,
        }
    }

    fn describe(&self, status: &mut LinkStatus) {
        (status.source, status.target) = self.link.ends(self.attempt);
        status.source.queue = Some(self.link.remote_name.as_str().into());
        status.target.queue = Some(Arc::clone(&self.link.local_name));
    }

    fn connected(&mut self, side: Side, calls: &mut Calls, _: &mut Context<'_>) -> EndResult {
        match side {
            Side::Source => self.declare(Phase::Probing, calls),
            Side::Target => calls.ready(),
        }
        Ok(())
    }

    fn answered(
        &mut self,
        _: Side,
        answer: CallAnswer<'_>,
        calls: &mut Calls,
        _: &mut Context<'_>,
    ) -> EndResult {
        match answer {
            Err(error) if self.phase == Phase::Probing && error.is(ReplyCode::NotFound) => {
                self.declare(Phase::Declaring, calls);
            }
            Err(error) => return Err(error.into()),
            Ok(_) => {
                self.phase = Phase::Ready;
                self.follow_demand(calls);
            }
        }
        Ok(())
    }

    fn woken(&mut self, calls: &mut Calls, _: &mut Context<'_>) -> EndResult {
        if self.phase == Phase::Ready {
            self.follow_demand(calls);
        }
        Ok(())
    }

    fn edits(&self) -> bool {
        true
    }

    fn edit(&mut self, message: &SourceMessage<'_>, out: &mut Vec<u8>, _: Millis) -> MessageEdit {
        let headers = visited(message, &self.uri, &self.link.remote_name);
        self.link.forward(message, headers.as_table(), out)
    }
}

/// The headers of a message that leaves a queue. The path has one entry for each queue, which counts the visits.
fn visited(message: &SourceMessage<'_>, uri: &str, queue: &str) -> EncodedTable {
    let received = message.properties.headers().unwrap_or_default();
    let (uri, queue) = (text(uri), text(queue));
    let mut headers = BorrowedTable::from(received);
    let (mut others, mut visits) = (EncodedArray::default(), 0);
    if let Some(path) = received.find(RECEIVED_FROM).and_then(|it| it.as_array()) {
        let is_here =
            |it: &TableRef<'_>| it.find("uri") == Some(uri) && it.find("queue") == Some(queue);
        for value in path.values() {
            match value.as_table().filter(is_here) {
                Some(entry) => {
                    visits = (entry.find(VISIT_COUNT).and_then(|it| it.as_int())).unwrap_or(0)
                }
                None => others.push(value),
            }
        }
        headers.set(RECEIVED_FROM, AmqpValueRef::Array(others.as_array()));
    } else {
        headers.set("x-original-exchange", text(message.exchange));
        headers.set("x-original-routing-key", text(message.key));
    }
    // The header `CC` would route the message to further queues.
    if let Some(copies) = received.find("CC") {
        headers.remove("CC");
        headers.set("x-original-cc", copies);
    }
    let mut entry = BorrowedTable::new();
    entry.set("uri", uri);
    entry.set("queue", queue);
    entry.set("redelivered", AmqpValueRef::Bool(message.redelivered));
    entry.set(VISIT_COUNT, AmqpValueRef::I64(visits.saturating_add(1)));
    let (headers, entry) = (headers.encode(), entry.encode());
    prepend_to_header(headers.as_table(), RECEIVED_FROM, entry.as_table())
}

fn text(text: &str) -> AmqpValueRef<'_> {
    AmqpValueRef::LongString(text.as_bytes())
}

#[cfg(test)]
mod tests {
    use amqp::{AmqpValue, BasicProperties, PropertiesRef};

    use super::*;

    fn hop(headers: &Table, exchange: &str, uri: &str) -> Table {
        let headers = headers.to_bytes();
        let properties = BasicProperties {
            headers: TableRef::parse(&headers).ok(),
            ..BasicProperties::default()
        };
        let properties = properties.to_bytes().unwrap();
        let message = SourceMessage {
            exchange,
            key: "k",
            redelivered: false,
            properties: PropertiesRef::trusted(&properties),
            body: b"",
        };
        visited(&message, uri, "q").as_table().to_table()
    }

    #[test]
    fn a_message_that_returns_replaces_its_earlier_visit() {
        let copies = AmqpValue::from(vec![AmqpValue::from("other")]);
        let first = hop(&Table::new().with("CC", copies.clone()), "x", "amqp://a");
        let third = hop(&hop(&first, "", "amqp://b"), "", "amqp://a");
        let entry = |uri: &str, visits: i64| {
            let entry = Table::new().with("uri", uri).with("queue", "q");
            AmqpValue::from(entry.with("redelivered", false).with(VISIT_COUNT, visits))
        };
        let expected = Table::new()
            .with("x-original-cc", copies)
            .with("x-original-exchange", "x")
            .with("x-original-routing-key", "k")
            .with(
                RECEIVED_FROM,
                vec![entry("amqp://a", 2), entry("amqp://b", 1)],
            );
        assert_eq!(third, expected);
    }
}
