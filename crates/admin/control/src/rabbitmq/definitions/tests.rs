//! `rabbitmq-4.3.6.json` was exported by that version.

use api::definitions::DefinitionOutcome;
use broker::id::NamespaceId;
use broker::refusal::Refusal;
use broker::topology::{NamespaceAccess, Topology, TopologyChange, UserOrigin};
use config::password;
use engine::node_config;
use serde_json::{Value, json};
use server::setup::apply_changes::ApplyChanges;
use server::{setup::users, setup::vhosts};

use super::export;
use super::import::{Definitions, ImportReport};
use super::preview::preview;

/// A new server without any configuration.
pub(super) fn started() -> Topology {
    let node = node_config();
    let mut topology = Topology::new(&node.addresses, node.implicit_binding, node.limits);
    let vhosts = vhosts::changes(&topology, &Default::default());
    let history = server::setup::user_entries::UserHistory::NONE;
    let users = users::changes(&topology, &Default::default(), history)
        .unwrap()
        .users;
    let changes = vhosts.into_iter().chain(users);
    let changes = changes
        .map(|change| (NamespaceId::DEFAULT, change))
        .collect();
    let Ok(results) = ApplyChanges::apply(&mut topology, changes);
    assert!(results.iter().all(Result::is_ok));
    topology
}

fn export_all(topology: &Topology) -> Value {
    export::whole(topology, None)
}

fn exported() -> Value {
    serde_json::from_str(include_str!("rabbitmq-4.3.6.json")).unwrap()
}

fn import(topology: &mut Topology, document: &Value, vhost: Option<&str>) -> ImportReport {
    let Ok(report) = Definitions::new(document, vhost).unwrap().import(topology);
    report
}

/// The objects of a category that have this name or virtual host, in a fixed order.
fn objects(document: &Value, category: &str, vhost: &str) -> Vec<String> {
    let objects = document[category].as_array().into_iter().flatten();
    let objects = objects.filter(|object| object["vhost"] == vhost || object["name"] == vhost);
    let mut objects: Vec<_> = objects.map(Value::to_string).collect();
    objects.sort();
    objects
}

#[test]
fn definitions_of_rabbitmq_survive_import_and_export() {
    let (mut topology, document) = (started(), exported());
    let report = import(&mut topology, &document, None);
    for (category, kept) in [
        ("users", 4),
        ("vhosts", 2),
        ("exchanges", 3),
        ("policies", 1),
        ("parameters", 2),
        ("queues", 2),
        ("bindings", 3),
    ] {
        assert_eq!(
            report.kept[category], kept,
            "{category}: {:?}",
            report.notes
        );
    }
    let found = export_all(&topology);
    for category in ["policies", "parameters", "queues", "bindings"] {
        let (found, expected) = (
            objects(&found, category, "shop"),
            objects(&document, category, "shop"),
        );
        assert_eq!(found, expected, "{category}");
    }
    assert_eq!(found["global_parameters"], document["global_parameters"]);
    for name in ["ann", "bob", "old"] {
        let (found, expected) = (
            objects(&found, "users", name),
            objects(&document, "users", name),
        );
        assert_eq!(found, expected);
    }
    let guest = topology.user("guest").unwrap();
    assert_eq!(
        guest.origin,
        UserOrigin::Runtime,
        "it stays beside the others"
    );
    assert!(guest.loopback_only);

    let version = topology.version();
    let again = import(&mut topology, &found, None);
    assert!(again.notes.is_empty(), "{:?}", again.notes);
    assert_eq!(export_all(&topology), found);
    assert!(topology.version() >= version);
}

#[test]
fn a_document_without_other_users_changes_no_default_user() {
    let (mut topology, mut document) = (started(), exported());
    let users = document["users"].as_array_mut().unwrap();
    users.retain(|user| user["name"] == "guest");
    assert_eq!(import(&mut topology, &document, None).kept["users"], 1);
    let guest = topology.user("guest").unwrap();
    assert_eq!(guest.origin, UserOrigin::Configuration);
}

