//! The keys of ends that are no queue or exchange of AMQP: ActiveMQ, RocketMQ, and this broker's topics.

use declarations::rocketmq::topic::is_legal as is_legal_name;
use gateway::bridges::{BridgeUri, UriScheme};
use gateway::dial::EndpointTls;

use super::definition::{DeleteAfter, EndDefinition, EndProtocol, ShovelDefinition};
use crate::uris::{endpoint, is_tuning};

/// Checks a URI of an OpenWire or RocketMQ end.
pub(super) fn check_uri(uri: &BridgeUri, protocol: EndProtocol) -> Result<(), String> {
    let (schemes, names) = match protocol == EndProtocol::Openwire {
        true => ([UriScheme::Tcp, UriScheme::Ssl], "tcp:// or ssl://"),
        false => (
            [UriScheme::Rocketmq, UriScheme::Rocketmqs],
            "rocketmq:// or rocketmqs://",
        ),
    };
    if !schemes.contains(&uri.scheme()) {
        return Err(format!("with {} it begins with {names}", protocol.name()));
    }
    if uri.path().is_some() {
        return Err(format!("with {} it has no path", protocol.name()));
    }
    let is_known = |name: &str| {
        EndpointTls::has_option(name) || protocol == EndProtocol::Openwire && is_tuning(name)
    };
    if let Some((name, _)) = uri.options().find(|(name, _)| !is_known(name)) {
        return Err(format!(
            "the only options are those of TLS and of ActiveMQ's sockets, not {name:?}"
        ));
    }
    if protocol == EndProtocol::Rocketmq && uri.user().is_some() != uri.password().is_some() {
        return Err("an access key and a secret key belong together".into());
    }
    endpoint(uri).map(drop)
}

impl EndDefinition {
    /// Whether it is a queue or an exchange, which AMQP's methods declare.
    fn has_amqp_model(&self) -> bool {
        self.topic.is_none() && matches!(self.protocol, EndProtocol::Amqp | EndProtocol::Local)
    }

    fn check_names(&self, side: &str) -> Result<(), String> {
        if self.has_amqp_model() {
            return Ok(());
        }
        if self.protocol == EndProtocol::Amqp10 {
            return self.check_address(side);
        }
        let is_openwire = self.protocol == EndProtocol::Openwire;
        let is_local = self.protocol == EndProtocol::Local;
        if self.protocol == EndProtocol::Amqp {
            return Err(format!(
                "{side}-topic needs {side}-protocol openwire, rocketmq or local"
            ));
        }
        for (key, is_given) in [
            (
                "queue",
                self.queue.is_some() && (!is_openwire || self.topic.is_some()),
            ),
            ("exchange", self.exchange.is_some()),
            ("exchange-key", self.key.is_some()),
            ("queue-args", !self.queue_arguments.is_empty()),
            ("predeclared", self.is_predeclared && !is_local),
        ] {
            if is_given {
                return Err(self.misfit(&format!("{side}-{key}"), side));
            }
        }
        match (self.topic.as_ref().or(self.queue.as_ref()), is_openwire) {
            (None, true) => Err(format!("Must specify '{side}-queue' or '{side}-topic'")),
            (None, false) => Err(format!("Must specify '{side}-topic'")),
            // Only ActiveMQ's clients read these options. The broker would take them for a part of the name.
            (Some(name), true) if name.contains('?') => {
                Err(format!("the destination of {side}-uri cannot have options"))
            }
            (Some(name), false) if !is_legal_name(name) => Err(format!("{side}-topic {LEGAL}")),
            (Some(_), _) => Ok(()),
        }
    }

    fn misfit(&self, key: &str, side: &str) -> String {
        let topic = self.topic.as_ref().map(|_| format!(" and {side}-topic"));
        let protocol = self.protocol.name();
        format!(
            "{key} cannot be used with {side}-protocol {protocol}{}",
            topic.unwrap_or_default()
        )
    }
}

const LEGAL: &str = "may have only letters, digits, %, |, _ and -";

