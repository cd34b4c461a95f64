//! Renders the results of verbs as text.

use std::fmt::Write as _;

use broker::counters::{HeldDeliveries, QueueCounters, QueueReport, QueueSizes};
use broker::drops::DropReason;
use broker::event::{
    CommandAnswer, DelayedMessage, Delivery, Event, QueueStatus, ReadOutcome, ReportedAction,
    ReportedChange,
};
use broker::id::{ConsumerId, Millis};
use broker::message_group::InMessageGroup;
use broker::node::Node;
use broker::record::{DeathReason, Record};
use broker::topology::{TopologyChange, TopologyFact};

use super::script_world::ScriptWorld;
use super::test_node::{HeldMessage, START};

/// What an operator should know about a queue.
pub fn trouble(report: Option<QueueReport>, now: Millis) -> String {
    let report = report.unwrap_or_default();
    let mut out = String::from("trouble");
    if let Some(HeldDeliveries { messages, since }) = report.held {
        write!(out, " held={messages}@{}ms", since.since(START)).expect("a string");
    }
    if let Some(overflow) = report.overflow.filter(|overflow| !overflow.has_ended(now)) {
        write!(out, " full@{}ms", overflow.since.since(START)).expect("a string");
    }
    out
}

/// A deletion of messages.
pub fn deletion(change: &ReportedChange) -> String {
    let (verb, name) = match &change.action {
        ReportedAction::Change(TopologyChange::DeleteQueue { name }) => ("delete", name),
        ReportedAction::Purge(name) => ("purge", name),
        ReportedAction::Expire(name) => ("expire", name),
        ReportedAction::AutoDelete(name) => ("auto-delete", name),
        ReportedAction::Change(other) => panic!("{other:?} deletes no messages"),
    };
    let temporary = if change.is_temporary {
        " temporary"
    } else {
        ""
    };
    format!("{verb}{temporary} {name} messages={}", change.messages)
}

/// The counters of a queue that are not 0.
pub fn counters(report: Option<QueueReport>) -> String {
    let Some(report) = report else {
        return "no counters".to_owned();
    };
    let QueueCounters {
        stored,
        deliveries,
        methods,
        rejected,
        expired,
        dropped,
        dead_lettered,
        retried: _,
        dead_letters_lost,
        history_shed,
    } = report.counters;
    let mut out = String::from("counters");
    for (name, count) in [
        ("stored", stored.messages),
        ("delivered", deliveries.delivered),
        ("redelivered", deliveries.redelivered),
        ("acknowledged", deliveries.acknowledged),
        ("auto-acknowledged", methods.settled),
        ("fetched", methods.fetched),
        ("fetched-settled", methods.fetched_settled),
        ("fetched-nothing", methods.fetched_nothing),
        ("rejected", rejected),
        ("expired", expired),
        ("dropped", dropped),
        ("dead-lettered", dead_lettered),
        ("dead-letters-lost", dead_letters_lost),
        ("history-shed", history_shed),
    ] {
        if count > 0 {
            write!(out, " {name}={count}").expect("a string");
        }
    }
    assert_eq!(stored.messages == 0, stored.bytes == 0);
    out
}

pub fn drops(node: &Node) -> String {
    let counters = node.drop_counters();
    let counts = DropReason::ALL.map(|reason| (reason.name(), counters.of(reason)));
    let waiting = ("(waiting)", node.waiting_for_room());
    let mut out = String::from("drops");
    for (name, count) in counts.into_iter().chain([waiting]) {
        if count > 0 {
            write!(out, " {name}={count}").expect("a string");
        }
    }
    out
}

pub fn sizes(sizes: Option<QueueSizes>) -> String {
    let Some(sizes) = sizes else {
        return "no sizes".to_owned();
    };
    let QueueSizes {
        body_bytes,
        unsettled_bytes,
        undelivered_bytes: _,
        persistent,
        persistent_bytes,
        memory_bytes,
    } = sizes;
    assert!(memory_bytes > 0);
    format!(
        "sizes bodies={body_bytes} unsettled={unsettled_bytes} \
         persistent={persistent}/{persistent_bytes}"
    )
}

impl ScriptWorld {
    /// The events since the last call, as text.
    pub fn take_lines(&mut self) -> String {
        let mut out = String::new();
        for event in std::mem::take(&mut self.world.events) {
            if let Some(line) = self.render(event) {
                writeln!(out, "{line}").expect("a string");
            }
        }
        for report in std::mem::take(&mut self.reports) {
            writeln!(out, "{report}").expect("a string");
        }
        for name in std::mem::take(&mut self.world.released) {
            writeln!(out, "released {name}").expect("a string");
        }
        out
    }

