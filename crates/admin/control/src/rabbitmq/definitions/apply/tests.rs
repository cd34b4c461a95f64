//! Plans are executed on a topology. `troika/tests/operator/definitions_apply.rs` has those of a server.

use std::collections::{BTreeMap, BTreeSet};

use api::definitions_plan::{ApplyOptions, ApplyOutcome, PlanAction, PlanStep};
use broker::id::{Durability, SessionId};
use broker::topology::{QueueSpec, Topology, TopologyChange};
use config::password;
use serde_json::{Value, json};
use support::Rng;

use super::applicant::Applicant;
use super::contents::Contents;
use super::draft::{Draft, Planner, StepWork, try_change};
use super::file::DefinedFile;
use super::judge;
use crate::rabbitmq::definitions::export;
use crate::rabbitmq::definitions::import::Definitions;
use crate::rabbitmq::definitions::tests::started;

const PRUNE: ApplyOptions = ApplyOptions {
    check: false,
    prune: true,
    discard_messages: false,
    partial: false,
    protects_operator_policies: false,
};
const TEAMS: [&str; 2] = ["a", "b"];

/// The queues and topics with the names in `filled` have a message. Returns the outcome of a check.
fn apply(
    topology: &mut Topology,
    document: &Value,
    options: ApplyOptions,
    filled: &[&str],
) -> (ApplyOutcome, Vec<PlanStep>) {
    let definitions = Definitions::new(document, None).unwrap();
    let planner = Planner {
        definitions: &definitions,
        applicant: Applicant::default(),
        options,
    };
    let before = topology.clone();
    let draft = Draft::new(&planner, DefinedFile::read(&definitions), &before);
    let removed = draft
        .removed
        .iter()
        .map(|(key, _)| (key.clone(), u64::from(filled.contains(&&*key.name))));
    let contents = Contents {
        removed: removed.collect(),
        ..Contents::default()
    };
    let steps = draft.finish(&contents);
    let outcome = judge(&steps, options);
    for step in steps.iter().filter(|_| outcome == ApplyOutcome::Drift) {
        let change = match &step.work {
            Some(StepWork::Define(object)) => planner
                .change(topology, object)
                .unwrap()
                .permitted()
                .unwrap(),
            Some(StepWork::Remove(namespace, change)) => Some((*namespace, change.clone())),
            None => None,
        };
        if let Some((namespace, change)) = change {
            try_change(topology, namespace, &change).unwrap();
        }
    }
    (outcome, steps.into_iter().map(|it| it.shown).collect())
}

/// Such as `remove queues q`.
fn titles(steps: &[PlanStep]) -> Vec<String> {
    steps
        .iter()
        .map(|it| format!("{} {} {}", it.action.name(), it.category, it.name))
        .collect()
}

fn some<'n>(rng: &mut Rng, names: &[&'n str]) -> Vec<&'n str> {
    names.iter().copied().filter(|_| !rng.one_in(3)).collect()
}

fn numbers(rng: &mut Rng, names: &[&str]) -> Value {
    some(rng, names)
        .into_iter()
        .map(|it| (it, rng.between(50, 52)))
        .collect()
}

