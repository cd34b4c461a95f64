//! Random changes and messages, compared with naive models.

use std::collections::BTreeSet;

use super::*;

const WORDS: [&str; 5] = ["a", "b", "", "*", "#"];

fn text(rng: &mut Rng, words: &[&str], length_max: usize) -> String {
    let length = rng.index(length_max + 1);
    (0..length)
        .map(|_| words[rng.index(words.len())])
        .collect::<Vec<_>>()
        .join(".")
}

/// The definition of pattern matching, word by word.
fn fits(pattern: &[&str], key: &[&str]) -> bool {
    match (pattern.split_first(), key.split_first()) {
        (None, None) => true,
        (None, Some(_)) => false,
        (Some((&"#", rest)), None) => fits(rest, key),
        (Some((&"#", rest)), Some((_, others))) => fits(rest, key) || fits(pattern, others),
        (Some(_), None) => false,
        (Some((part, rest)), Some((word, others))) => {
            (*part == "*" || part == word) && fits(rest, others)
        }
    }
}

fn split(text: &str) -> Vec<&str> {
    if text.is_empty() {
        Vec::new()
    } else {
        text.split('.').collect()
    }
}

#[test]
fn patterns_agree_with_their_definition() {
    let mut rng = Rng::mmix(1);
    let mut hits = 0;
    for _ in 0..20_000 {
        let (pattern, key) = (text(&mut rng, &WORDS, 6), text(&mut rng, &WORDS[..3], 6));
        let expected = fits(&split(&pattern), &split(&key));
        assert_eq!(
            Pattern::new(&*pattern).matches(&key),
            expected,
            "{pattern} on {key}"
        );
        hits += usize::from(expected);
    }
    assert!((2_000..18_000).contains(&hits), "{hits}");
}

/// All routing rules, by checking every binding.
fn naive(
    topology: &Topology,
    start: &str,
    keys: &[&str],
    properties: &dyn Properties,
) -> ModelRoute {
    let mut found = ModelRoute::default();
    let mut pending = vec![Arc::clone(
        topology.scope(NamespaceId::DEFAULT).address(start).unwrap(),
    )];
    let mut visited = BTreeSet::new();
    while let Some(address) = pending.pop() {
        if !visited.insert(address.id) {
            continue;
        }
        let mut taken = false;
        for binding in topology
            .bindings()
            .filter(|other| other.spec.source == address.id)
        {
            let fits = keys.iter().any(|key| match address.spec.router {
                Router::Direct => *binding.spec.key == **key,
                Router::Fanout
                | Router::Headers
                | Router::Selector
                | Router::RecentHistory
                | Router::Deduplicating
                | Router::HopLimited => true,
                Router::ConsistentHash
                | Router::ModulusHash
                | Router::Random
                | Router::LocalRandom => unreachable!("tested in `chooser`"),
                Router::Pattern | Router::Partitioned => {
                    fits(&split(&binding.spec.key), &split(key))
                }
            });
            let filter = &binding.spec.filter;
            if fits
                && filter
                    .as_ref()
                    .is_none_or(|filter| filter.matches(properties))
            {
                taken = true;
                match binding.spec.target {
                    BindingTarget::Queue(id) => {
                        found.queues.insert(id);
                    }
                    BindingTarget::Address(id) => {
                        pending.push(Arc::clone(topology.address_by_id(id).unwrap()));
                    }
                }
            }
        }
        if address.spec.router == Router::Partitioned {
            taken = true;
            found.partitioned.insert(address.id);
        }
        if let (false, Some(name)) = (taken, &address.spec.alternate) {
            pending.extend(topology.scope(NamespaceId::DEFAULT).address(name).cloned());
        }
    }
    found
}

#[derive(Default)]
struct ModelRoute {
    queues: BTreeSet<QueueId>,
    partitioned: BTreeSet<AddressId>,
}

pub(super) fn change(rng: &mut Rng) -> TopologyChange {
    let name = |rng: &mut Rng| format!("n{}", rng.index(8));
    let target = |rng: &mut Rng| {
        if rng.index(3) == 0 {
            to_address(&name(rng))
        } else {
            to_queue(&name(rng))
        }
    };
    let owner = [None, None, Some(S1), Some(S2)][rng.index(4)];
    let durability = [Durability::Durable, Durability::Volatile][rng.index(2)];
    match rng.index(20) {
        0..=2 => {
            let routers = [
                Router::Direct,
                Router::Fanout,
                Router::Pattern,
                Router::Headers,
                Router::Selector,
            ];
            let router = routers[rng.index(5)];
            TopologyChange::DeclareAddress(AddressSpec {
                durability,
                auto_delete: rng.index(4) == 0,
                alternate: (rng.index(2) == 0).then(|| name(rng).into()),
                owner,
                ..address(&name(rng), router)
            })
        }
        3 => {
            let parted = Some(partitions(rng.index(4) as u32 + 1));
            let spec = address(&name(rng), Router::Partitioned);
            TopologyChange::SetPartitions(AddressSpec {
                partitions: parted,
                ..spec
            })
        }
        4..=6 => {
            let implicit = rng.index(2) == 0;
            TopologyChange::DeclareQueue(QueueSpec {
                durability,
                owner,
                implicit,
                ..queue(&name(rng))
            })
        }
        7 => delete_queue(&name(rng)),
        8 => delete_address(&name(rng)),
        9 if rng.index(4) == 0 => end_session([S1, S2][rng.index(2)]),
        10..=12 => unbind(&name(rng), target(rng), &text(rng, &WORDS, 3)),
        _ => {
            let filter = (rng.index(3) == 0).then(|| not_coloured(["red", "blue"][rng.index(2)]));
            let arguments = [rng.index(2) as u8].into();
            let key = text(rng, &WORDS, 3).into();
            TopologyChange::Bind {
                source: name(rng).into(),
                target: target(rng),
                key,
                filter,
                arguments,
            }
        }
    }
}