#[test]
fn a_default_user_with_its_known_password_stays_on_this_machine() {
    let mut topology = started();
    import(&mut topology, &exported(), None);
    let mut own = export_all(&topology);
    for _ in 0..2 {
        import(&mut topology, &own, None);
        assert!(topology.user("admin").unwrap().loopback_only);
    }
    let users = own["users"].as_array_mut().unwrap();
    let admin = users.iter_mut().find(|user| user["name"] == "admin");
    admin.unwrap()["password_hash"] = password::rabbitmq_hash(b"another").unwrap().into();
    import(&mut topology, &own, None);
    assert!(!topology.user("admin").unwrap().loopback_only);
}

#[test]
fn a_user_with_a_password_in_clear_can_log_in() {
    let mut topology = started();
    let document = json!({ "users": [{ "name": "eve", "password": "secret", "tags": [] }] });
    import(&mut topology, &document, None);
    let eve = topology.user("eve").unwrap().clone();
    assert!(password::verify(b"secret", &eve.password_hash));
    import(&mut topology, &document, None);
    assert_eq!(topology.user("eve").unwrap(), &eve);
}

#[test]
fn a_virtual_host_moves_into_another() {
    let mut topology = started();
    import(&mut topology, &exported(), None);
    let one = export::whole(&topology, Some(topology.namespace("shop").unwrap()));
    let refused = Definitions::new(&one, None).err().unwrap();
    assert!(refused.contains("name no virtual host"), "{refused}");
    let vhosts = json!({"vhosts": [{"name": "other", "metadata": {"description": "copy"}}]});
    import(&mut topology, &vhosts, None);
    let report = import(&mut topology, &one, Some("other"));
    assert!(report.notes.is_empty(), "{:?}", report.notes);
    let other = topology.namespace("other").unwrap();
    let mut moved = export::whole(&topology, Some(other));
    assert_eq!(moved["description"], "copy");
    for own in [
        "original_vhost_name",
        "explanation",
        "description",
        "metadata",
    ] {
        moved[own] = one[own].clone();
    }
    assert_eq!(moved, one);
}

#[test]
fn what_does_not_fit_is_reported() {
    let document = json!({
        "vhosts": [{"name": "/"}],
        "queues": [
            {"vhost": "/", "name": "sound"},
            {"vhost": "/", "name": "wrong", "arguments": {"x-max-length": "many"}},
            {"vhost": "none", "name": "lost"},
            {"vhost": "/", "durable": true},
        ],
        "bindings": [{
            "vhost": "/",
            "source": "nowhere",
            "destination": "sound",
            "destination_type": "queue",
        }],
        "parameters": [{"vhost": "/", "component": "mqtt", "name": "s", "value": {}}],
    });
    let mut topology = started();
    let report = import(&mut topology, &document, None);
    assert_eq!(report.kept["queues"], 1);
    let notes = report.notes.iter();
    let notes: Vec<_> = notes.map(|note| (&*note.name, &*note.reason)).collect();
    let expected = [
        ("s", "component \"mqtt\" does not exist here"),
        (
            "wrong",
            "invalid arg 'x-max-length' for queue 'wrong' in vhost '/': \"expected integer, got \
             longstr\"",
        ),
        ("lost", "no virtual host \"none\""),
        ("", "missing field `name`"),
        ("nowhere", "no exchange 'nowhere' in vhost '/'"),
    ];
    assert_eq!(notes, expected);
    for document in [json!([]), json!({"queues": {}})] {
        assert!(Definitions::new(&document, None).is_err());
    }
}

