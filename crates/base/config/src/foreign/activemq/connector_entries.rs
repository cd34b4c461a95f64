//! The options of connectors for silent clients and for client ids, which become `openwire.connectors`.

use toml::{Table, Value};

use super::options::ConnectorOptions;
use super::translator::XmlTranslator;
use crate::foreign::KeyOutcome::{self, Omitted, Taken, WithoutEffect};

const ENTRIES: &str = "openwire.connectors";

const DURATION: &str = "max_inactivity_duration";
const DELAY: &str = "max_inactivity_duration_initial_delay";
const GRACE: &str = "heart_beat_grace_percent";
const HEART_BEAT: &str = "default_heart_beat";
const STEALING: &str = "allow_link_stealing";
const KEYS: [&str; 5] = [DURATION, DELAY, GRACE, HEART_BEAT, STEALING];

/// As in ActiveMQ, a negative time is none.
fn milliseconds(text: &str) -> Option<Value> {
    let number: i64 = text.trim().parse().ok()?;
    Some(number.clamp(0, u32::MAX.into()).into())
}

fn percent(factor: &str) -> Option<Value> {
    let factor = factor.parse::<f64>().ok().filter(|it| *it >= 0.0)?;
    Some(i64::from((factor * 100.0).round() as u32).into())
}

fn heart_beat(text: &str) -> Option<Value> {
    let text = text.to_uppercase().replace("%2C", ",");
    let (sends, wants) = text.split_once(',')?;
    Some(vec![milliseconds(sends)?, milliseconds(wants)?].into())
}

impl ConnectorOptions<'_> {
    /// Whether a key of an entry concerns a protocol of this connector.
    fn has_use_for(&self, key: &str) -> bool {
        let serves =
            |protocol| self.listener.starts_with(protocol) || self.listener.starts_with("auto");
        match key {
            DURATION | DELAY => serves("openwire"),
            GRACE | HEART_BEAT => serves("stomp"),
            _ => serves("openwire") || serves("stomp"),
        }
    }

    /// `name` is without `transport.`. `None` for another option.
    pub(super) fn read_entry_option(&mut self, name: &str, text: &str) -> Option<KeyOutcome> {
        let is_on = text.eq_ignore_ascii_case("true");
        let (key, value) = match name {
            "wireFormat.maxInactivityDuration" => (DURATION, milliseconds(text)),
            "wireFormat.maxInactivityDurationInitalDelay" => (DELAY, milliseconds(text)),
            "hbGracePeriodMultiplier" => (GRACE, percent(text)),
            "defaultHeartBeat" => (HEART_BEAT, heart_beat(text)),
            "allowLinkStealing" if is_on && self.has_use_for(STEALING) => {
                (STEALING, Some(true.into()))
            }
            "useInactivityMonitor" if !is_on && self.has_use_for(STEALING) => {
                for key in [DURATION, GRACE] {
                    if self.has_use_for(key) {
                        self.entry.insert(key.into(), 0.into());
                    }
                }
                return Some(Taken(ENTRIES.into()));
            }
            _ => return None,
        };
        Some(match value {
            _ if !self.has_use_for(key) => {
                WithoutEffect("as in ActiveMQ, it is an option of another protocol".into())
            }
            Some(value) => {
                // It does not undo `useInactivityMonitor=false`.
                self.entry.entry(key).or_insert(value);
                Taken(ENTRIES.into())
            }
            None => Omitted("it must be a number, or two with a comma for a heart-beat".into()),
        })
    }
}

impl XmlTranslator<'_> {
    /// The first connector of each protocol gives the entry without a port, so its options also hold if Troika's own
    /// settings move it. A connector that differs from that entry gets one of its own.
    pub(super) fn add_connector_entries(&mut self, served: &[ConnectorOptions<'_>]) {
        let entry_of = |own: Option<&ConnectorOptions<'_>>| {
            let value = |key: &str| {
                let mut all = own.into_iter().chain(served);
                let value = all.find(|it| it.has_use_for(key))?.entry.get(key)?;
                Some((key.to_owned(), value.clone()))
            };
            Table::from_iter(KEYS.into_iter().filter_map(value))
        };
        let usual = entry_of(None);
        for options in served {
            let mut entry = entry_of(Some(options));
            if entry != usual && options.port != 0 {
                entry.insert("port".into(), i64::from(options.port).into());
                self.append(ENTRIES, [entry], options.connector);
            }
        }
        if let Some(first) = served.first().filter(|_| !usual.is_empty()) {
            self.append(ENTRIES, [usual], first.connector);
        }
    }
}
