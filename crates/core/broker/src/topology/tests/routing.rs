//! One test for each routing rule.

use super::*;

#[test]
fn each_router_finds_its_targets() {
    let mut topology = fresh();
    make(
        &mut topology,
        &["q1", "q2", "q3"].map(|name| TopologyChange::DeclareQueue(queue(name))),
    );
    for router in [
        Router::Direct,
        Router::Fanout,
        Router::Pattern,
        Router::Headers,
    ] {
        make(
            &mut topology,
            &[TopologyChange::DeclareAddress(address(
                router.name(),
                router,
            ))],
        );
    }
    let headers = TopologyChange::Bind {
        source: "headers".into(),
        target: to_queue("q1"),
        key: "".into(),
        filter: Some(not_coloured("red")),
        arguments: [].into(),
    };
    make(
        &mut topology,
        &[
            bind("direct", to_queue("q1"), "a"),
            bind("direct", to_queue("q2"), "a"),
            bind("direct", to_queue("q3"), "b"),
            bind("fanout", to_queue("q1"), "a"),
            bind("fanout", to_queue("q1"), "b"),
            bind("fanout", to_queue("q3"), ""),
            bind("topic", to_queue("q1"), "a.*"),
            bind("topic", to_queue("q2"), "a.#"),
            bind("topic", to_queue("q3"), "#.c"),
            headers,
            TopologyChange::SetPartitions(address("parted", Router::Partitioned)),
            bind("parted", to_queue("q2"), "#"),
            bind("parted", to_queue("q3"), "tag"),
            bind("direct", to_address("parted"), "p"),
        ],
    );
    let red: &dyn Properties = &ColouredMessage("red");
    let blue: &dyn Properties = &ColouredMessage("blue");
    for (name, keys, properties, found) in [
        ("", &["q2"][..], red, &["q2"][..]),
        ("", &["q2", "q1", "q2", "no"], red, &["q1", "q2"]),
        ("direct", &["a"], red, &["q1", "q2"]),
        ("direct", &["a", "b", "a"], red, &["q1", "q2", "q3"]),
        ("direct", &["a.b"], red, &[]),
        ("fanout", &["whatever"], red, &["q1", "q3"]),
        ("topic", &["a.b"], red, &["q1", "q2"]),
        ("topic", &["a"], red, &["q2"]),
        ("topic", &["x", "c"], red, &["q3"]),
        ("headers", &["x"], red, &[]),
        ("headers", &["x"], blue, &["q1"]),
        ("parted", &[""], red, &["q2", "parted"]),
        ("parted", &["tag"], red, &["q2", "q3", "parted"]),
        ("direct", &["p"], red, &["q2", "parted"]),
    ] {
        let reached = reached(&topology, name, keys, properties);
        assert_eq!(
            reached.iter().map(|name| &**name).collect::<Vec<_>>(),
            found,
            "{name} {keys:?}"
        );
    }
}

#[test]
fn an_alternate_gets_unrouted_messages() {
    let mut topology = fresh();
    let with = |name, alternate: &str| {
        let alternate = Some(alternate.into());
        TopologyChange::DeclareAddress(AddressSpec {
            alternate,
            ..address(name, Router::Direct)
        })
    };
    make(
        &mut topology,
        &[
            TopologyChange::DeclareQueue(queue("q")),
            TopologyChange::DeclareQueue(queue("last")),
            with("first", "second"),
            with("second", "third"),
            with("third", "first"),
            with("lost", "missing"),
            bind("first", to_queue("q"), "k"),
            bind("first", to_address("second"), "empty"),
        ],
    );
    let names = |topology: &Topology, name, key| {
        reached(topology, name, &[key], &())
            .iter()
            .map(|name| name.to_string())
            .collect::<Vec<_>>()
    };
    assert_eq!(names(&topology, "first", "k"), ["q"]);
    // From the second address to the third, then to the first, which has a binding for the key.
    assert_eq!(names(&topology, "second", "k"), ["q"]);
    assert_eq!(names(&topology, "first", "none"), [""; 0]);
    assert_eq!(names(&topology, "lost", "k"), [""; 0]);
    make(&mut topology, &[bind("third", to_queue("last"), "none")]);
    assert_eq!(names(&topology, "first", "none"), ["last"]);
    // A binding matched, although it led to no queue. So the alternate of its target is used.
    make(&mut topology, &[bind("third", to_queue("last"), "empty")]);
    assert_eq!(names(&topology, "first", "empty"), ["last"]);
}

