//! Whatever is planned, in any namespace, can be read again from the log and from a checkpoint.

use super::*;

const NAMESPACES: [&str; 3] = [Topology::DEFAULT_NAMESPACE, "a", "b"];

/// A change that only an operator makes, or that the node makes after one.
pub(super) fn administration(rng: &mut Rng, topology: &Topology) -> TopologyChange {
    let user: Arc<str> = ["u", "v"][rng.index(2)].into();
    let name: Arc<str> = ["p", "q"][rng.index(2)].into();
    let layer = [PolicyLayer::User, PolicyLayer::Operator][rng.index(2)];
    let namespace = NAMESPACES[rng.index(3)];
    let closed = topology.closed_namespaces().next();
    match (rng.index(24), closed) {
        (0..=2, _) => TopologyChange::SetNamespace(NamespaceSpec::new(namespace)),
        (3, _) => TopologyChange::DeleteNamespace {
            name: namespace.into(),
        },
        (4..=8, Some(id)) => TopologyChange::EmptyNamespace { id, at_most: 3 },
        (9..=11, _) => TopologyChange::SetPolicy(PolicySpec {
            targets: PolicyTargets {
                queues: rng.index(4) > 0,
                addresses: rng.index(4) > 0,
            },
            options: PolicyOptions {
                messages_max: Some(rng.index(3) as u64),
                alternate: Some(format!("n{}", rng.index(8)).into()),
                ..PolicyOptions::default()
            },
            ..PolicySpec::new(name, layer, [".*", "^n[0-3]", "^topics$"][rng.index(3)])
        }),
        (12..=13, _) => TopologyChange::DeletePolicy { layer, name },
        (14..=15, _) => TopologyChange::SetUser(UserSpec::created(&user)),
        (16, _) => TopologyChange::DeleteUser { name: user },
        (17, _) => TopologyChange::SetPermission(PermissionSpec::new(user)),
        (18, _) => TopologyChange::DeletePermission { user },
        (19, _) => TopologyChange::SetTopicPermission(TopicPermissionSpec::new(user, "topics")),
        (21, _) => {
            let address = format!("n{}", rng.index(8));
            TopologyChange::SetTopicPermission(TopicPermissionSpec::new(user, address))
        }
        (20, _) => TopologyChange::DeleteTopicPermissions {
            user,
            address: None,
        },
        _ => TopologyChange::ApplyPolicies {
            prefix: "".into(),
            after: None,
            cost_max: 1 + rng.index(100),
        },
    }
}

#[test]
fn a_replay_and_a_checkpoint_equal_the_live_topology_in_every_namespace() {
    let mut rng = Rng::mmix(5);
    let (mut live, mut replayed) = (fresh(), fresh());
    let (mut predeclared_changed, mut namespaces_removed) = (0, 0);
    for round in 0..20_000 {
        if round == 15_000 {
            live.set_replicated();
        }
        // Requests may still arrive for a namespace that was deleted.
        let namespace = match live.namespace(NAMESPACES[rng.index(3)]) {
            Some(namespace) => namespace.id,
            None => NamespaceId(live.counters.namespace - 1),
        };
        let change = match rng.index(2) {
            0 => model::change(&mut rng),
            _ => administration(&mut rng, &live),
        };
        let Ok(plan) = live.scope(namespace).plan(&change) else {
            continue;
        };
        for fact in &plan.facts {
            live.apply(fact);
            if fact.durability() == Durability::Durable {
                let mut bytes = Vec::new();
                fact.encode(&mut bytes);
                let read = TopologyFact::decode(&bytes).and_then(|read| replayed.apply_read(&read));
                assert_eq!(read, Ok(()), "{fact:?}");
            }
            predeclared_changed += usize::from(
                matches!(fact, TopologyFact::AddressSet { id, .. } if id.0 >= AddressId::PREDECLARED),
            );
            namespaces_removed +=
                usize::from(matches!(fact, TopologyFact::NamespaceRemoved { .. }));
        }
        if round % 20 == 0 {
            let expected = durable_specs(&live);
            let mut imported = imported(&live, rng.index(300));
            assert_eq!(imported.queue_count(), live.queue_count());
            assert_eq!(imported.binding_count(), live.binding_count());
            let lead_begins = LoggedChange::new(crate::id::Index(1), None);
            assert_eq!(imported.apply_change(&lead_begins), Ok(None));
            assert!(!imported.has_volatile());
            for other in [&replayed, &restored(&live), &live.durable(), &imported] {
                assert_eq!(durable_specs(other), expected);
                assert!(canonical(other) == canonical(&live), "round {round}");
            }
        }
    }
    assert!(predeclared_changed > 20 && namespaces_removed > 20);
}

fn imported(topology: &Topology, slice_bytes: usize) -> Topology {
    let (mut export, mut import) = (
        TopologyExport::new(topology.clone()),
        fresh().begin_import(),
    );
    loop {
        let (slice, is_last) = export.next_slice(slice_bytes);
        import.import_slice(&slice).unwrap();
        if is_last {
            return import;
        }
    }
}

#[test]
fn a_change_that_a_replay_would_refuse_is_not_planned() {
    let mut topology = fresh();
    let reserved = TopologyChange::Reserve(vec![address("r", Router::Partitioned)]);
    assert_eq!(
        topology.scope(NamespaceId(7)).plan(&reserved),
        Err(Refusal::NotStorable { part: "namespace" })
    );
    // Only the second fact is invalid: the implicit binding.
    topology.counters.binding = u64::MAX;
    assert_eq!(
        refused(&topology, TopologyChange::DeclareQueue(queue("born.q"))),
        Refusal::NotStorable { part: "id" }
    );
    make(&mut topology, &[TopologyChange::DeclareQueue(queue("q"))]);
}

/// Not compared as checkpoints, which would hide what a checkpoint lacks.
fn durable_specs(topology: &Topology) -> (Vec<Arc<AddressSpec>>, Vec<QueueSpec>) {
    let addresses = topology.addresses.values().map(|known| known.spec.clone());
    let queues = topology.queues.values().map(|known| known.spec.clone());
    let is_durable =
        |durability, owner: Option<SessionId>| durability == Durability::Durable && owner.is_none();
    (
        addresses
            .filter(|spec| is_durable(spec.durability, spec.owner))
            .collect(),
        queues
            .filter(|spec| is_durable(spec.durability, spec.owner))
            .collect(),
    )
}