#[test]
fn a_preview_says_what_the_import_would_do() {
    let mut topology = started();
    import(&mut topology, &exported(), None);
    let document = json!({
        "vhosts": [{"name": "/"}],
        "users": [{"name": "eve", "password_hash": "", "tags": "management"}],
        "permissions": [
            {"user": "ann", "vhost": "shop", "configure": "x", "write": "x", "read": "x"},
        ],
        "queues": [
            {"vhost": "/", "name": "new"},
            {"vhost": "/", "name": "wrong", "arguments": {"x-max-length": "many"}},
        ],
        "bindings": [
            {"vhost": "/", "source": "amq.topic", "destination": "new", "destination_type": "queue",
             "routing_key": "a.*"},
        ],
    });
    let definitions = Definitions::new(&document, None).unwrap();
    let version = topology.version();
    let (changes, report) = preview(&topology, &definitions);
    assert_eq!(topology.version(), version);
    let changes = changes.iter();
    let mut changes: Vec<_> = changes
        .map(|change| (&*change.category, &*change.name, change.outcome))
        .collect();
    changes.sort_by_key(|(category, ..)| *category);
    let expected = [
        (
            "bindings",
            "amq.topic → new (a.*)",
            DefinitionOutcome::Created,
        ),
        ("permissions", "ann", DefinitionOutcome::Changed),
        ("queues", "new", DefinitionOutcome::Created),
        ("users", "eve", DefinitionOutcome::Created),
    ];
    assert_eq!(changes, expected);
    assert_eq!(report.notes[0].name, "wrong");

    import(&mut topology, &document, None);
    assert_eq!(preview(&topology, &definitions).0, []);
}

#[test]
fn an_empty_list_of_rabbitmq_3_is_an_empty_table() {
    let document = json!({
        "vhosts": [{ "name": "old", "limits": [], "metadata": { "description": "", "tags": [] } }],
        "queues": [{ "vhost": "old", "name": "q", "durable": true, "auto_delete": false, "arguments": [] }],
    });
    let mut topology = started();
    import(&mut topology, &document, None);
    let namespace = topology.namespace("old").unwrap().id;
    assert!(topology.scope(namespace).queue("q").is_some());
}

/// Objects that name no virtual host get the default one.
fn with_vhosts(document: &Value) -> Value {
    let mut document = document.clone();
    for (category, objects) in document.as_object_mut().into_iter().flatten() {
        if !matches!(&**category, "users" | "vhosts" | "global_parameters") {
            let objects = objects.as_array_mut().into_iter().flatten();
            for object in objects.filter_map(Value::as_object_mut) {
                object.entry("vhost").or_insert("/".into());
            }
        }
    }
    document
}

/// The outcome and the reason of each note.
fn reasons(topology: &mut Topology, document: &Value) -> Vec<String> {
    let notes = import(topology, &with_vhosts(document), None)
        .notes
        .into_iter();
    let lines = notes.map(|note| format!("{}: {}", note.outcome.name(), note.reason));
    lines.collect()
}

/// The pointers to all objects in a document whose keys have a meaning.
fn places(document: &Value) -> Vec<String> {
    let mut places = vec![String::new()];
    for (category, objects) in document.as_object().unwrap() {
        for (at, object) in objects.as_array().into_iter().flatten().enumerate() {
            let inner = ["", "/metadata", "/limits", "/definition", "/value"].into_iter();
            let inner = inner.filter(|inner| object.pointer(inner).is_some_and(Value::is_object));
            let inner =
                inner.filter(|inner| (&**category, *inner) != ("global_parameters", "/value"));
            places.extend(inner.map(|inner| format!("/{category}/{at}{inner}")));
        }
    }
    places
}

#[test]
fn an_unknown_key_is_reported_at_every_level() {
    let document = support::corpus::text("definitions", "every-category");
    let document: Value = serde_json::from_str(&document).unwrap();
    let places = places(&document);
    assert!(places.len() > 15, "{places:?}");
    for place in places {
        let mut changed = document.clone();
        changed.pointer_mut(&place).unwrap()["colour"] = 1.into();
        let reasons = reasons(&mut started(), &changed).concat();
        assert!(reasons.contains("\"colour\""), "{place}: {reasons}");
    }
    let mut of_rabbitmq = exported();
    assert_eq!(reasons(&mut started(), &of_rabbitmq), [""; 0]);
    of_rabbitmq["exchanges"][0]["name"] = "amq.mine".into();
    assert_eq!(
        reasons(&mut started(), &of_rabbitmq),
        ["approximated: the name belongs to the broker"]
    );
}

