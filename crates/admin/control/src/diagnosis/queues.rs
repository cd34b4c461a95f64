//! What is wrong with queues.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use api::answer::{Finding, FindingCode};
use broker::counters::{LoopingMessage, QueueReport, RedeliveryLoop};
use broker::event::QueueStatus;
use broker::id::{Durability, Millis, NamespaceId, QueueId};
use broker::topology::{Overflow, Queue, QueueType, Topology};
use declarations::mqtt_sessions::session_client_id;
use server::mailbox::ControlHandle;

use super::pauses::SettlementPauses;
use super::{FINDINGS_MAX, Harm, RankedFinding, contents};
use crate::error::ControlError;
use crate::messages::dead_letter_path::{DeadEnd, DeadEnds};
use crate::messages::dead_letters::{FirstMessage, first_messages};
use crate::messages::unselected::unmatched_selectors;
use crate::queries::{self, SLICE_MAX};

/// Fewer waiting messages are normal if there are consumers.
const BACKLOG_MIN: u64 = 1000;
/// Consumers seldom need longer for a message. RabbitMQ takes it away from them after twice this time.
const HELD_MS_MIN: u64 = 15 * 60_000;
/// The selectors in a finding, and the characters of each.
const SELECTORS_SHOWN: usize = 3;
const SELECTOR_CHARS_MAX: usize = 200;

/// A queue of which an operator should know.
struct NotableQueue<'t> {
    queue: &'t Queue,
    messages: u64,
    trouble: Trouble,
}

enum Trouble {
    /// It drops or refuses messages at its limit, since this time.
    Full(Millis),
    /// Its dead letters reach no queue and are lost, since this time.
    LostDeadLetters(Millis),
    /// It keeps these dead letters, because their targets do not accept them.
    Undelivered,
    /// A consumer neither acknowledges nor rejects these messages.
    Held(Millis),
    /// Messages wait behind those that the consumers hold, and do not settle since this time.
    Hang {
        since: Millis,
        held: u64,
        consumers: u32,
    },
    /// Consumers could take more, but messages wait for the keys of those that they hold since this time.
    KeysHeld(Millis),
    /// Many messages wait although there are so many consumers.
    Slow(u32),
    /// Many messages wait, because a policy allows only this many deliveries per second.
    RateReached(u64),
    /// Messages wait, and there is no consumer.
    NoConsumer,
    /// Messages wait, because none of these selectors of the consumers matches them.
    Unselected(Vec<String>),
    /// A message returns to it again and again.
    Loop(RedeliveryLoop),
}

