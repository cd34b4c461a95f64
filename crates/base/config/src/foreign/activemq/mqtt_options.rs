//! The options of MQTT in the URI of a transport connector. One value holds for all ports.

use super::element::{USUAL, XmlElement};
use super::translator::XmlTranslator;
use crate::foreign::KeyOutcome::{self, Changed, Omitted, Taken};
use crate::keys::bounds;

/// The options with their keys, and how many of their units are one of the key's.
const NUMBERS: [(&str, &str, u64); 4] = [
    ("maxFrameSize", "mqtt.max_packet_size", 1),
    ("defaultKeepAlive", "mqtt.default_keep_alive", 1000),
    ("activeMQSubscriptionPrefetch", "mqtt.prefetch", 1),
    ("connectAttemptTimeout", "mqtt.login_timeout", 1),
];
/// Connectors of other protocols have these, too.
const COMMON: [&str; 3] = ["maxFrameSize", "connectAttemptTimeout", "allowLinkStealing"];

const VIRTUAL_TOPICS: &str = "mqtt.virtual_topics";

pub(super) const ALWAYS_STEALS: &str =
    "as MQTT demands, a new connection always replaces one with its client id";

impl XmlTranslator<'_> {
    /// `name` is without `transport.`. `is_mqtt`: the connector serves only MQTT. `None` for another option.
    pub(super) fn read_mqtt_option(
        &mut self,
        connector: &XmlElement,
        is_mqtt: bool,
        name: &str,
        value: &str,
    ) -> Option<KeyOutcome> {
        let name = match name.strip_prefix("wireFormat.mqtt.") {
            Some(name) => name,
            None if is_mqtt => name.strip_prefix("wireFormat.").unwrap_or(name),
            None => Some(name).filter(|name| !COMMON.contains(name))?,
        };
        if let Some(&(_, key, unit)) = NUMBERS.iter().find(|it| it.0 == name) {
            return Some(self.read_mqtt_number(connector, key, unit, value));
        }
        Some(match (name, &*value.to_lowercase()) {
            ("publishDollarTopics", "false")
            | ("allowLinkStealing", "true")
            | ("subscriptionStrategy", "mqtt-default-subscriptions") => Taken(USUAL.into()),
            ("publishDollarTopics", _) => {
                Omitted("a filter that begins with a wildcard matches no topic with $".into())
            }
            ("allowLinkStealing", _) => Omitted(ALWAYS_STEALS.into()),
            ("subscriptionStrategy", "mqtt-virtual-topic-subscriptions") => {
                self.set(VIRTUAL_TOPICS, true, connector);
                Taken(format!("{VIRTUAL_TOPICS}, for all ports"))
            }
            ("subscriptionStrategy", _) => {
                Omitted("Troika has only the strategies that come with ActiveMQ".into())
            }
            _ => return None,
        })
    }

    /// The highest value of all connectors counts.
    fn read_mqtt_number(
        &mut self,
        connector: &XmlElement,
        key: &'static str,
        unit: u64,
        value: &str,
    ) -> KeyOutcome {
        let wanted = match value.parse::<i64>() {
            Ok(number @ 1..) => (number as u64).div_ceil(unit),
            Ok(_) => return Taken(USUAL.into()),
            Err(_) => return Omitted("it must be a number".into()),
        };
        let (min, max) = bounds(key).expect("the key has a number");
        let earlier = self.settings.get(key).and_then(|it| it.as_integer());
        let taken = wanted.clamp(min, max).max(earlier.unwrap_or(0) as u64);
        self.set(key, taken as i64, connector);
        match taken == wanted {
            true => Taken(key.into()),
            false => Changed(format!("{key} is {taken}")),
        }
    }
}