#[test]
fn what_has_no_effect_is_not_as_defined() {
    let queue = |fields: Value| {
        let mut queue = json!({"name": "q"});
        let fields = fields.as_object().unwrap().clone();
        queue.as_object_mut().unwrap().extend(fields);
        json!({ "queues": [queue] })
    };
    for (document, expected) in [
        (
            json!({"policy": []}),
            r#"unknown key "policy" (did you mean "policies"?) is ignored"#,
        ),
        (
            queue(json!({"args": {}})),
            r#"unknown key "args" (did you mean "arguments"?) is ignored"#,
        ),
        (
            queue(json!({"arguments": {"message-ttl": 1, "owner": "shop"}})),
            r#"no effect of argument "message-ttl": did you mean "x-message-ttl"?"#,
        ),
        (
            queue(json!({"arguments": {"x-ha-policy": "all"}})),
            r#"no effect of argument "x-ha-policy": every queue has one copy on each node"#,
        ),
        (
            queue(
                json!({"arguments": {"x-queue-type": "quorum", "x-quorum-initial-group-size": 3}}),
            ),
            r#"no effect of argument "x-quorum-initial-group-size": every queue has one copy on each node"#,
        ),
        (
            json!({"users": [{"name": "u", "tags": "adminstrator, billing"}]}),
            r#"no effect of tag "adminstrator": did you mean "administrator"?"#,
        ),
        (
            json!({"bindings": [{
                "source": "amq.match", "destination": "amq.topic", "destination_type": "exchange",
                "arguments": {"x-macth": "any", "match": 1},
            }]}),
            r#"no effect of argument "x-macth": did you mean "x-match"?"#,
        ),
        (
            json!({"policies": [
                {"name": "p", "pattern": "a", "definition": {"max-length": 1}},
                {"name": "other", "pattern": "b", "definition": {"max-length": 1}},
                {"name": "p", "pattern": "c", "definition": {"max-length": 1}},
            ]}),
            "it is defined more than once, and replaces the earlier values",
        ),
        (
            queue(json!({"type": "quorum"})),
            "no effect of type: the argument x-queue-type decides, so this is a classic queue",
        ),
        (
            json!({"exchanges": [{"name": "x", "type": "topic", "arguments": {"x-alternate-exchange": "y"}}]}),
            r#"no effect of argument "x-alternate-exchange": did you mean "alternate-exchange"?"#,
        ),
        (
            json!({"vhosts": [{"name": "v", "default_queue_type": "quorum"}]}),
            "no effect of default_queue_type: it belongs into metadata",
        ),
        (
            json!({"vhosts": [{"name": "v", "tracing": "true"}]}),
            "no effect of tracing: it must be true or false",
        ),
    ] {
        let found = reasons(&mut started(), &document);
        assert_eq!(found, [format!("approximated: {expected}")]);
    }
    let found = reasons(&mut started(), &json!({"queues": [{"Name": "q"}]}));
    let hint = r#"unknown key "Name" (did you mean "name"?) is ignored"#;
    assert_eq!(found, [format!("refused: missing field `name`; {hint}")]);
}

#[test]
fn an_object_that_exists_otherwise_is_not_as_defined() {
    let mut topology = started();
    let mut document = json!({
        "exchanges": [{"name": "x", "type": "topic"}],
        "queues": [{"name": "q", "arguments": {"x-max-length": 1, "void": null}}],
    });
    for _ in 0..2 {
        assert_eq!(reasons(&mut topology, &document), [""; 0]);
    }
    document["exchanges"][0]["type"] = "fanout".into();
    document["queues"][0]["arguments"]["x-message-ttl"] = 5.into();
    let stays = "approximated: it exists and stays as it is, with other values of";
    let expected = [
        format!("{stays} type"),
        format!("{stays} arguments (x-message-ttl: - → 5)"),
    ];
    assert_eq!(reasons(&mut topology, &document), expected);
}