/// Both teams use the same names, except for their users. `shared` has a permission of each.
fn random_file(rng: &mut Rng, team: &str, hashes: &[String]) -> Value {
    let mut file = json!({
        "vhosts": [{"name": team, "limits": numbers(rng, &["max-queues", "max-connections"])}],
        "users": [], "permissions": [], "queues": [], "exchanges": [], "bindings": [], "policies": [],
        "parameters": [], "topics": [], "groups": [], "topic_permissions": [],
    });
    let mut add = |category: &str, mut object: Value| {
        if category != "users" {
            object["vhost"] = team.into();
        }
        file[category].as_array_mut().unwrap().push(object);
    };
    for user in some(rng, &["1", "2"])
        .into_iter()
        .map(|it| format!("{team}{it}"))
    {
        let tags = [
            json!("management, monitoring"),
            json!(["monitoring", "management"]),
            json!([]),
        ];
        add(
            "users",
            json!({
                "name": user, "password_hash": hashes[rng.index(hashes.len())], "tags": tags[rng.index(3)],
                "limits": numbers(rng, &["max-channels"]),
            }),
        );
        add(
            "permissions",
            json!({"user": user, "configure": rng.choose(&["", ".*"]), "write": "", "read": ""}),
        );
        if rng.one_in(2) {
            add(
                "topic_permissions",
                json!({"user": user, "exchange": "amq.topic", "write": "^a", "read": ""}),
            );
        }
    }
    if rng.one_in(2) {
        add(
            "permissions",
            json!({"user": "shared", "configure": "", "write": "", "read": ".*"}),
        );
    }
    let (queues, exchanges) = (
        some(rng, &["q1", "q2", "q3"]),
        some(rng, &["x1", "passing"]),
    );
    for name in &queues {
        let mut arguments = numbers(rng, &["x-message-ttl", "x-max-length"]);
        if rng.one_in(2) {
            arguments["x-queue-type"] = "classic".into();
        }
        add("queues", json!({"name": name, "arguments": arguments}));
    }
    for name in &exchanges {
        let arguments = [json!([]), json!({"alternate-exchange": "amq.fanout"})];
        add(
            "exchanges",
            json!({
                "name": name, "type": "direct", "auto_delete": *name == "passing",
                "arguments": arguments[rng.index(2)],
            }),
        );
        for queue in some(rng, &queues) {
            let key = rng.choose(&["k", "l"]);
            add(
                "bindings",
                json!({"source": name, "destination": queue, "destination_type": "queue", "routing_key": key}),
            );
        }
    }
    for name in some(rng, &["p1", "p2"]) {
        add(
            "policies",
            json!({"name": name, "pattern": "^q", "definition": {"expires": rng.between(1, 2)}}),
        );
    }
    for name in some(rng, &["s"]) {
        let uri = format!("amqp://u:secret{}@peer", rng.below(2));
        let value = json!({"src-uri": uri, "src-queue": "r", "dest-uri": "amqp://", "dest-exchange": "amq.topic"});
        add(
            "parameters",
            json!({"name": name, "component": "shovel", "value": value}),
        );
    }
    for name in some(rng, &["t1", "t2"]) {
        let queues = rng.between(1, 2);
        add(
            "topics",
            json!({"name": name, "config": {"readQueueNums": queues, "writeQueueNums": queues}}),
        );
    }
    for name in some(rng, &["g"]) {
        add(
            "groups",
            json!({"name": name, "config": {"retryMaxTimes": rng.between(1, 2)}}),
        );
    }
    file
}

/// The exported objects of a team, without what no pruning removes, and without the limits that are none.
fn objects_of(topology: &Topology, team: &str) -> BTreeSet<String> {
    let (mut found, Value::Object(document)) = (BTreeSet::new(), export::whole(topology, None))
    else {
        unreachable!("an export is an object");
    };
    for (category, objects) in document {
        for mut object in objects.as_array().cloned().unwrap_or_default() {
            let name = object["name"].as_str().unwrap_or_default().to_owned();
            let is_own = match &*category {
                "users" => name.len() == 2 && name.starts_with(team),
                "vhosts" => name == team,
                _ => object["vhost"] == team && name != "passing" && !name.starts_with("mqtt-"),
            };
            if let Some(Value::Object(limits)) = object.get_mut("limits") {
                limits.retain(|_, max| *max != -1);
            }
            if let Some(Value::Array(tags)) = object.get_mut("tags") {
                tags.sort_by_key(Value::to_string);
            }
            found.extend(is_own.then(|| format!("{category} {object}")));
        }
    }
    found
}

/// With a user who has rights outside both teams.
fn with_shared_user() -> Topology {
    let mut topology = started();
    let file = json!({
        "users": [{"name": "shared"}],
        "permissions": [{"vhost": "/", "user": "shared", "configure": "", "write": "", "read": ""}],
    });
    assert_eq!(
        apply(&mut topology, &file, ApplyOptions::default(), &[]).0,
        ApplyOutcome::Drift
    );
    topology
}