impl ShovelDefinition {
    pub(super) fn check_other_ends(&self) -> Result<(), String> {
        let (source, target) = (&self.source, &self.target);
        source.check_names("src")?;
        target.check_names("dest")?;
        // An AMQP 1.0 target adds annotations in place of the headers.
        let needs_edit = |is_given| is_given && target.protocol != EndProtocol::Amqp10;
        // The link edits a message as AMQP, which loses the order of partitions and the types of JMS.
        for (key, is_given) in [
            ("dest-publish-properties", self.properties.is_some()),
            (
                "dest-add-forward-headers",
                needs_edit(self.adds_forward_headers),
            ),
            (
                "dest-add-timestamp-header",
                needs_edit(self.adds_timestamp_header),
            ),
        ] {
            if is_given && !target.has_amqp_model() {
                return Err(target.misfit(key, "dest"));
            }
        }
        if source.has_amqp_model() {
            return Ok(());
        }
        let is_openwire = source.protocol == EndProtocol::Openwire;
        let has_names = source.topic.is_some() && source.protocol != EndProtocol::Local;
        for (key, is_given) in [
            ("src-consumer-args", !self.consumer_arguments.is_empty()),
            (
                "src-consumer-name",
                self.consumer_tag.is_some() && !has_names,
            ),
            (
                "queue-length",
                self.delete_after == DeleteAfter::QueueLength
                    && (is_openwire || source.address.is_some()),
            ),
        ] {
            if is_given {
                return Err(source.misfit(key, "src"));
            }
        }
        match self.consumer_tag.as_deref() {
            Some("") => return Err("src-consumer-name is empty".into()),
            Some(group) if !is_openwire && !is_legal_name(group) => {
                return Err(format!("src-consumer-name {LEGAL}"));
            }
            Some(_) | None => {}
        }
        let is_shared = |vhost| target.local_vhosts().any(|other| other == vhost);
        // Without a name, a target publishes to the exchange that the message names: its topic.
        let written = target.route().exchange.or(source.topic.clone());
        match source.topic == written && source.local_vhosts().any(is_shared) {
            true => Err("a shovel cannot copy a topic into itself".into()),
            false => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::topology::Action;
    use serde_json::{Value, json};

    use crate::shovel::check;

    /// Keys of one end, without their prefix.
    fn end(protocol: &str, kind: &str) -> Value {
        let uri = match protocol {
            "openwire" => "tcp://u:planted@h",
            "rocketmq" => "rocketmq://u:planted@h",
            _ => "amqp://",
        };
        json!({"protocol": protocol, "uri": uri, kind: "n"})
    }

    fn definition(source: &Value, target: &Value, more: &Value) -> Value {
        let prefixed = |side: &str, keys: &Value| -> Vec<(String, Value)> {
            let keys = keys.as_object().unwrap().iter();
            keys.map(|(key, value)| (format!("{side}{key}"), value.clone()))
                .collect()
        };
        let keys = [
            prefixed("src-", source),
            prefixed("dest-", target),
            prefixed("", more),
        ];
        Value::Object(keys.concat().into_iter().collect())
    }

    #[test]
    fn keys_that_an_end_cannot_follow_are_refused() {
        let (jms, rocket) = (end("openwire", "queue"), end("rocketmq", "topic"));
        let (queue, topic) = (end("local", "queue"), end("local", "topic"));
        for (source, target, more, error) in [
            (
                &jms,
                &queue,
                json!({"src-uri": "amqp://h"}),
                "begins with tcp://",
            ),
            (&jms, &queue, json!({"src-uri": "tcp://"}), "no host"),
            (
                &jms,
                &queue,
                json!({"src-uri": "tcp://u:planted@h/v"}),
                "no path",
            ),
            (
                &jms,
                &queue,
                json!({"src-uri": "tcp://h?jms.x=planted"}),
                "only options",
            ),
            (
                &jms,
                &queue,
                json!({"src-uri": "tcp://h?verify=verify_none"}),
                "TLS",
            ),
            (&jms, &queue, json!({"src-topic": "t"}), "src-queue cannot"),
            (&jms, &queue, json!({"src-queue": ""}), "Must specify"),
            (
                &jms,
                &queue,
                json!({"src-queue": "q?consumer.exclusive=true"}),
                "options",
            ),
            (
                &jms,
                &queue,
                json!({"src-queue-args": {"a": 1}}),
                "src-queue-args cannot",
            ),
            (
                &jms,
                &queue,
                json!({"src-consumer-name": "c"}),
                "src-consumer-name cannot",
            ),
            (
                &jms,
                &queue,
                json!({"src-delete-after": "queue-length"}),
                "queue-length cannot",
            ),
            (
                &queue,
                &jms,
                json!({"dest-predeclared": true}),
                "dest-predeclared cannot",
            ),
            (
                &queue,
                &jms,
                json!({"add-forward-headers": true}),
                "forward-headers cannot",
            ),
            (
                &queue,
                &rocket,
                json!({"dest-topic": ""}),
                "Must specify 'dest-topic'",
            ),
            (
                &queue,
                &rocket,
                json!({"dest-exchange-key": "k"}),
                "dest-exchange-key cannot",
            ),
            (
                &rocket,
                &queue,
                json!({"src-uri": "rocketmq://key@h"}),
                "belong together",
            ),
            (&rocket, &queue, json!({"src-topic": "a.b"}), "only letters"),
            (
                &rocket,
                &queue,
                json!({"src-consumer-name": "a b"}),
                "only letters",
            ),
            (
                &rocket,
                &queue,
                json!({"src-consumer-args": {"a": 1}}),
                "src-consumer-args cannot",
            ),
            (
                &topic,
                &queue,
                json!({"src-protocol": "amqp091"}),
                "needs src-protocol",
            ),
            (&topic, &topic, json!({}), "into itself"),
            (&topic, &queue, json!({"dest-queue": ""}), "into itself"),
        ] {
            let found = check(&definition(source, target, &more)).unwrap_err();
            assert!(
                found.contains(error) && !found.contains("planted"),
                "{more}: {found}"
            );
        }
    }

    #[test]
    fn a_local_topic_needs_the_permissions_of_a_client() {
        let needs = |source, target| {
            let needs = check(&definition(&source, &target, &json!({}))).unwrap();
            assert_eq!(needs.remote.len(), 1);
            assert!(needs.local.iter().all(|it| it.name.as_deref() == Some("n")));
            Vec::from_iter(needs.local.iter().map(|it| it.action))
        };
        assert_eq!(
            needs(end("local", "topic"), end("openwire", "queue")),
            [Action::Read]
        );
        assert_eq!(
            needs(end("rocketmq", "topic"), end("local", "topic")),
            [Action::Configure, Action::Write]
        );
    }
}