#[test]
fn a_key_without_effect_does_not_lose_its_bridge() {
    let uri = "amqps://a:b@mq?depth=2&versions=tlsv1.2&customize_hostname_check=https&auth_mechanism=external";
    let upstream =
        json!({"uri": uri, "ha-policy": "all", "reconnect-delay": 0.5, "bind-nowait": false});
    let shovel = json!({
        "src-protocol": "openwire", "src-uri": "ssl://mq?socket.verifyHostName=false&socket.tcpNoDelay=true",
        "src-queue": "q", "dest-uri": "amqp://", "dest-queue": "q",
    });
    for (component, value, key) in [
        ("federation-upstream", upstream, "ha-policy"),
        (
            "federation-upstream",
            json!({"uri": uri, "expires": 0}),
            "expires",
        ),
        (
            "federation-upstream-set",
            json!([{"upstream": "a", "ha-policy": "all"}]),
            "ha-policy",
        ),
        ("shovel", shovel, "\"socket.tcpNoDelay\""),
    ] {
        let mut topology = started();
        let parameter =
            json!({"component": component, "vhost": "/", "name": "north", "value": value});
        let found = reasons(&mut topology, &json!({"parameters": [parameter]})).concat();
        let is_alone = found.matches("no effect").count() == 1;
        assert!(
            is_alone && found.starts_with(&format!("approximated: no effect of {key}: ")),
            "{found}"
        );
        let stored = topology
            .scope(NamespaceId::DEFAULT)
            .component_parameter(component, "north");
        assert!(stored.is_some_and(|it| !it.paused), "{component}");
    }
}

#[test]
fn a_key_without_effect_does_not_lose_its_policy() {
    for (key, value, reason) in [
        (
            "ha-mode",
            "all",
            "no effect of ha-mode: every queue has one copy on each node",
        ),
        (
            "queue-master-locator",
            "min-masters",
            "no effect of queue-master-locator: one node leads all queues, and each node has a copy",
        ),
    ] {
        let mut topology = started();
        let document = json!({
            "policies": [{"name": "p", "pattern": "", "definition": {key: value, "message-ttl": 7}}],
            "queues": [{"name": "q"}],
        });
        let found = reasons(&mut topology, &document).concat();
        assert!(
            found.starts_with(&format!("approximated: {reason}")),
            "{found}"
        );
        let queue = topology.scope(NamespaceId::DEFAULT).queue("q").unwrap();
        assert_eq!(queue.spec.effective_options().message_ttl_ms, Some(7));
    }
}

#[test]
fn the_two_queues_of_an_mqtt_session_become_one() {
    let name = |end: &str| format!("mqtt-subscription-{end}");
    let queue = |end: &str| json!({"vhost": "/", "name": name(end)});
    let binding = |end: &str| {
        json!({"vhost": "/", "source": "amq.topic", "destination": name(end), "destination_type": "queue",
            "routing_key": end})
    };
    let ends = ["aqos0", "aqos1", "bqos0"];
    let document = json!({"queues": ends.map(queue), "bindings": ends.map(binding)});
    let mut topology = started();
    assert!(import(&mut topology, &document, None).notes.is_empty());
    let exported = export_all(&topology);
    assert_eq!(objects(&exported, "queues", "/").len(), 2);
    let bindings = exported["bindings"].as_array().unwrap();
    for (key, end, qos) in [
        ("aqos0", "aqos1", Some(0)),
        ("aqos1", "aqos1", None),
        ("bqos0", "bqos1", Some(0)),
    ] {
        let found = bindings.iter().find(|it| it["routing_key"] == key).unwrap();
        assert_eq!(found["destination"], name(end));
        assert_eq!(
            found["arguments"]["x-mqtt-subscription-opts"]["qos"].as_u64(),
            qos
        );
    }
}