#[test]
fn random_files_of_two_teams_converge_and_lose_nothing() {
    let hashes = [b"one", b"two"].map(|it| password::rabbitmq_hash(it).unwrap());
    let mut actions = BTreeMap::<&str, usize>::new();
    for seed in support::seeds(0..12) {
        let repeat = support::repeat_command(seed, "control", "random_files");
        let (mut rng, mut topology) = (Rng::new(seed), with_shared_user());
        for _ in 0..8 {
            let at = rng.index(2);
            let (team, other) = (TEAMS[at], TEAMS[1 - at]);
            let file = random_file(&mut rng, team, &hashes);
            let filled = if rng.one_in(2) {
                some(&mut rng, &["q1", "t1"])
            } else {
                Vec::new()
            };
            let before = topology.clone();
            let (outcome, steps) = apply(&mut topology, &file, PRUNE, &filled);
            assert_ne!(outcome, ApplyOutcome::Refused, "{repeat}: {steps:#?}");
            steps
                .iter()
                .for_each(|it| *actions.entry(it.action.name()).or_default() += 1);
            let printed = json!(steps).to_string();
            assert!(
                !printed.contains("secret") && !hashes.iter().any(|it| printed.contains(it)),
                "{repeat}"
            );

            for vhost in [other, "/"] {
                assert_eq!(
                    objects_of(&topology, vhost),
                    objects_of(&before, vhost),
                    "{repeat}"
                );
            }
            let namespace = topology.namespace(team).unwrap().id;
            for name in filled
                .iter()
                .chain(&["exclusive", "mqtt-subscription-cqos1"])
            {
                let [old, new] = [&before, &topology].map(|it| {
                    let scope = it.scope(namespace);
                    (
                        scope.queue(name).map(|it| it.id),
                        scope.address(name).map(|it| it.id),
                    )
                });
                assert!(old == (None, None) || old == new, "{repeat}: {name}");
            }
            let (_, again) = apply(&mut topology, &file, PRUNE, &filled);
            assert!(
                !again.iter().any(|it| it.action.is_change()),
                "{repeat}: {again:#?}"
            );
            if !again.iter().any(|it| it.action == PlanAction::Hold) {
                let mut fresh = with_shared_user();
                let Ok(_) = Definitions::new(&file, None).unwrap().import(&mut fresh);
                // Pruning leaves an auto-delete exchange, but not its bindings.
                assert_eq!(
                    objects_of(&topology, team),
                    objects_of(&fresh, team),
                    "{repeat}"
                );
            }

            let exclusive = QueueSpec {
                owner: Some(SessionId(1)),
                ..QueueSpec::new("exclusive", Durability::Volatile)
            };
            for spec in [
                exclusive,
                QueueSpec::new("mqtt-subscription-cqos1", Durability::Durable),
            ] {
                try_change(
                    &mut topology,
                    namespace,
                    &TopologyChange::DeclareQueue(spec),
                )
                .unwrap();
            }
            let exported = export::whole(&topology, None);
            let (outcome, steps) = apply(&mut topology, &exported, PRUNE, &[]);
            assert_eq!(outcome, ApplyOutcome::Unchanged, "{repeat}: {steps:#?}");
        }
    }
    let has_all = ["create", "change", "remove", "hold"]
        .iter()
        .all(|it| actions.contains_key(it));
    assert!(has_all || support::chosen_seeds().is_some(), "{actions:?}");
}

#[test]
fn a_fault_anywhere_refuses_the_whole_file() {
    let queue = json!({"vhost": "a", "name": "q"});
    let exchange = json!({"vhost": "a", "name": "x", "type": "topic"});
    let base = json!({"vhosts": [{"name": "a"}], "queues": [queue], "exchanges": [exchange]});
    let mut topology = with_shared_user();
    apply(&mut topology, &base, PRUNE, &[]);
    let with = |field: &str, value: Value| {
        let mut changed = queue.clone();
        changed[field] = value;
        changed
    };
    for (category, objects, reason) in [
        (
            "queues",
            json!([with("arguments", json!({"x-max-priority": 5}))]),
            "x-max-priority from null to 5",
        ),
        (
            "queues",
            json!([with("arguments", json!({"x-queue-type": "quorum"}))]),
            "type from \"classic\" to \"quorum\"",
        ),
        (
            "queues",
            json!([with("arguments", json!({"x-message-ttl": -1}))]),
            "x-message-ttl",
        ),
        (
            "queues",
            json!([with("durable", json!(false))]),
            "durable from true to false",
        ),
        (
            "queues",
            json!([with("argumets", json!({}))]),
            "unknown key",
        ),
        (
            "queues",
            json!([with("vhost", json!("/"))]),
            "not one of the file's",
        ),
        (
            "queues",
            json!([queue, with("durable", json!(false))]),
            "more than once",
        ),
        ("queus", json!([]), "unknown key"),
        (
            "queues",
            json!([{"vhost": "a", "name": "new", "arguments": {"x-max-delivery-rate": 2}}]),
            "only a policy",
        ),
        (
            "users",
            json!([{"name": "new", "home": "absent"}]),
            "does not exist",
        ),
        (
            "exchanges",
            json!([{"vhost": "a", "name": "x", "type": "fanout"}]),
            "type from",
        ),
        ("policies", json!([5]), "no JSON object"),
        (
            "users",
            json!([{"name": "u", "password": 1234}]),
            "must be a text",
        ),
        (
            "users",
            json!([{"name": "shared", "tags": ["management"]}]),
            "also has a permission in \"/\"",
        ),
    ] {
        let mut file = base.clone();
        file[category] = objects;
        let (outcome, steps) = apply(&mut topology, &file, PRUNE, &[]);
        assert_eq!(outcome, ApplyOutcome::Refused, "{file}");
        assert!(
            steps.iter().any(|it| it.reason.contains(reason)),
            "{reason}: {steps:#?}"
        );
    }
}

