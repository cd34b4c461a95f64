//! Routing through many filters: the index changes neither the destinations nor their order.

use std::collections::BTreeMap;

use super::*;
use crate::filter::samples::{SampleMessage, random_filter};
use crate::filter::{HeaderMatch, HeaderRule};
use crate::id::ConsumerId;

fn bind_filter(source: &str, target: BindingTargetName, filter: Predicate) -> TopologyChange {
    TopologyChange::Bind {
        source: source.into(),
        target,
        key: "k".into(),
        filter: Some(Arc::new(filter)),
        arguments: [].into(),
    }
}

/// The message [`numbered`] matches it.
fn headers(rule: HeaderRule, number: i64) -> Predicate {
    let shared = i64::from(rule == HeaderRule::Any);
    let criteria = [("a", shared), ("b", number)].map(|(name, value)| HeaderMatch {
        name: name.into(),
        value: Some(Literal::Long(value)),
    });
    let criteria = criteria.into();
    Predicate::Headers { rule, criteria }
}

fn numbered(number: i64) -> SampleMessage {
    SampleMessage([Some(Value::Int(0)), Some(Value::Int(number)), None])
}

fn route(topology: &Topology, source: &str, message: &SampleMessage) -> Route {
    let (scope, mut route) = (topology.scope(NamespaceId::DEFAULT), Route::default());
    topology.route(scope.address(source).unwrap(), &["k"], message, &mut route);
    route
}

fn declare_queues(topology: &mut Topology, count: i64) -> Vec<QueueId> {
    let declare = |number| {
        let name = format!("c{number}.k");
        make(topology, &[TopologyChange::DeclareQueue(queue(&name))]);
        let scope = topology.scope(NamespaceId::DEFAULT);
        scope.queue(&name).unwrap().id
    };
    (0..count).map(declare).collect()
}

/// The queues of [`declare_queues`] get what one of their consumers takes.
fn set_rules(topology: &mut Topology, forwards: Vec<ForwardRule>) {
    let (prefix, postfix) = ("*.".into(), String::new());
    let subscription = SubscriptionRule {
        topics: Pattern::new("k"),
        queues: NameAffixes { prefix, postfix },
        needs_consumer: true,
    };
    let rules = RoutingRules {
        topics_address: "topics",
        internal_prefix: "own.",
        pattern_of: str::to_owned,
        forwards,
        mirror: None,
        subscriptions: Some(vec![subscription]),
    };
    topology.set_rules(NamespaceId::DEFAULT, &Arc::new(rules));
}

#[test]
fn bindings_with_filters_are_followed_in_order() {
    let mut rng = Rng::new(2);
    for router in [Router::Headers, Router::Direct, Router::Pattern] {
        let (mut topology, mut bound) = (fresh(), Vec::<(Arc<str>, Predicate)>::new());
        let declare = |name: &str, router| TopologyChange::DeclareAddress(address(name, router));
        make(&mut topology, &[declare("x", router)]);
        for step in 0..400 {
            // The set grows and shrinks through all its forms.
            if bound.is_empty() || rng.one_in(4) == (step % 100 >= 50) {
                let (name, filter) = (format!("p{step}"), random_filter(&mut rng, 2));
                let bind = bind_filter("x", to_address(&name), filter.clone());
                make(&mut topology, &[declare(&name, Router::Partitioned), bind]);
                bound.push((name.into(), filter));
            } else {
                let (name, _) = bound.remove(rng.index(bound.len()));
                make(&mut topology, &[unbind("x", to_address(&name), "k")]);
            }
            for _ in 0..5 {
                let message = SampleMessage::random(&mut rng);
                let matching = bound.iter().filter(|(_, filter)| filter.matches(&message));
                // The last address that was reached is visited first.
                let expected = Vec::from_iter(matching.rev().map(|(name, _)| Arc::clone(name)));
                assert_eq!(reached(&topology, "x", &["k"], &message), expected);
                let route = route(&topology, "x", &message);
                assert!(route.differs_per_message || bound.is_empty());
            }
        }
    }
}

#[test]
fn a_subscriber_gets_what_one_of_its_consumers_takes() {
    let (mut rng, mut topology, mut attached) = (Rng::new(3), fresh(), BTreeMap::new());
    let queues = declare_queues(&mut topology, 8);
    set_rules(&mut topology, Vec::new());
    let filters = (0..20).map(|_| Some(Arc::new(random_filter(&mut rng, 1))));
    let filters = Vec::from_iter(filters.chain([None]));
    for _ in 0..1500 {
        let consumer = rng.index(30);
        let (queue, consumer) = (queues[consumer % queues.len()], ConsumerId(consumer as u64));
        let takes = rng.one_in(2).then(|| filters[rng.index(21)].clone());
        topology.set_consumer(queue, consumer, takes.clone());
        attached.insert((queue, consumer), takes);
        let message = SampleMessage::random(&mut rng);
        let taken = attached.iter().filter_map(|((queue, _), takes)| {
            let filter = takes.as_ref()?.as_ref();
            let is_taken = filter.is_none_or(|filter| filter.matches(&message));
            is_taken.then_some(*queue)
        });
        let (mut expected, route) = (Vec::from_iter(taken), route(&topology, "topics", &message));
        expected.dedup();
        assert_eq!(route.queues, expected);
        assert!(route.differs_per_message);
    }
    topology.set_consumer(queues[0], ConsumerId(99), Some(None));
    for number in 0..queues.len() {
        make(&mut topology, &[delete_queue(&format!("c{number}.k"))]);
    }
    let route = route(&topology, "topics", &numbered(0));
    assert!(route.is_empty() && !route.differs_per_message);
}

#[test]
fn a_message_meets_few_filters_of_bindings_consumers_and_rules() {
    let mut declared = fresh();
    let queues = declare_queues(&mut declared, 300);
    for rule in [HeaderRule::All, HeaderRule::Any] {
        let [mut bound, mut consumed, mut forwarded] = [(); 3].map(|()| declared.clone());
        let mut targets = Vec::new();
        set_rules(&mut consumed, Vec::new());
        for (number, queue) in (0..).zip(&queues) {
            let (name, filter) = (format!("c{number}.k"), headers(rule, number));
            let bind = bind_filter("topics", to_queue(&name), filter.clone());
            make(&mut bound, &[bind]);
            let (place, filter) = (RulePlace::Queue(name.into()), Some(Arc::new(filter)));
            consumed.set_consumer(*queue, ConsumerId(number as u64), Some(filter.clone()));
            targets.push(RuleTarget { place, filter });
        }
        let forward = ForwardRule {
            source: RulePlace::Topic("k".into()),
            targets,
            keeps: SourceKeeps::Nothing,
        };
        set_rules(&mut forwarded, vec![forward]);
        for topology in [bound, consumed, forwarded] {
            let route = route(&topology, "topics", &numbered(77));
            assert_eq!(route.queues, [queues[77]]);
            assert!(route.steps < 20, "{} steps", route.steps);
        }
    }
}
