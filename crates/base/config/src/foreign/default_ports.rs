//! Moves Troika's own listeners away from the ports that the files use for something else.

use toml::Value;

use super::TranslatedSettings;
use crate::keys::all_keys;
use crate::{ListenerName, ListenersConfig};

/// The numbers in a port, or in a list of further ports.
fn numbers(value: &Value) -> Vec<i64> {
    match value {
        Value::Integer(port) => vec![*port],
        Value::String(text) => {
            Vec::from_iter(text.rsplit(':').next().and_then(|it| it.parse().ok()))
        }
        Value::Array(list) => list.iter().flat_map(numbers).collect(),
        Value::Table(_) | Value::Boolean(_) | Value::Float(_) | Value::Datetime(_) => Vec::new(),
    }
}

impl TranslatedSettings {
    /// Must follow all settings of ports. The original has the listeners in `fixed`, too, so these do not move.
    pub(crate) fn move_default_ports(&mut self, place: &str, fixed: &[ListenerName]) {
        let (used, usual) = (self.used_ports(), ListenersConfig::default());
        for (name, port) in usual.open().filter(|(name, _)| !fixed.contains(name)) {
            let is_taken = |(user, number): &(String, i64)| {
                user != name.as_str() && *number == i64::from(port)
            };
            let key = all_keys().find(|key| key.strip_prefix("listeners.") == Some(name.as_str()));
            if let Some(key) =
                key.filter(|key| used.iter().any(is_taken) && self.get(key).is_none())
            {
                let moved = if name.spec().may_be_off {
                    false.into()
                } else {
                    0.into()
                };
                self.set(key, moved, place);
            }
        }
    }

    /// Each with the name of its listener.
    fn used_ports(&self) -> Vec<(String, i64)> {
        let mut lists = Vec::new();
        for (key, value, _) in &self.settings {
            match (key.strip_prefix("listeners."), value) {
                (Some("further_of"), Value::Table(table)) => {
                    lists.extend(table.iter().map(|(name, it)| (&**name, it)))
                }
                (Some(name), _) => lists.push((name, value)),
                (None, _) => {}
            }
        }
        // An `auto` connector shares its port with the listeners of its protocols, and one for MQTT gives way.
        let claims = |name: ListenerName| name != ListenerName::Auto && !name.is_of_mqtt();
        lists.retain(|(name, _)| name.parse().is_ok_and(claims));
        let ports = lists
            .into_iter()
            .flat_map(|(name, it)| numbers(it).into_iter().map(|port| (name.into(), port)));
        ports.collect()
    }
}
