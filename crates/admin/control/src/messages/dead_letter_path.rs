//! Follows messages that their queue removes by itself: because they expire, or because it is full.
//!
//! Such a message does not return to a queue in which it was dead-lettered before, unless a consumer
//! has rejected it since. So dead-letter cycles end.
//!
//! Caveat: it follows a message only as long as each queue sends it to one other queue.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use broker::id::{NamespaceId, QueueId};
use broker::record::Record;
use broker::topology::{AddressVisit, DeadLetter, Queue, QueueOptions, Topology};

pub(super) struct DeadLetterPath<'a> {
    pub topology: &'a Topology,
    pub record: &'a Record<'a>,
}

/// Where a dead letter would be stored.
struct DeadLetterTargets<'a> {
    /// With those to which it does not return.
    queues: BTreeSet<QueueId>,
    has_topic: bool,
    /// The key that it has there.
    key: &'a str,
}

/// Why no dead letter of a queue can reach another one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum DeadEnd {
    /// This exchange or queue does not exist.
    Missing(String),
    /// This exchange, named with the key of the dead letters, has no binding for them.
    Unbound(String),
}

impl DeadEnd {
    fn of(topology: &Topology, namespace: NamespaceId, to: &DeadLetter) -> Option<DeadEnd> {
        let Some(address) = topology.scope(namespace).address(&to.address) else {
            return Some(DeadEnd::Missing(format!("exchange {}", to.address)));
        };
        let key = to.key.as_deref();
        if to.create_queue || topology.can_route(address, key) {
            return None;
        }
        Some(match key {
            Some(key) if address.is_default() => DeadEnd::Missing(format!("queue {key}")),
            Some(key) => DeadEnd::Unbound(format!("exchange {} with key {key:?}", to.address)),
            None => DeadEnd::Unbound(format!("exchange {}", to.address)),
        })
    }

    pub fn target(&self) -> &str {
        let (DeadEnd::Missing(target) | DeadEnd::Unbound(target)) = self;
        target
    }
}

impl fmt::Display for DeadEnd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DeadEnd::Missing(target) => write!(f, "{target}, which does not exist"),
            DeadEnd::Unbound(target) => {
                write!(f, "{target}, from where no binding leads to a queue")
            }
        }
    }
}

/// The dead ends of the dead-letter targets that were asked for. Many queues have the same target.
pub(crate) struct DeadEnds<'t> {
    topology: &'t Topology,
    known: BTreeMap<DeadLetterKey, Option<DeadEnd>>,
}

/// The namespace, the address and the key of dead letters.
type DeadLetterKey = (NamespaceId, Arc<str>, Option<Arc<str>>);

impl<'t> DeadEnds<'t> {
    pub fn new(topology: &'t Topology) -> DeadEnds<'t> {
        let known = BTreeMap::new();
        DeadEnds { topology, known }
    }

    /// `None` if a queue with these options has no dead letters, or if they can reach another queue.
    pub fn of(&mut self, namespace: NamespaceId, options: &QueueOptions) -> Option<&DeadEnd> {
        let to = options.dead_letter.as_ref()?;
        let key = (namespace, Arc::clone(&to.address), to.key.clone());
        let find = || DeadEnd::of(self.topology, namespace, to);
        self.known.entry(key).or_insert_with(find).as_ref()
    }
}

impl<'a> DeadLetterPath<'a> {
    /// What happens to the message if the queue removes it, as the end of a sentence.
    pub fn fate(&self, queue: &'a Queue) -> String {
        let options = queue.spec.effective_options();
        let Some(to) = &options.dead_letter else {
            return "dropped".to_owned();
        };
        let end = match options.keeps_dead_letters() {
            true => "kept",
            false => "dropped",
        };
        if let Some(DeadEnd::Missing(missing)) =
            DeadEnd::of(self.topology, queue.spec.namespace, to)
        {
            return format!("{end}, because there is no {missing}");
        }
        let exchange = &to.address;
        let Some(targets) = self.targets(queue, self.record.envelope.key) else {
            return format!("sent to exchange {exchange}");
        };
        let returns = targets.queues.contains(&queue.id);
        let others = targets.queues.len() - usize::from(returns);
        match (others, targets.has_topic, exchange.is_empty()) {
            (0, false, _) if returns => {
                format!("{end}, because its dead letters would return to this queue")
            }
            (0, false, true) if to.create_queue => format!("sent to queue {}", targets.key),
            (0, false, true) => format!("{end}, because there is no queue {}", targets.key),
            (0, false, false) => {
                format!("{end}, because exchange {exchange} has no queue for dead letters like it")
            }
            (_, _, true) => format!("sent to queue {}", targets.key),
            (_, _, false) => format!("sent to exchange {exchange}"),
        }
    }