#[test]
fn a_cache_is_valid_for_one_version_and_skips_filters() {
    let mut topology = fresh();
    let filtered = |colour| TopologyChange::Bind {
        source: "topics".into(),
        target: to_queue("r"),
        key: "filtered".into(),
        filter: Some(not_coloured(colour)),
        arguments: [].into(),
    };
    make(
        &mut topology,
        &[
            TopologyChange::DeclareQueue(queue("q")),
            TopologyChange::DeclareQueue(queue("r")),
            bind("topics", to_queue("q"), "k"),
            filtered("red"),
        ],
    );
    let mut cache = RouteCache::new();
    let topics = |topology: &Topology| {
        Arc::clone(
            topology
                .scope(NamespaceId::DEFAULT)
                .address("topics")
                .unwrap(),
        )
    };
    let mut queues = |key| Arc::clone(&cache.route(&topology, &topics(&topology), key, &()).queues);
    let first = queues("k");
    assert_eq!(
        *first,
        [topology.scope(NamespaceId::DEFAULT).queue("q").unwrap().id]
    );
    assert!(Arc::ptr_eq(&first, &queues("k")));
    assert!(queues("other").is_empty());
    assert!(Arc::ptr_eq(&first, &queues("k")));
    let mut count = |topology: &Topology, key, colour| {
        cache
            .route(topology, &topics(topology), key, &ColouredMessage(colour))
            .queues
            .len()
    };
    assert_eq!(count(&topology, "filtered", "red"), 0);
    assert_eq!(count(&topology, "filtered", "blue"), 1);
    assert_eq!(count(&topology, "filtered", "red"), 0);
    assert_eq!(count(&topology, "k", "red"), 1);
    make(&mut topology, &[bind("topics", to_queue("r"), "k")]);
    assert_eq!(count(&topology, "k", "red"), 2);
    make(&mut topology, &[delete_queue("r"), delete_queue("q")]);
    assert_eq!(count(&topology, "k", "red"), 0);
}

#[test]
fn a_random_choice_is_not_cached() {
    let mut topology = fresh();
    let mut changes = vec![TopologyChange::DeclareAddress(address(
        "random",
        Router::Random,
    ))];
    for name in ["a", "b", "c"] {
        changes.push(TopologyChange::DeclareQueue(queue(name)));
        changes.push(bind("random", to_queue(name), ""));
    }
    changes.push(bind("topics", to_address("random"), "k"));
    make(&mut topology, &changes);
    let mut cache = RouteCache::new();
    for name in ["random", "topics"] {
        let scope = topology.scope(NamespaceId::DEFAULT);
        let source = Arc::clone(scope.address(name).unwrap());
        let mut reached = std::collections::BTreeSet::new();
        for _ in 0..50 {
            let route = cache.route(&topology, &source, "k", &());
            assert_eq!(route.queues.len(), 1);
            reached.insert(route.queues[0]);
        }
        assert_eq!(reached.len(), 3);
    }
}

#[test]
fn a_cache_counts_messages_per_address() {
    let mut topology = fresh();
    make(
        &mut topology,
        &[
            TopologyChange::DeclareQueue(queue("q")),
            TopologyChange::DeclareAddress(address("direct", Router::Direct)),
        ],
    );
    let mut cache = RouteCache::new();
    for (name, key) in [("", "q"), ("", "r"), ("direct", "q"), ("", "q")] {
        let address = Arc::clone(topology.scope(NamespaceId::DEFAULT).address(name).unwrap());
        cache.route(&topology, &address, key, &());
        cache.route_keys(&topology, &address, &[key, "q"], &());
    }
    for (name, published, unroutable) in [("", 6, 1), ("direct", 2, 2)] {
        let counters = cache.counters(
            topology
                .scope(NamespaceId::DEFAULT)
                .address(name)
                .unwrap()
                .id,
        );
        let expected = AddressCounters {
            held: 0,
            published,
            unroutable,
        };
        assert_eq!(counters, expected, "{name:?}");
    }
}

#[test]
fn snapshots_may_be_shared_between_threads() {
    fn shared<T: Send + Sync + 'static>() {}
    shared::<Topology>();
    shared::<Route>();
    shared::<RouteCache>();
    shared::<Address>();
}