/// Returns the findings, and the number of those that were left out.
pub(super) fn find(
    handle: &ControlHandle,
    topology: &Topology,
    all: &[&Queue],
    pauses: &SettlementPauses,
) -> Result<(Vec<RankedFinding>, usize), ControlError> {
    let now = handle.ask(queries::now)?;
    let (mut notable, mut passed_over) = (Vec::new(), Vec::new());
    let queues: Vec<&Queue> = all
        .iter()
        .copied()
        .filter(|queue| queue.spec.queue_type != QueueType::Stream)
        .collect();
    for slice in queues.chunks(SLICE_MAX) {
        let ids = slice.iter().map(|queue| queue.id).collect();
        let reports = queries::queue_reports(handle, ids)?;
        for (queue, report) in slice.iter().copied().zip(&reports) {
            let Some(report) = report else {
                continue;
            };
            let has_ready = report.status.ready > 0;
            let is_passed_over = has_ready && report.has_waiting_consumer && !queue.spec.is_paused;
            if is_passed_over {
                passed_over.push((queue, report.status));
            }
            let hang_since = has_ready.then(|| pauses.hang_since(queue.id, report, now));
            let mut troubles = judge(report, now, hang_since.flatten());
            if troubles.is_empty() {
                continue;
            }
            let rate = queue.spec.effective_options().delivery_rate;
            troubles.retain_mut(|(_, trouble)| {
                if let (Trouble::Slow(_), Some(rate)) = (&*trouble, rate.filter(|_| is_passed_over))
                {
                    *trouble = Trouble::RateReached(rate);
                }
                !(queue.spec.is_paused && matches!(trouble, Trouble::Slow(_) | Trouble::NoConsumer))
            });
            if session_client_id(&queue.spec).is_some() {
                // A persistent session exists to keep messages while its device sleeps.
                troubles.retain(|(_, trouble)| !matches!(trouble, Trouble::NoConsumer));
            }
            notable.extend(
                troubles
                    .into_iter()
                    .map(|(messages, trouble)| NotableQueue {
                        queue,
                        messages,
                        trouble,
                    }),
            );
        }
    }
    add_unselected(handle, passed_over, &mut notable)?;
    notable.sort_by_key(|one| (one.trouble.harm(one.queue), Reverse(one.messages)));
    let others = notable.len().saturating_sub(FINDINGS_MAX);
    notable.truncate(FINDINGS_MAX);
    let ids: Vec<QueueId> = notable.iter().map(|one| one.queue.id).collect();
    let first = first_messages(handle, &ids)?;
    let ages = crate::ages::of_queues(handle, &ids)?;
    let mut findings = Vec::new();
    for (one, age) in notable.into_iter().zip(ages) {
        let looping = match one.trouble {
            Trouble::Loop(it) => Some(it.message),
            _ => None,
        };
        let first = first.get(&one.queue.id);
        // Dead letters that wait for their targets are not ready.
        let oldest_ms = match one.trouble {
            Trouble::Undelivered => first.map(|it| it.received_ms),
            _ => age.map(|it| it.message.received.0),
        };
        let mut found = finding(topology, first, oldest_ms, one);
        if let Some(LoopingMessage::Requeued(position, message)) = looping {
            contents::name_message(handle, (position, message), &mut found.row)?;
        }
        findings.push(found);
    }
    Ok((findings, others))
}

/// Examines the longest of the queues in which messages wait although a consumer could take one.
fn add_unselected<'t>(
    handle: &ControlHandle,
    mut passed_over: Vec<(&'t Queue, QueueStatus)>,
    notable: &mut Vec<NotableQueue<'t>>,
) -> Result<(), ControlError> {
    passed_over.sort_by_key(|(_, status)| Reverse(status.ready));
    for (queue, status) in passed_over.into_iter().take(FINDINGS_MAX) {
        if let Some(selectors) = unmatched_selectors(handle, queue.id, status.consumers)? {
            notable
                .retain(|one| one.queue.id != queue.id || !matches!(one.trouble, Trouble::Slow(_)));
            notable.push(NotableQueue {
                queue,
                messages: status.ready,
                trouble: Trouble::Unselected(selectors),
            });
        }
    }
    Ok(())
}

/// The first selectors, and `…` for what is left out.
fn shown_selectors(all: &[String]) -> Vec<String> {
    let more = (all.len() > SELECTORS_SHOWN).then(|| "…".to_owned());
    all.iter()
        .take(SELECTORS_SHOWN)
        .map(|text| cut(text, SELECTOR_CHARS_MAX))
        .chain(more)
        .collect()
}