#[test]
fn a_queue_keeps_the_behaviour_of_its_version() {
    let quorum = json!({"x-queue-type": "quorum"});
    let document = |version: &str| {
        let queue = |name, arguments| json!({"name": name, "vhost": "/", "arguments": arguments});
        json!({
            "rabbit_version": version,
            "queues": [
                queue("plain", &quorum), queue("limited", &quorum), queue("classic", &json!({})),
            ],
            "policies": [
                {"vhost": "/", "name": "p", "pattern": "limited", "definition": {"delivery-limit": 50}},
                {"vhost": "/", "name": "t", "pattern": "classic", "definition": {"consumer-timeout": 9}},
            ],
        })
    };
    for (version, is_older, limit, priority_max) in [
        ("3.13.7", true, None, None),
        ("4.2.5", true, Some(20), Some(5)),
        ("4.3.6", false, Some(20), Some(31)),
    ] {
        let (mut first, mut second) = (started(), started());
        // A repeated import finds the queues as defined.
        for _ in 0..2 {
            assert_eq!(import(&mut first, &document(version), None).notes, []);
        }
        import(&mut second, &export_all(&first), None);
        for topology in [first, second] {
            let scope = topology.scope(NamespaceId::DEFAULT);
            let [plain, limited, classic] = ["plain", "limited", "classic"]
                .map(|name| scope.queue(name).unwrap().spec.effective_options());
            assert_eq!(plain.returns.all_fail, is_older, "{version}");
            assert_eq!(plain.returns.effective_attempts_max(), limit, "{version}");
            assert_eq!(plain.priority_max, priority_max, "{version}");
            assert_eq!(limited.returns.effective_attempts_max(), Some(50));
            assert_eq!(classic.ack_timeout_is_error, is_older, "{version}");
        }
    }
    // Neither a cluster with an older member nor an existing queue takes the arguments, and the report says so.
    let mut topology = started();
    topology.set_machine_version(6);
    for why in ["is not upgraded", "exists already"] {
        let notes = import(&mut topology, &document("4.2.5"), None).notes;
        let reason = &notes[0].reason;
        assert!(
            reason.contains("x-nack-counts") && reason.contains(why),
            "{reason}"
        );
        assert_eq!(notes[0].outcome, DefinitionOutcome::Approximated);
    }
}

/// These forms are those of `rabbitmqctl export_definitions` in 3.10.8 and 4.2.5.
#[test]
fn the_pairs_of_rabbitmqctl_are_tables() {
    let document = json!({
        "rabbit_version": "3.10.8",
        "vhosts": [{"name": "shop", "limits": [["max-queues", 100]]}],
        "global_parameters": [{"name": "ports", "value": [["1884", "shop"]]}],
        "parameters": [
            {"vhost": "shop", "component": "operator_policy", "name": "o",
             "value": {"pattern": "", "definition": [["max-length", 5]]}},
        ],
    });
    let mut topology = started();
    assert_eq!(import(&mut topology, &document, None).notes, []);
    let found = export_all(&topology).to_string();
    for table in [
        r#""limits":{"max-queues":100}"#,
        r#"{"1884":"shop"}"#,
        r#"{"max-length":5}"#,
    ] {
        assert!(found.contains(table), "{table}: {found}");
    }
}

#[test]
fn a_connected_guest_keeps_its_rights_throughout_an_import() {
    struct WatchedImport(Topology);

    impl ApplyChanges for WatchedImport {
        type Error = std::convert::Infallible;

        fn take_topology(&mut self) -> Result<Topology, Self::Error> {
            self.0.take_topology()
        }

        fn apply(
            &mut self,
            changes: Vec<(NamespaceId, TopologyChange)>,
        ) -> Result<Vec<Result<(), Refusal>>, Self::Error> {
            let results = ApplyChanges::apply(&mut self.0, changes);
            let access = self.0.scope(NamespaceId::DEFAULT).access("guest");
            assert!(!matches!(access, NamespaceAccess::Refused));
            results
        }
    }

    let document = json!({
        "users": [
            {"name": "guest", "password": "guest", "tags": []},
            {"name": "shop", "password": "s3cret", "tags": []},
        ],
        "permissions": [{"user": "guest", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}],
    });
    let mut target = WatchedImport(started());
    let Ok(report) = Definitions::new(&document, None)
        .unwrap()
        .import(&mut target);
    assert_eq!((report.kept["users"], report.kept["permissions"]), (2, 1));
    assert!(target.0.user("guest").unwrap().needs_permissions);
}