    fn render(&mut self, event: Event) -> Option<String> {
        match event {
            Event::Deliver(delivery) => Some(format!("deliver {}", self.render_delivery(delivery))),
            Event::Got {
                delivery, ready, ..
            } => Some(match delivery {
                Some(delivery) => format!("got {} ready={ready}", self.render_delivery(delivery)),
                None => format!("got nothing ready={ready}"),
            }),
            Event::Stored { token, at, .. } => {
                let what = &self.pending_commands[&token];
                Some(match at {
                    Some((partition, position)) => {
                        format!("stored {what} at={}:{position}", partition.number)
                    }
                    None => format!("stored {what}"),
                })
            }
            Event::Unroutable { token, message, .. } => {
                let (what, name) = (
                    &self.pending_commands[&token],
                    self.world.message_name(message),
                );
                Some(format!("unroutable {what} {name}"))
            }
            Event::Removed { removed, .. } => Some(format!(
                "removed {} {:?} dead-lettered={}",
                self.world.message_name(removed.message),
                removed.reason,
                removed.is_dead_lettered
            )),
            Event::Ready { consumer, .. } => Some(format!("ready {}", self.name_of(consumer))),
            Event::BrowseEnded { consumer, .. } => {
                Some(format!("browse-ended {}", self.name_of(consumer)))
            }
            Event::Chunk { chunk, .. } => Some(format!("{chunk:?}")),
            Event::Drained { token, .. } => Some(format!("done {}", self.pending_commands[&token])),
            Event::ActiveChanged {
                consumer,
                is_active,
                ..
            } => Some(format!("active {} {is_active}", self.name_of(consumer))),
            Event::Annotated { annotations, .. } => {
                Some(format!("annotated {}", annotations.escape_ascii()))
            }
            Event::TimedOut {
                consumer,
                positions,
                ..
            } => Some(format!(
                "timed-out {} messages={}",
                self.name_of(consumer),
                positions.len()
            )),
            Event::Cancelled { consumer, .. } => {
                Some(format!("cancelled {}", self.name_of(consumer)))
            }
            Event::Read { token, result, .. } => {
                let outcome = match result.outcome {
                    ReadOutcome::Found => "found",
                    ReadOutcome::NoneMatched => "none-wanted",
                    ReadOutcome::AtEnd => "at-end",
                    ReadOutcome::PastEnd => "past-end",
                    ReadOutcome::BeforeFirst => "before-first",
                    ReadOutcome::Empty => "empty",
                };
                let what = &self.pending_commands[&token];
                let mut line = format!("read {what} {outcome}");
                for (position, message) in result.messages {
                    let name = self.world.message_name(message);
                    write!(line, " {position}:{name}").expect("a string");
                }
                write!(line, " next={}", result.next).expect("a string");
                Some(line)
            }
            Event::Changed(fact) => match &*fact {
                TopologyFact::QueueSet { id, spec } => {
                    self.queues.insert(id.0, spec.name.to_string());
                    None
                }
                TopologyFact::QueueRemoved { id } => Some(format!("gone {}", self.queues[&id.0])),
                TopologyFact::NamespaceRemoved { id } => Some(format!("gone namespace {id}")),
                _ => None,
            },
            Event::Done { token, result, .. } => {
                let what = &self.pending_commands[&token];
                match result {
                    Err(refusal) => Some(format!("refused {what}: {refusal}")),
                    Ok(CommandAnswer::Topology(_)) => None,
                    Ok(CommandAnswer::Done) if what.starts_with("consume") => None,
                    Ok(CommandAnswer::Done | CommandAnswer::Marked(_)) => {
                        Some(format!("done {what}"))
                    }
                    Ok(CommandAnswer::Deleted(status)) => Some(format!("deleted {}", status.ready)),
                    Ok(CommandAnswer::Purged { messages }) => Some(format!("purged {messages}")),
                    Ok(CommandAnswer::Status(status)) => Some(status_line(status)),
                    Ok(CommandAnswer::Bounds(bounds)) => {
                        let earliest = bounds.earliest.map(|m| self.world.message_name(m));
                        let earliest = earliest.unwrap_or("none".into());
                        Some(format!(
                            "bounds first={} next={} earliest={earliest}",
                            bounds.first, bounds.next
                        ))
                    }
                    Ok(CommandAnswer::Offset(Some(offset))) => Some(format!("offset {offset}")),
                    Ok(CommandAnswer::Measured {
                        messages,
                        body_bytes,
                        ..
                    }) => Some(format!("measured messages={messages} bytes={body_bytes}")),
                    Ok(CommandAnswer::Branches(list)) => Some(super::branches::render(&list)),
                    Ok(CommandAnswer::Occurred(sent)) => Some(format!("occurred {}", sent.key)),
                    Ok(CommandAnswer::Lease(answer)) => {
                        Some(self.render_lease(&what.clone(), answer))
                    }
                    Ok(
                        other @ (CommandAnswer::Cursors(_)
                        | CommandAnswer::Figures(_)
                        | CommandAnswer::Bookmark(_)
                        | CommandAnswer::Changes(_)
                        | CommandAnswer::HandOff(_)
                        | CommandAnswer::Series(_)
                        | CommandAnswer::StreamBounds(_)
                        | CommandAnswer::QueueBookmarks(_)
                        | CommandAnswer::Retained(_)),
                    ) => Some(format!("{other:?}")),
                    Ok(CommandAnswer::History(page)) => Some(self.render_history(&page)),
                    Ok(CommandAnswer::Replay(number)) => Some(format!("done {what}: {number}")),
                    Ok(CommandAnswer::Offset(None)) => Some("offset none".into()),
                    Ok(CommandAnswer::Message(message)) => {
                        Some(format!("message {}", self.world.message_name(message)))
                    }
                    Ok(CommandAnswer::Found(found) | CommandAnswer::FoundPartly(found)) => {
                        Some(self.render_found(what, &found))
                    }
                    Ok(CommandAnswer::Identities(page)) => {
                        Some(format!("identities {}", page.messages.len()))
                    }
                    Ok(CommandAnswer::Delayed(list)) => {
                        let row = |one: &DelayedMessage| {
                            let name = self.world.message_name(one.message);
                            format!(" {name}@{}ms", one.due.since(START))
                        };
                        let rows: String = list.messages.iter().map(row).collect();
                        Some(format!("delayed{rows}"))
                    }
                }
            }
        }
    }

