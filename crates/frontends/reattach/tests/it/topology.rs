//! A worker's end of the feed and of the lease. The simulation has both ends together.

use std::time::Duration;

use broker::id::{Durability, Index, QueueId, ShardId};
use broker::topology::{LoggedChange, QueueSpec, Topology, TopologyFact};
use reattach::frame::{CoreNews, FrameForm, ToCore, ToWorker};
use reattach::topology::{NodeTopology, TopologyNews, TopologyRequest, UrgentNews};
use reattach::{LAGGING, LinkNotice, WorkerLink};

use crate::samples::*;

const NOW: Duration = Duration::ZERO;

fn queue(number: u64) -> QueueId {
    QueueId::new(number, ShardId::LOG)
}

/// Each log entry declares the queue with its number.
fn changes(indexes: impl Iterator<Item = u64>) -> Vec<LoggedChange> {
    let declare = |index| {
        let spec = QueueSpec::new(&*format!("q{index}"), Durability::Durable);
        let id = queue(index);
        LoggedChange::new(Index(index), Some(&TopologyFact::QueueSet { id, spec }))
    };
    indexes.map(declare).collect()
}

struct Follower {
    node: NodeTopology,
    link: WorkerLink,
}

impl Follower {
    fn new() -> Follower {
        let node = empty_node();
        let mut link = WorkerLink::new(1, (T, 3 * T), |_| true, node.clone());
        link.begin_trunk(FrameForm::Bytes, Vec::new());
        let mut follower = Follower { node, link };
        let (registration, notes) = (REGISTRATION, Default::default());
        follower.tell(
            0,
            CoreNews::Open {
                registration,
                notes,
            },
        );
        follower.feed(0, 0);
        follower.requests(NOW);
        follower
    }

    fn tell(&mut self, changed: u64, news: CoreNews<'_>) {
        let changed = Index(changed);
        self.link
            .receive(ToWorker { changed, news }.encode().into(), NOW);
        while self.link.next_notice(NOW).is_some() {}
    }

    fn feed(&mut self, after: u64, through: u64) {
        let (changes, through) = (changes(after + 1..=through), Index(through));
        let news = TopologyNews::Changes { through, changes };
        self.tell(after, CoreNews::Topology(news));
    }

    fn grant(&mut self, changed: u64, warning: u64) {
        let lease = TopologyNews::Lease { until: T, warning };
        self.tell(changed, CoreNews::Topology(lease));
    }

    fn apply(&mut self, through: u64) {
        let changes = changes(self.node.applied.0 + 1..=through);
        for change in &changes {
            self.node.topology.apply_change(change).unwrap();
        }
        (self.node.applied, self.node.changed) = (Index(through), Index(through));
        self.link.follow_node(self.node.clone(), &changes);
        while self.link.next_notice(NOW).is_some() {}
    }

    fn requests(&mut self, now: Duration) -> Vec<TopologyRequest> {
        let frames = self.link.take_frames(now);
        let requests = frames
            .into_iter()
            .filter_map(|it| match ToCore::decode(&it.into_bytes()) {
                Ok(ToCore::Topology(request)) => Some(request),
                _ => None,
            });
        requests.collect()
    }

    /// The numbers of the queues that the front end learns of.
    fn news(&mut self) -> Vec<u64> {
        let facts = self.link.take_topology_news().unwrap_or_default();
        let numbers = facts.iter().map(|fact| match &**fact {
            TopologyFact::QueueSet { spec, .. } => spec.name[1..].parse().unwrap(),
            other => panic!("{other:?}"),
        });
        numbers.collect()
    }

    fn topology(&self) -> &Topology {
        self.link.topology()
    }

    fn shares(&self, number: u64) -> bool {
        let both = [self.topology(), &self.node.topology];
        let [own, shared] = both.map(|it| it.queue_by_id(queue(number)).unwrap());
        std::sync::Arc::ptr_eq(own, shared)
    }
}

#[test]
fn the_front_end_gets_each_fact_once_from_the_node_or_the_leader() {
    let (mut it, mut versions) = (Follower::new(), Vec::new());
    type Step = (fn(&mut Follower), &'static [u64]);
    let steps: [Step; 6] = [
        (|it| it.feed(0, 3), &[1, 2, 3]),
        (|it| it.apply(2), &[]),
        (|it| it.apply(5), &[4, 5]),
        (|it| it.feed(3, 6), &[6]),
        (|it| it.feed(7, 8), &[]),
        (|it| it.apply(7), &[7, 8]),
    ];
    for (step, expected) in steps {
        step(&mut it);
        assert_eq!(it.news(), expected);
        versions.push((it.topology().version(), it.topology().queue_count()));
    }
    // Caches rely on the version.
    assert!(versions.is_sorted_by(|a, b| a.0 < b.0 || a == b));
    assert!(it.shares(1) && it.shares(7));
    assert_eq!(it.topology().access_version(), 0);
}

#[test]
fn a_copy_shares_the_memory_of_a_node_that_stays_behind() {
    let mut it = Follower::new();
    for through in 1..=300 {
        it.feed(through - 1, through);
        it.apply(through - 1);
    }
    assert!(it.shares(1) && it.shares(250));
    // It no longer has all changes that the node lacks.
    it.feed(300, 20_000);
    it.apply(1_000);
    assert_eq!(it.topology().queue_count(), 20_000);
    it.apply(20_000);
    assert!(it.shares(20_000));
    assert_eq!(it.news(), Vec::from_iter(1..=20_000));
}

#[test]
fn a_warning_overtakes_a_lease_and_voids_it() {
    let mut it = Follower::new();
    it.grant(0, 0);
    assert!(it.link.has_lease(T / 2) && !it.link.has_lease(T));
    it.grant(1, 0);
    it.tell(0, CoreNews::Urgent(UrgentNews::Warning(1)));
    let (warning, asked_at) = (1, None);
    let answer = TopologyRequest::Renew { warning, asked_at };
    assert_eq!(it.requests(NOW), [answer]);
    it.apply(1);
    assert!(!it.link.has_lease(NOW));
    it.grant(1, 1);
    assert!(it.link.has_lease(NOW));
    it.link.lose_trunk(NOW);
    assert!(!it.link.has_lease(NOW));
}

#[test]
fn a_worker_with_sessions_ends_if_nobody_has_the_missing_changes() {
    let mut it = Follower::new();
    it.feed(5, 5);
    assert_eq!(it.link.deadline(), Some(T / 8));
    let missing = TopologyRequest::Missing {
        through: Index(0),
        takes_slices: false,
    };
    assert_eq!(it.requests(T / 8), [missing]);
    let end = it.link.deadline().unwrap();
    let notice = it.link.next_notice(end);
    assert!(matches!(notice, Some(LinkNotice::Ended(LAGGING))));
}
