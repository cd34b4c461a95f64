//! Declares the objects of a scenario, at first and after they were lost.

use broker::command_batch::{AckMode, Command, ConsumerOptions, Credit, Exclusivity, StreamStart};
use broker::id::{ConsumerId, NamespaceId, QueueId, SessionId};
use broker::topology::{NamespaceSpec, TopologyChange};

use super::failure::{SimResult, ensure};
use super::judge::PRIORITY_MAX;
use super::node::InjectedBug;
use super::queues::{QUEUES, SimQueue, deduplication};
use super::scenario::{SimRequest, SimScenario};

/// In a cluster it keeps the volatile queue in use. Its session never ends.
pub(super) const KEEPING_CONSUMER: ConsumerId = ConsumerId(0);
const KEEPING_SESSION: SessionId = SessionId(0);

impl SimScenario {
    /// Declares the missing queues.
    pub fn declare_queues(&mut self) -> SimResult {
        if self.ids.id(SimQueue::Strict).is_none() {
            let spec = NamespaceSpec::new("other");
            let answer = self.request(|token| {
                Command::change(
                    token,
                    NamespaceId::DEFAULT,
                    TopologyChange::SetNamespace(spec),
                )
            })?;
            ensure(answer.is_ok(), || format!("other namespace: {answer:?}"))?;
        }
        for queue in QUEUES {
            let namespace = queue.namespace();
            let topology = self.node.engine().topology();
            let there = topology
                .scope(namespace)
                .queue(queue.name())
                .map(|queue| queue.id);
            let id = match there {
                Some(id) => id,
                None => {
                    let mut spec = queue.spec();
                    // A cluster logs other queues, however they are declared.
                    spec.auto_delete = self.node.is_cluster() && !SimScenario::is_durable(queue);
                    let is_prioritized = self.queues.prioritized.contains(&queue);
                    spec.options.priority_max = is_prioritized.then_some(PRIORITY_MAX);
                    let is_unique = self.deduplicates
                        && queue == SimQueue::Plain
                        && self.node.bug != InjectedBug::StoredDuplicates;
                    spec.options.deduplication = is_unique.then(deduplication);
                    let change = TopologyChange::DeclareQueue(spec);
                    let answer = self.request(|token| Command::change(token, namespace, change))?;
                    ensure(answer.is_ok(), || format!("{queue:?}: {answer:?}"))?;
                    let topology = self.node.engine().topology();
                    topology
                        .scope(namespace)
                        .queue(queue.name())
                        .expect("just declared")
                        .id
                }
            };
            self.ids.set(queue, Some(id));
            if there.is_none() && self.node.is_cluster() && !SimScenario::is_durable(queue) {
                self.keep_in_use(id);
            }
        }
        self.declare_later()?;
        self.declare_stream()?;
        self.declare_partitions()
    }

    /// Gives an auto-delete queue a consumer that never takes a message.
    fn keep_in_use(&mut self, queue: QueueId) {
        let token = self.node.token();
        let options = ConsumerOptions {
            ack_mode: AckMode::Manual,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: None,
            credit: Credit::None,
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let attach = Command::Attach {
            token,
            consumer: KEEPING_CONSUMER,
            queue,
            options,
        };
        self.pending.insert(token, SimRequest::Attach);
        self.node.batch().push(KEEPING_SESSION, attach);
    }
}
