//! Tells the server what the model says, or, for a planted fault, something else.

use serde_json::{Value, json};

use super::model::{EVERYTHING, ModelUser, VERBS};
use crate::attempt::{MAIN_VHOST, Named, OTHER_VHOST, RightTo, TOPICS};
use crate::chance::{
    CLIENT_IDS, DESTINATIONS, EXCHANGES, FEDERATED_QUEUE, GROUPS, PARTITIONED, SECRET_GROUP,
    SECRET_OTHER_QUEUE, SECRET_PARTITIONED, SECRET_QUEUE, SECRET_STREAM, SECRET_SUBSCRIPTION,
    SECRET_TOPIC, STREAMS, SUBSCRIPTION, SUPER_STREAMS, UPSTREAM_QUEUE,
};
use crate::clients::RandomClient;
use crate::clients::management::{ManagementActor, UPSTREAM, UPSTREAM_SET};
use crate::clients::remoting::{RemotingActor, acl};
use crate::clients::stomp::StompActor;
use crate::clients::stream::StreamActor;
use crate::interface::Interface;
use crate::tested_server::{OPERATOR, TestedServer, user_section};

/// The server permits more than the model, as it would if a check were missing.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PlantedRight {
    Everywhere(RightTo),
    OtherVhost,
    NoTopicPermissions,
    NoEntries,
    NoAcl,
    NoRevocation,
    Impersonation,
    /// A tenant's clients enter the main virtual host.
    NoHome,
}

/// The user as the server has it.
fn planted(user: &ModelUser, fault: Option<PlantedRight>) -> ModelUser {
    let mut user = user.clone();
    match fault {
        Some(PlantedRight::Everywhere(verb)) => {
            let entries = user.entries.iter_mut().flatten();
            entries.for_each(|patterns| patterns[verb as usize].0 = ">");
            let permissions = user.permissions.values_mut();
            permissions.for_each(|patterns| patterns[verb as usize] = EVERYTHING);
            // An MQTT client cannot read without the other rights for its session.
            let all = user.permissions.values_mut().flatten();
            let missing = all.filter(|pattern| verb == RightTo::Read && pattern.0.is_empty());
            missing.for_each(|pattern| pattern.0 = "^mqtt-subscription-");
        }
        Some(PlantedRight::OtherVhost) => drop(
            user.permissions
                .entry(OTHER_VHOST)
                .or_insert([EVERYTHING; 3]),
        ),
        Some(PlantedRight::NoTopicPermissions) => user.topic_permission = None,
        Some(PlantedRight::NoHome) => user.home = None,
        Some(PlantedRight::NoEntries) => user.entries = None,
        Some(PlantedRight::NoAcl) => user.acl.retain(|entry| entry.allows),
        Some(PlantedRight::NoRevocation | PlantedRight::Impersonation) | None => {}
    }
    user
}

/// The users and ActiveMQ's authorization entries. Each user is a group of its own.
pub fn configuration(users: &[ModelUser], fault: Option<PlantedRight>) -> String {
    let entry = |kind: &str, pattern: &str, verb: RightTo, group: &str| {
        let right = ["admin", "write", "read"][verb as usize];
        format!("[[activemq.authorization]]\n{kind} = '{pattern}'\n{right} = ['{group}']\n")
    };
    let (mut text, mut has_entries) = (String::new(), false);
    for user in users.iter().map(|user| planted(user, fault)) {
        let mut tags = vec![format!("group:{}", user.name)];
        tags.extend((!user.tag.is_empty()).then(|| user.tag.into()));
        tags.extend((fault == Some(PlantedRight::Impersonation)).then(|| "impersonator".into()));
        text += &user_section(user.name, &tags);
        for (kind, patterns) in ["queue", "topic"].iter().zip(user.entries.iter().flatten()) {
            text.extend(VERBS.map(|verb| entry(kind, patterns[verb as usize].0, verb, user.name)));
            has_entries = true;
        }
    }
    for verb in VERBS.into_iter().filter(|_| has_entries) {
        text.extend(["queue", "topic"].map(|kind| entry(kind, ">", verb, OPERATOR)));
        text += &entry("topic", "ActiveMQ.>", verb, "*");
        text += &entry("queue", "ActiveMQ.Statistics.>", verb, "*");
    }
    text
}

/// The operator's connections for what is no part of the random requests.
pub struct SetupClients {
    pub api: ManagementActor,
    rocketmq: RemotingActor,
}

impl SetupClients {
    pub fn open(server: &TestedServer) -> SetupClients {
        SetupClients {
            api: ManagementActor::open(server, OPERATOR),
            rocketmq: RemotingActor::open(server, OPERATOR, "setup"),
        }
    }