/// The first characters of a text, and `…` if it has more.
pub(super) fn cut(text: &str, chars_max: usize) -> String {
    match text.char_indices().nth(chars_max) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Sorted by virtual host and name.
pub(super) fn all(topology: &Topology) -> Vec<&Queue> {
    let namespaces = topology.namespaces();
    let queues = namespaces.flat_map(move |namespace| topology.scope(namespace.id).queues());
    queues.map(|queue| &**queue).collect()
}

impl Trouble {
    fn harm(&self, queue: &Queue) -> Harm {
        let options = queue.spec.effective_options();
        match self {
            Trouble::Full(_) => match options.overflow.unwrap_or_default() {
                Overflow::DropHead if options.dead_letter.is_some() => Harm::MessagesWait,
                Overflow::DropHead => Harm::MessagesLost,
                Overflow::Refuse | Overflow::RefuseAndDeadLetter => Harm::ClientsRefused,
            },
            Trouble::LostDeadLetters(_) => Harm::MessagesLost,
            Trouble::Undelivered
            | Trouble::Held(_)
            | Trouble::Hang { .. }
            | Trouble::KeysHeld(_)
            | Trouble::Slow(_)
            | Trouble::RateReached(_)
            | Trouble::Unselected(_)
            | Trouble::Loop(_)
            | Trouble::NoConsumer => Harm::MessagesWait,
        }
    }
}

/// The troubles of a queue, each with the number of its messages. `hang_since` tells since when its
/// consumers hang.
fn judge(report: &QueueReport, now: Millis, hang_since: Option<Millis>) -> Vec<(u64, Trouble)> {
    let ready = report.status.ready;
    let mut troubles = Vec::new();
    if let Some(overflow) = report.overflow
        && !overflow.has_ended(now)
    {
        troubles.push((ready, Trouble::Full(overflow.since)));
    }
    if let Some(loss) = report.dead_letter_loss
        && !loss.has_ended(now)
    {
        let lost = report.counters.dead_letters_lost;
        troubles.push((lost, Trouble::LostDeadLetters(loss.since)));
    }
    if report.status.undelivered > 0 {
        troubles.push((report.status.undelivered, Trouble::Undelivered));
    }
    if let Some(looping) = report.redelivery_loop.filter(|it| !it.has_ended(now)) {
        troubles.push((report.status.messages(), Trouble::Loop(looping)));
    }
    let waiting = match report.status.consumers {
        _ if ready == 0 => None,
        0 => Some(Trouble::NoConsumer),
        _ => backlog(report, hang_since),
    };
    let is_told = matches!(&waiting, Some(Trouble::Hang { .. } | Trouble::KeysHeld(_)));
    if let Some(held) = report.held
        && !is_told
        && now.since(held.since) >= HELD_MS_MIN
    {
        troubles.push((held.messages, Trouble::Held(held.since)));
    }
    troubles.extend(waiting.map(|waiting| (ready, waiting)));
    troubles
}

/// What is wrong if consumers do not keep up.
fn backlog(report: &QueueReport, hang_since: Option<Millis>) -> Option<Trouble> {
    let QueueStatus {
        ready,
        unsettled: held,
        consumers,
        ..
    } = report.status;
    match hang_since {
        // A consumer that can take another message has not got it yet.
        Some(since) if held > 0 && !report.has_waiting_consumer => Some(Trouble::Hang {
            since,
            held,
            consumers,
        }),
        Some(since) if held > 0 && report.waits_for_keys => Some(Trouble::KeysHeld(since)),
        _ => (ready >= BACKLOG_MIN).then_some(Trouble::Slow(consumers)),
    }
}

/// The first message shows whether the queue has dead letters.
fn finding(
    topology: &Topology,
    first: Option<&FirstMessage>,
    oldest_ms: Option<u64>,
    notable: NotableQueue<'_>,
) -> RankedFinding {
    let NotableQueue {
        queue,
        messages,
        trouble,
    } = notable;
    let harm = trouble.harm(queue);
    let waiting = counted(messages, "waiting message");
    let (mut selectors, mut times) = (None, None);
    let (code, text, since) = match trouble {
        Trouble::Full(since) => {
            let options = queue.spec.effective_options();
            let (code, text) = match options.overflow.unwrap_or_default() {
                Overflow::DropHead => (FindingCode::FullDrops, "removes its oldest messages"),
                Overflow::Refuse | Overflow::RefuseAndDeadLetter => {
                    (FindingCode::FullRefuses, "refuses new messages")
                }
            };
            (code, format!("is full and {text}"), Some(since))
        }
        Trouble::LostDeadLetters(since) => {
            let lost = counted(messages, "dead letter");
            let text = format!("has lost {lost} that reached no other queue");
            (FindingCode::DeadLettersLost, text, Some(since))
        }
        Trouble::Undelivered => {
            let kept = counted(messages, "dead letter");
            let text = format!("keeps {kept}: the target is full or missing");
            (FindingCode::DeadLettersWait, text, None)
        }
        Trouble::Held(since) => {
            let held = counted(messages, "message");
            let text = format!("has {held} that a consumer holds and does not acknowledge");
            (FindingCode::NeverAcknowledged, text, Some(since))
        }
        Trouble::Hang {
            since,
            held,
            consumers,
        } => {
            let text = match consumers {
                1 => format!("its consumer holds {held} others and acknowledges nothing"),
                _ => {
                    format!("its {consumers} consumers hold {held} others and acknowledge nothing")
                }
            };
            let text = format!("has {waiting}: {text}");
            (FindingCode::NothingAcknowledged, text, Some(since))
        }
        Trouble::KeysHeld(since) => {
            let text = format!(
                "has {waiting}: under message-group-by, its consumers must acknowledge a message to get the next one \
                 of its key, and they acknowledge nothing, perhaps until a batch is full"
            );
            (FindingCode::NothingAcknowledged, text, Some(since))
        }
        Trouble::Slow(consumers) => {
            let text = match consumers {
                1 => "its consumer is too slow".to_owned(),
                _ => format!("its {consumers} consumers are too slow"),
            };
            (
                FindingCode::SlowConsumers,
                format!("has {waiting}: {text}"),
                None,
            )
        }
        Trouble::RateReached(rate) => {
            let text = format!("has {waiting}: its max-delivery-rate is {rate} a second");
            (FindingCode::DeliveryRateReached, text, None)
        }
        Trouble::Unselected(all) => {
            let shown = selectors.insert(shown_selectors(&all)).join("; ");
            let text = format!(
                "has {waiting}, and its consumers take only those that match a selector: {shown}"
            );
            (FindingCode::NoSelectorMatches, text, None)
        }
        Trouble::Loop(looping) => {
            let times = times.insert(looping.times);
            let (code, text) = match looping.message {
                LoopingMessage::Requeued(..) => (
                    FindingCode::RedeliveryLoop,
                    format!("has redelivered one message {times} times"),
                ),
                LoopingMessage::DeadLettered => (
                    FindingCode::DeadLetterLoop,
                    format!(
                        "has dead-lettered one message {times} times, which always returns to it"
                    ),
                ),
            };
            (code, text, Some(looping.since))
        }
        Trouble::NoConsumer if first.is_some_and(|first| first.is_dead_letter_in(queue)) => {
            let text = format!("has {}", counted(messages, "dead letter"));
            (FindingCode::DeadLetters, text, None)
        }
        Trouble::NoConsumer => (
            FindingCode::NoConsumer,
            format!("has {waiting} and no consumer"),
            None,
        ),
    };
    let row = Finding {
        vhost: Some(topology.namespace_name(queue.spec.namespace).to_owned()),
        queue: Some(queue.spec.name.to_string()),
        messages: Some(messages),
        since_ms: Some(since.map(|since| since.0)),
        oldest_ms: Some(oldest_ms.filter(|_| since.is_none())),
        selectors,
        times,
        ..Finding::new(code, format!("queue {} {text}", queue.spec.name))
    };
    RankedFinding { harm, row }
}

pub(super) fn counted(number: u64, noun: &str) -> String {
    match number {
        1 => format!("1 {noun}"),
        _ => format!("{number} {noun}s"),
    }
}

/// A finding for each target of dead letters that does not exist, or that leads to no queue.
pub(super) fn dead_ends(topology: &Topology, all: &[&Queue]) -> Vec<RankedFinding> {
    let mut ends = DeadEnds::new(topology);
    let mut missing: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for queue in all {
        let spec = &queue.spec;
        if let Some(end) = ends.of(spec.namespace, spec.effective_options()) {
            let queues = missing.entry((spec.namespace, end.clone())).or_default();
            queues.push(&spec.name);
        }
    }
    let finding = |((namespace, end), queues): ((NamespaceId, DeadEnd), Vec<&str>)| {
        let senders = senders(&queues);
        let code = match end {
            DeadEnd::Missing(_) => FindingCode::NoDeadLetterTarget,
            DeadEnd::Unbound(_) => FindingCode::NoDeadLetterBinding,
        };
        let row = Finding {
            vhost: Some(topology.namespace_name(namespace).to_owned()),
            queue: Some(queues[0].to_owned()),
            queues: Some(queues.len()),
            target: Some(end.target().to_owned()),
            ..Finding::new(code, format!("{senders} to {end}"))
        };
        RankedFinding {
            harm: Harm::MessagesLost,
            row,
        }
    };
    missing
        .into_iter()
        .take(FINDINGS_MAX)
        .map(finding)
        .collect()
}

/// A finding for each target of at-least-once dead letters that leads only to non-durable queues.
pub(super) fn volatile_targets(topology: &Topology, all: &[&Queue]) -> Vec<RankedFinding> {
    let mut targets: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for queue in all {
        let (spec, options) = (&queue.spec, queue.spec.effective_options());
        if let Some(to) = &options.dead_letter
            && options.keeps_dead_letters()
        {
            let target = (spec.namespace, &*to.address, to.key.as_deref());
            targets.entry(target).or_default().push(&spec.name);
        }
    }
    let findings = targets
        .into_iter()
        .filter_map(|((namespace, address, key), queues)| {
            let volatile = volatile_end(topology, namespace, address, key)?;
            let target = format!("queue {}", volatile.spec.name);
            let text = format!(
                "{} at least once to {target}, which is not durable: a restart loses them",
                senders(&queues)
            );
            let row = Finding {
                vhost: Some(topology.namespace_name(namespace).to_owned()),
                queue: Some(queues[0].to_owned()),
                queues: Some(queues.len()),
                target: Some(target),
                ..Finding::new(FindingCode::DeadLettersNotDurable, text)
            };
            let harm = Harm::Later;
            Some(RankedFinding { harm, row })
        });
    findings.take(FINDINGS_MAX).collect()
}

/// One of the queues that an address leads to, if none of them is durable.
fn volatile_end<'t>(
    topology: &'t Topology,
    namespace: NamespaceId,
    address: &str,
    key: Option<&str>,
) -> Option<&'t Queue> {
    let address = topology.scope(namespace).address(address)?;
    let mut last = None;
    let is_safe = topology.can_route_to(address, key, &mut |id| {
        last = topology.queue_by_id(id).map(|queue| &**queue);
        last.is_some_and(|queue| queue.spec.durability == Durability::Durable)
    });
    last.filter(|_| !is_safe)
}