#[test]
fn random_topologies_route_like_the_model() {
    let mut rng = Rng::mmix(7);
    let (mut reached, mut cached) = (0, 0);
    let mut cache = RouteCache::new();
    let mut route = Route::default();
    let mut topology = fresh();
    for round in 0..3_000 {
        let change = change(&mut rng);
        let before = topology.clone();
        let bindings = before.binding_count();
        let _refused_or_done = run(&mut topology, &change);
        assert_eq!(before.binding_count(), bindings);
        if round % 10 == 0 {
            check_consistent(&topology);
        }
        let names: Vec<Arc<str>> = topology
            .scope(NamespaceId::DEFAULT)
            .addresses()
            .map(|address| Arc::clone(&address.spec.name))
            .collect();
        for name in names.iter().filter(|name| !name.is_empty()) {
            let keys = [
                text(&mut rng, &WORDS[..3], 3),
                text(&mut rng, &WORDS[..3], 3),
            ];
            let keys: Vec<&str> = keys[..1 + rng.index(2)].iter().map(|key| &**key).collect();
            let properties = ColouredMessage(["red", "blue", "green"][rng.index(3)]);
            let expected = naive(&topology, name, &keys, &properties);
            let address = topology.scope(NamespaceId::DEFAULT).address(name).unwrap();
            topology.route(address, &keys, &properties, &mut route);
            assert!(
                route.queues.iter().eq(&expected.queues),
                "{name} {keys:?} in {round}"
            );
            let parted: BTreeSet<AddressId> = route.partitioned.iter().copied().collect();
            assert_eq!(parted, expected.partitioned);
            assert_eq!(parted.len(), route.partitioned.len());
            let visits = topology.explain(address, &keys, &properties);
            let explained: BTreeSet<_> = visits.iter().flat_map(AddressVisit::queues).collect();
            assert_eq!(explained, expected.queues, "{name} {keys:?} in {round}");
            let shared = cache.route_keys(&topology, address, &keys, &properties);
            assert_eq!(*shared.queues, *route.queues);
            assert_eq!(*shared.partitioned, *route.partitioned);
            reached += route.queues.len();
            cached += usize::from(!route.differs_per_message);
        }
    }
    assert!(reached > 2_000 && cached > 1_000, "{reached} {cached}");
}

/// Replaying only the durable facts, or decoding a checkpoint, gives the same durable part.
#[test]
fn a_replay_equals_the_live_topology() {
    let mut rng = Rng::mmix(99);
    let (mut live, mut replayed) = (fresh(), fresh());
    let (mut durable_bindings, mut volatile_queues) = (0, 0);
    for round in 0..5_000 {
        let Ok(plan) = live.scope(NamespaceId::DEFAULT).plan(&change(&mut rng)) else {
            continue;
        };
        for fact in &plan.facts {
            live.apply(fact);
            if fact.durability() == Durability::Durable {
                let mut bytes = Vec::new();
                fact.encode(&mut bytes);
                let decoded = TopologyFact::decode(&bytes).unwrap();
                assert_eq!(decoded, *fact);
                replayed.apply(&decoded);
            }
        }
        if round % 20 == 0 {
            check_replayed(&live, &replayed);
            durable_bindings += replayed.binding_count();
            volatile_queues += live.queue_count() - replayed.queue_count();
        }
    }
    assert!(durable_bindings > 100 && volatile_queues > 100);
}

fn check_replayed(live: &Topology, replayed: &Topology) {
    let checkpoint = |topology: &Topology| {
        let mut bytes = Vec::new();
        topology.encode_checkpoint(&mut bytes);
        bytes
    };
    check_consistent(replayed);
    let mut replayed = replayed.clone();
    replayed.counters = live.counters;
    assert_eq!(checkpoint(&replayed), checkpoint(live));
    let bytes = checkpoint(live);
    let restored = Topology::decode_checkpoint(
        &bytes,
        &reserved(),
        implicit_binding,
        TopologyLimits::default(),
    );
    let restored = restored.unwrap();
    check_consistent(&restored);
    assert_eq!(checkpoint(&restored), bytes);
    assert_eq!(restored.counters, live.counters);
}