    fn name_of(&self, consumer: ConsumerId) -> &str {
        &self.consumers[consumer.0 as usize - 1]
    }

    /// Records the position of the delivery, and renders it.
    fn render_delivery(&mut self, delivery: Delivery) -> String {
        let consumer = self.name_of(delivery.consumer).to_string();
        let name = self.world.message_name(delivery.message);
        let mut line = format!("{consumer} {name}");
        if delivery.redelivered {
            line.push_str(" redelivered");
        }
        if delivery.counts.releases > 0 {
            write!(line, " releases={}", delivery.counts.releases).expect("a string");
        }
        if delivery.counts.attempts > 0 {
            write!(line, " attempts={}", delivery.counts.attempts).expect("a string");
        }
        if delivery.in_message_group == InMessageGroup::First {
            line.push_str(" first");
        }
        let body = self.world.records.any(delivery.message).expect("readable");
        let record = Record::decode(body).expect("written by us");
        for death in &record.envelope.deaths {
            let reason = match death.reason {
                DeathReason::Rejected => "rejected",
                DeathReason::Expired => "expired",
                DeathReason::Overflow => "overflow",
                DeathReason::AttemptsExhausted => "attempts",
            };
            let after = death.time.since(START);
            write!(
                line,
                " died={}:{reason}:{}@{after}ms",
                death.queue, death.count
            )
            .expect("a string");
            // The earlier address, if the line does not already show it.
            if death.last_address != death.address || death.keys.len() > 1 {
                let (address, keys, last) = (&death.address, &death.keys, &death.last_address);
                write!(line, ":from={address}/{}:last={last}", keys.join(",")).expect("a string");
            }
            if let Some(cause) = &death.cause {
                write!(line, ":{cause}").expect("a string");
            }
        }
        if let Some(annotations) = record.envelope.annotations {
            write!(line, " annotations={}", annotations.escape_ascii()).expect("a string");
        }
        if let Some(mark) = record.envelope.replay {
            write!(line, " replay={}", mark.number).expect("a string");
        }
        if record.envelope.attempts > 0 {
            write!(line, " earlier={}", record.envelope.attempts).expect("a string");
        }
        let Delivery {
            session,
            queue,
            position,
            ..
        } = delivery;
        let held = HeldMessage {
            session,
            queue,
            position,
        };
        self.held.insert((consumer, name), held);
        line
    }
}

fn status_line(status: QueueStatus) -> String {
    let mut line = format!(
        "status ready={} unsettled={} consumers={}",
        status.ready, status.unsettled, status.consumers
    );
    for (name, count) in [
        ("delayed", status.delayed),
        ("undelivered", status.undelivered),
    ] {
        if count > 0 {
            line += &format!(" {name}={count}");
        }
    }
    line
}
