//! The keys of RabbitMQ's message interceptors.

use super::{ConfLine, ConfTranslator, KeyResult, is_on, omitted};

impl ConfTranslator<'_> {
    /// An unknown interceptor stops no start and closes no port, because earlier releases have accepted all.
    pub(super) fn take_interceptor(&mut self, line: &ConfLine) -> KeyResult {
        let ours = match &*line.key {
            "message_interceptors.incoming.set_header_timestamp.overwrite" => {
                "interceptors.timestamp"
            }
            "message_interceptors.incoming.set_header_routing_node.overwrite" => {
                "interceptors.routing_node"
            }
            "message_interceptors.outgoing.timestamp.enabled" => "interceptors.sent_time",
            "mqtt.message_interceptors.incoming.set_client_id_annotation.enabled" => {
                "interceptors.mqtt_client_id"
            }
            _ => return omitted("Troika has only the interceptors that come with RabbitMQ"),
        };
        let Ok(is_on) = is_on(&line.value) else {
            return omitted("it must be true or false");
        };
        if line.key.ends_with(".overwrite") {
            self.set(ours, if is_on { "overwrite" } else { "add" }, line)
        } else {
            self.set(ours, is_on, line)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::foreign::rabbitmq::tests::translate;
    use crate::{InterceptorConfig, InterceptorMode, ServerConfig};

    #[test]
    fn the_interceptors_are_taken() {
        let translation = translate(
            "message_interceptors.incoming.set_header_timestamp.overwrite = true\n\
             message_interceptors.incoming.set_header_routing_node.overwrite = false\n\
             message_interceptors.outgoing.timestamp.enabled = true\n\
             message_interceptors.incoming.my_own.enabled = true\n\
             mqtt.message_interceptors.incoming.set_client_id_annotation.enabled = true",
        );
        translation.check().unwrap();
        assert!(translation.keys[3].to_string().contains("left out"));
        let config = ServerConfig::parse(Path::new("troika.toml"), &translation.to_toml(), [], []);
        let expected = InterceptorConfig {
            timestamp: InterceptorMode::Overwrite,
            routing_node: InterceptorMode::Add,
            mqtt_client_id: true,
            sent_time: true,
        };
        assert_eq!(config.unwrap().interceptors, expected);
    }
}