/// The beginning of a sentence about the dead letters of at least one queue.
fn senders(queues: &[&str]) -> String {
    match queues {
        [queue] => format!("queue {queue} sends its dead letters"),
        _ => format!(
            "{} queues, such as {}, send their dead letters",
            queues.len(),
            queues[0]
        ),
    }
}

#[cfg(test)]
mod tests {
    use broker::counters::HeldDeliveries;

    use super::*;

    /// A queue with one consumer that holds two messages.
    fn report(ready: u64, held_since: Millis) -> QueueReport {
        QueueReport {
            status: QueueStatus {
                ready,
                unsettled: 2,
                consumers: 1,
                ..QueueStatus::default()
            },
            held: Some(HeldDeliveries {
                messages: 2,
                since: held_since,
            }),
            ..QueueReport::default()
        }
    }

    #[test]
    fn a_consumer_that_holds_messages_for_long_is_found() {
        let since = Millis(1_000_000);
        let report = report(0, since);
        assert!(judge(&report, since.plus(HELD_MS_MIN - 1), None).is_empty());
        let troubles = judge(&report, since.plus(HELD_MS_MIN), None);
        assert!(
            matches!(troubles[..], [(2, Trouble::Held(found))] if found == since),
            "it has {} troubles",
            troubles.len()
        );
    }

    #[test]
    fn consumers_that_hang_are_found_early_if_messages_wait() {
        let since = Millis(1_000_000);
        let now = since.plus(100_000);
        let hang = |report: &QueueReport| match &judge(report, now, Some(since))[..] {
            [(ready, Trouble::Hang { since, .. })] => Some((*ready, *since)),
            _ => None,
        };
        let waiting = report(3, since);
        assert_eq!(hang(&waiting), Some((3, since)));
        assert_eq!(hang(&report(0, since)), None, "no message waits");
        let idle = QueueReport {
            has_waiting_consumer: true,
            ..waiting
        };
        assert_eq!(hang(&idle), None, "the messages have just arrived");
        let keyed = QueueReport {
            waits_for_keys: true,
            ..idle
        };
        let troubles = judge(&keyed, now, Some(since));
        assert!(matches!(troubles[..], [(3, Trouble::KeysHeld(found))] if found == since));
        assert!(judge(&keyed, now, None).is_empty(), "they acknowledge");
    }
}