    /// The other queues in which the message expires, one after the other, until it is dropped
    /// because it would return to one of them. Empty if it does not end so.
    pub fn cycle(&self, first: &'a Queue) -> Vec<&'a str> {
        let mut path = vec![first];
        let mut key = self.record.envelope.key;
        while let Some(queue) = path.last().copied()
            && queue.spec.effective_options().message_ttl_ms.is_some()
            && let Some(targets) = self.targets(queue, key)
            && !targets.has_topic
        {
            let is_new = |id: &&QueueId| path.iter().all(|queue| queue.id != **id);
            let others: Vec<&QueueId> = targets.queues.iter().filter(is_new).collect();
            match others[..] {
                [] if targets.queues.is_empty() => break,
                [] => return path[1..].iter().map(|queue| &*queue.spec.name).collect(),
                [next] => {
                    let Some(next) = self.topology.queue_by_id(*next) else {
                        break;
                    };
                    path.push(next);
                    key = targets.key;
                }
                _ => break,
            }
        }
        Vec::new()
    }

    /// `None` if the queue has no dead-letter exchange, or if that does not exist.
    fn targets(&self, queue: &'a Queue, key: &'a str) -> Option<DeadLetterTargets<'a>> {
        let to = queue.spec.effective_options().dead_letter.as_ref()?;
        let scope = self.topology.scope(queue.spec.namespace);
        let address = scope.address(&to.address)?;
        let key = to.key.as_deref().unwrap_or(key);
        let mut visits = Vec::new();
        formats::view::with_properties(self.record, &mut |properties| {
            visits = self.topology.explain(address, &[key], properties);
        });
        let mut topics = visits.iter().map(|visit| &visit.address.spec.partitions);
        Some(DeadLetterTargets {
            queues: visits.iter().flat_map(AddressVisit::queues).collect(),
            has_topic: topics.any(Option::is_some),
            key,
        })
    }
}

#[cfg(test)]
mod tests {
    use broker::id::{Durability, Millis};
    use broker::record::Envelope;
    use broker::topology::{AddressSpec, QueueSpec, Router, TopologyChange, TopologyLimits};
    use formats::language::StoredLanguage;

    use super::*;

    /// Queues with the time after which their messages expire (0: never), and the exchange and the key
    /// of their dead letters, separated by a colon.
    fn topology(queues: &[(&str, u64, &str)]) -> Topology {
        let default = AddressSpec::new("", Router::Direct, Durability::Durable);
        let mut topology = Topology::new(&[default], |_| None, TopologyLimits::default());
        for (name, ttl_ms, to) in queues {
            let dead_letter = to.split_once(':').map(|(address, key)| DeadLetter {
                address: address.into(),
                key: Some(key).filter(|key| !key.is_empty()).map(Into::into),
                persistent_only: false,
                create_queue: false,
            });
            let options = QueueOptions {
                message_ttl_ms: Some(*ttl_ms).filter(|ttl_ms| *ttl_ms > 0),
                dead_letter,
                ..QueueOptions::default()
            };
            let change = TopologyChange::DeclareQueue(QueueSpec {
                options,
                ..QueueSpec::new(*name, Durability::Durable)
            });
            let plan = topology.scope(NamespaceId::DEFAULT).plan(&change).unwrap();
            plan.facts.iter().for_each(|fact| topology.apply(fact));
        }
        topology
    }

    #[test]
    fn dead_letters_need_a_target_that_is_not_their_own_queue() {
        let topology = topology(&[
            ("none", 0, ""),
            ("lost", 0, "dlx:"),
            ("nowhere", 0, ":gone"),
            ("self", 5, ":"),
            ("first", 5, ":second"),
            ("second", 5, ":third"),
            ("third", 5, ":first"),
            ("retry", 5, ":work"),
            ("work", 0, ":retry"),
        ]);
        for (name, fate, cycle) in [
            ("none", "dropped", &[][..]),
            ("lost", "dropped, because there is no exchange dlx", &[]),
            ("nowhere", "dropped, because there is no queue gone", &[]),
            (
                "self",
                "dropped, because its dead letters would return to this queue",
                &[],
            ),
            ("first", "sent to queue second", &["second", "third"]),
            // A consumer may reject the message in between.
            ("retry", "sent to queue work", &[]),
            ("work", "sent to queue retry", &[]),
        ] {
            let record = Record {
                envelope: Envelope::new(StoredLanguage::Note.id(), "", name, Millis(0)),
                native: b"",
            };
            let path = DeadLetterPath {
                topology: &topology,
                record: &record,
            };
            let queue = topology.scope(NamespaceId::DEFAULT).queue(name).unwrap();
            assert_eq!(path.fate(queue), fate, "{name}");
            assert_eq!(path.cycle(queue), cycle, "{name}");
        }
    }
}