#[test]
fn an_exclusive_queue_is_not_the_one_of_a_file() {
    let mut topology = started();
    let namespace = topology.namespace("/").unwrap().id;
    let exclusive = QueueSpec {
        owner: Some(SessionId(1)),
        ..QueueSpec::new("q", Durability::Volatile)
    };
    try_change(
        &mut topology,
        namespace,
        &TopologyChange::DeclareQueue(exclusive),
    )
    .unwrap();
    for file in [
        json!({"queues": [{"vhost": "/", "name": "q", "durable": false}]}),
        json!({"bindings": [{"vhost": "/", "source": "amq.topic", "destination": "q", "destination_type": "queue"}]}),
    ] {
        let (outcome, steps) = apply(&mut topology, &file, ApplyOptions::default(), &[]);
        assert_eq!(outcome, ApplyOutcome::Refused);
        assert!(steps[0].reason.contains("exclusive"), "{steps:#?}");
    }
}

#[test]
fn a_held_queue_keeps_the_way_of_its_dead_letters() {
    let mut topology = started();
    let file = json!({
        "queues": [{"vhost": "/", "name": "q"}, {"vhost": "/", "name": "dead"}, {"vhost": "/", "name": "idle"}],
        "exchanges": [{"vhost": "/", "name": "dlx", "type": "fanout"}],
        "bindings": [{"vhost": "/", "source": "dlx", "destination": "dead", "destination_type": "queue"}],
        "policies": [{"vhost": "/", "name": "p", "pattern": "^q", "definition": {"dead-letter-exchange": "dlx"}}],
    });
    let Ok(_) = Definitions::new(&file, None).unwrap().import(&mut topology);
    let (_, steps) = apply(
        &mut topology,
        &json!({"vhosts": [{"name": "/"}]}),
        PRUNE,
        &["q"],
    );
    let expected = [
        "hold bindings dlx → dead ()",
        "hold queues dead",
        "remove queues idle",
        "hold queues q",
        "hold exchanges dlx",
        "hold policies p",
    ];
    assert_eq!(titles(&steps), expected);
}

#[test]
fn a_held_group_keeps_its_consume_mode() {
    let mut topology = started();
    let topics = json!([{"vhost": "/", "name": "t"}]);
    let file = json!({
        "topics": topics,
        "groups": [{"vhost": "/", "name": "g"}],
        "consume_modes": [{"vhost": "/", "group": "g", "topic": "t", "pop_shares": 2}],
    });
    apply(&mut topology, &file, ApplyOptions::default(), &[]);
    let file = json!({"vhosts": [{"name": "/"}], "topics": topics});
    let (_, steps) = apply(&mut topology, &file, PRUNE, &["g"]);
    assert_eq!(
        titles(&steps),
        ["hold consume_modes g (t)", "hold groups g"]
    );
}

#[test]
fn the_last_administrator_stays() {
    let mut topology = started();
    for name in ["guest", "admin"] {
        let namespace = topology.namespace("/").unwrap().id;
        try_change(
            &mut topology,
            namespace,
            &TopologyChange::DeleteUser { name: name.into() },
        )
        .unwrap();
    }
    let file = |users: Value| json!({"vhosts": [{"name": "/"}], "users": users});
    let administrator = |name| json!({"name": name, "tags": ["administrator"]});
    apply(
        &mut topology,
        &file(json!([administrator("one"), administrator("two")])),
        PRUNE,
        &[],
    );
    let (_, steps) = apply(&mut topology, &file(json!([])), PRUNE, &[]);
    assert_eq!(titles(&steps), ["remove users one", "keep users two"]);
    let (_, steps) = apply(&mut topology, &file(json!([{"name": "two"}])), PRUNE, &[]);
    assert_eq!(titles(&steps), ["refuse users two"]);
}

#[test]
fn the_work_for_policies_times_queues_has_a_limit() {
    let mut topology = started();
    let queues = (0..40).map(|it| json!({"vhost": "/", "name": format!("q{it}")}));
    let file = json!({"queues": Vec::from_iter(queues)});
    apply(&mut topology, &file, ApplyOptions::default(), &[]);
    let policies = |first: i64| {
        let policies = (0..20).map(|it| {
            let (name, keys) = (format!("p{it}"), json!({"max-length": it + 1}));
            json!({"vhost": "/", "name": name, "pattern": "^q", "priority": first - it, "definition": keys})
        });
        json!({"policies": Vec::from_iter(policies)})
    };
    let (outcome, _) = apply(&mut topology, &policies(200), ApplyOptions::default(), &[]);
    assert_eq!(outcome, ApplyOutcome::Drift);
    // Each step uncovers the next policy for all queues.
    let (outcome, steps) = apply(&mut topology, &policies(100), ApplyOptions::default(), &[]);
    assert_eq!(outcome, ApplyOutcome::Refused);
    let costly = steps
        .iter()
        .filter(|it| it.reason.starts_with("too many policies"));
    assert_eq!(costly.count(), 1);
}