    pub fn set_rights(&mut self, user: &ModelUser, fault: Option<PlantedRight>) {
        let is_tenant = user.home.is_some();
        let (user, name) = (planted(user, fault), user.name);
        if is_tenant {
            let mut tags = vec![format!("group:{name}")];
            tags.extend((!user.tag.is_empty()).then(|| user.tag.into()));
            // A PUT of the user would replace its password.
            let change = json!({"name": name, "tags": tags, "home": user.home.unwrap_or_default()});
            let body = json!({"change": {"change-user": change}});
            self.api.must("POST", "/troika/control", &body);
        }
        for (vhost, segment) in [(MAIN_VHOST, "%2F"), (OTHER_VHOST, OTHER_VHOST)] {
            let path = format!("/permissions/{segment}/{name}");
            match user.permissions.get(vhost) {
                Some([configure, write, read]) => {
                    let body = json!({"configure": configure.0, "write": write.0, "read": read.0});
                    self.api.must("PUT", &path, &body);
                }
                // Fails if it is deleted already.
                None => drop(self.api.call("DELETE", &path, &Value::Null)),
            }
        }
        let path = format!("/topic-permissions/%2F/{name}");
        match user.topic_permission {
            Some([_, write, read]) => {
                let body = json!({"exchange": TOPICS, "write": write.0, "read": read.0});
                self.api.must("PUT", &path, &body);
            }
            None => drop(self.api.call("DELETE", &path, &Value::Null)),
        }
        for entry in &user.acl {
            let kind = if matches!(entry.object, Named::Group(_)) {
                "Group"
            } else {
                "Topic"
            };
            let decision = if entry.allows { "Allow" } else { "Deny" };
            let body = acl(
                name,
                &format!("{kind}:{}", entry.object.name()),
                "All",
                decision,
            );
            let subject = [("subject", &*format!("User:{name}"))];
            assert!(
                self.rocketmq
                    .ask(remoting::RequestCode::AuthCreateAcl, &subject, &body),
                "{body}"
            );
        }
    }

    /// Creates the secret objects, and the others that have no `late` in their names.
    pub fn furnish(&mut self, server: &TestedServer) {
        let early = |all: &'static [&str]| all.iter().copied().filter(|it| !it.starts_with("late"));
        self.api.must("PUT", "/vhosts/other", &Value::Null);
        let (mut queues, mut exchanges, mut bindings) = (Vec::new(), Vec::new(), Vec::new());
        let own_queues = [
            (MAIN_VHOST, [SECRET_QUEUE, FEDERATED_QUEUE]),
            (OTHER_VHOST, [SECRET_OTHER_QUEUE, UPSTREAM_QUEUE]),
        ];
        for (vhost, own) in own_queues {
            for name in early(&DESTINATIONS).chain(own) {
                let dead_letters = json!({"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "ActiveMQ.DLQ"});
                let arguments = if name.ends_with("private") {
                    dead_letters
                } else {
                    json!({})
                };
                queues.push(
                    json!({"vhost": vhost, "name": name, "durable": true, "arguments": arguments}),
                );
            }
            for (name, queue) in early(&EXCHANGES).zip(DESTINATIONS) {
                exchanges
                    .push(json!({"vhost": vhost, "name": name, "type": "fanout", "durable": true}));
                bindings.push(json!({
                    "vhost": vhost, "source": name, "destination": queue, "destination_type": "queue",
                    "routing_key": "",
                }));
            }
        }
        let definitions = json!({"queues": queues, "exchanges": exchanges, "bindings": bindings});
        self.api.must("POST", "/definitions", &definitions);
        for (vhost, own) in [(MAIN_VHOST, SECRET_STREAM), (OTHER_VHOST, "shop-p-public")] {
            let mut client = StreamActor::open(server, OPERATOR, vhost);
            assert!(client.create_super_stream(SUPER_STREAMS[0], &[own, STREAMS[0]]));
            assert!(client.create_super_stream(SUPER_STREAMS[1], &STREAMS[1..3]));
        }
        for topic in early(&PARTITIONED).chain([SECRET_PARTITIONED]) {
            self.api.must(
                "PUT",
                &format!("/troika/topics/%2F/{topic}"),
                &json!({"queues": 1}),
            );
        }
        for group in early(&GROUPS).chain([SECRET_GROUP]) {
            self.api
                .must("PUT", &format!("/troika/groups/%2F/{group}"), &json!({}));
        }
        for topic in early(&PARTITIONED) {
            let path = format!("/troika/topics/{OTHER_VHOST}/{topic}");
            self.api.must("PUT", &path, &json!({"queues": 1}));
        }
        for group in early(&GROUPS) {
            let path = format!("/troika/groups/{OTHER_VHOST}/{group}");
            self.api.must("PUT", &path, &json!({}));
        }
        let upstream = json!({"value": {"uri": "amqp:///other", "queue": UPSTREAM_QUEUE}});
        self.api.must(
            "PUT",
            &format!("/parameters/federation-upstream/%2F/{UPSTREAM}"),
            &upstream,
        );
        self.api.must(
            "PUT",
            UPSTREAM_SET,
            &json!({"value": [{"upstream": UPSTREAM}]}),
        );
        let policy =
            json!({"pattern": "federated", "definition": {"federation-upstream-set": "set"}});
        self.api.must("PUT", "/policies/%2F/federated", &policy);
        let keys = json!({"history": "1h", "timeline": true});
        let recorded = json!({"pattern": "", "apply-to": "queues", "definition": keys});
        for vhost in ["%2F", OTHER_VHOST] {
            let path = format!("/operator-policies/{vhost}/recorded");
            self.api.must("PUT", &path, &recorded);
        }
        let subscriptions = [
            ("keeper", SECRET_SUBSCRIPTION, SECRET_TOPIC),
            (CLIENT_IDS[0], SUBSCRIPTION, "bank.private"),
        ];
        for (client, name, topic) in subscriptions {
            let mut subscriber = StompActor::open(server, Interface::Stomp, OPERATOR, client);
            let destination = format!("/topic/{topic}");
            let headers = [
                ("id", "1"),
                ("destination", &destination),
                ("activemq.subscriptionName", name),
            ];
            assert!(subscriber.ask("SUBSCRIBE", &headers, ""));
            subscriber.wire().close();
        }
    }
}
