//! The ports of RabbitMQ's plugins. Where a port would be more open than its operator believes, it stays closed.

use std::net::{IpAddr, SocketAddr};

use toml::{Table, Value};

use super::{
    ConfLine, ConfTranslator, KeyOutcome, KeyResult, ignored, is_on, mqtt, omitted, stream,
    without_effect,
};
use crate::spelling::may_be_safeguard;
use crate::{FurtherPort, ListenHost, ListenerName};

pub(super) const BIND_OF: &str = "listeners.bind_of";
const FURTHER_OF: &str = "listeners.further_of";

impl<'a> ConfTranslator<'a> {
    /// The value is a port, an address with a port, or `none`.
    pub(super) fn take_plugin_port(
        &mut self,
        ours: &'static str,
        ip: Option<&str>,
        line: &ConfLine,
    ) -> KeyResult {
        if line.value == "none" {
            return self.set(ours, false, line);
        }
        let (ip, port) = match (
            line.value.parse::<SocketAddr>(),
            line.value.rsplit_once(':'),
        ) {
            (Ok(address), _) => (Some(address.ip().to_string()), Ok(address.port())),
            (Err(_), Some((ip, port))) => (Some(ip.to_owned()), port.parse()),
            (Err(_), None) => (ip.map(String::from), line.value.parse::<u16>()),
        };
        let (Ok(port), true) = (port, ip.iter().all(|ip| ip.parse::<IpAddr>().is_ok())) else {
            return self.keep_closed(ours, line);
        };
        if ListenerName::of_key(ours).is_some_and(ListenerName::is_tls)
            && !self.has_certificate_for(ours)
        {
            return without_effect("there is no certificate in ssl_options");
        }
        match self
            .translation
            .get(ours)
            .and_then(|known| known.as_integer())
        {
            Some(known) if known != i64::from(port) && line.key.contains(".listeners.") => {
                // As for the first port, only `listeners.bind` opens it to all addresses.
                let ip = ip.and_then(|ip| ip.parse::<IpAddr>().ok());
                let host = ip
                    .filter(|ip| !ip.is_unspecified())
                    .map(ListenHost::Address);
                self.add_further_port(ours, &FurtherPort { host, port }, line)
            }
            Some(known) if known != i64::from(port) => {
                without_effect("Troika has one port for this listener")
            }
            Some(_) | None => {
                if let Some(ip) = ip {
                    self.bind_plugin(ours, &ip, line)?;
                }
                self.set(ours, i64::from(port), line)
            }
        }
    }

    /// Adds a port to a listener that has one already.
    pub(super) fn add_further_port(
        &mut self,
        ours: &'static str,
        further: &FurtherPort,
        line: &ConfLine,
    ) -> KeyResult {
        let (name, text) = (ours.trim_start_matches("listeners."), further.to_string());
        let key = FurtherPort::key_for(ours).unwrap_or(FURTHER_OF);
        if key != FURTHER_OF {
            self.add(key, &text, line)?;
        } else if self.listed.insert((key, format!("{name} {text}"))) {
            self.push_entry(key, name, &text, line);
        }
        let is_narrowed = further.host.is_none() && self.bound.contains(ours);
        Ok(if is_narrowed {
            KeyOutcome::Changed(format!(
                "it has the address of {ours}; {key} gives it another"
            ))
        } else {
            KeyOutcome::Taken(key.into())
        })
    }

    /// Adds a text to the list of one listener in a table.
    fn push_entry(&mut self, key: &'static str, listener: &str, text: &str, line: &ConfLine) {
        if self.translation.get(key).is_none() {
            self.translation.set(key, Table::new().into(), &line.place);
        }
        let mut settings = self.translation.settings.iter_mut();
        if let Some((_, Value::Table(table), _)) = settings.find(|(known, ..)| *known == key)
            && let Value::Array(texts) = table.entry(listener).or_insert(Value::Array(Vec::new()))
        {
            texts.push(text.into());
        }
    }

    /// For the plugins whose ports are not opened in any other way.
    pub(super) fn take_port_or_omit(
        &mut self,
        ours: &'static str,
        ip: Option<&str>,
        line: &ConfLine,
    ) -> KeyResult {
        match self.take_plugin_port(ours, ip, line)? {
            // The port stays closed.
            KeyOutcome::WithoutEffect(why) => omitted(&why),
            other => Ok(other),
        }
    }

    /// Turns the refusal of a key of MQTT or streams into closed ports. A safeguard that Troika does not understand
    /// stays refused.
    pub(super) fn soften_for_plugin(
        &mut self,
        outcome: KeyOutcome,
        line: &'a ConfLine,
    ) -> KeyOutcome {
        let ports = [mqtt::ports_of(&line.key), stream::ports_of(&line.key)].concat();
        let is_unknown = outcome == ignored::unknown() || outcome == ignored::of_erlang(&line.key);
        let is_unreadable = matches!(
            (&outcome, is_on(&line.value)),
            (KeyOutcome::Refused(why), Err(unreadable)) if why.starts_with(&unreadable)
        );
        let stops = (is_unknown || is_unreadable) && may_be_safeguard(&line.key);
        match (outcome, ports) {
            (KeyOutcome::Refused(why), ports) if !ports.is_empty() && !stops => {
                self.closed_ports
                    .extend(ports.iter().map(|port| (*port, line)));
                KeyOutcome::Omitted(format!(
                    "{why}. These stay closed unless you set them: {}",
                    ports.join(", ")
                ))
            }
            (outcome, _) => outcome,
        }
    }

    /// Must be called after all else that sets a port of a plugin.
    pub(super) fn close_ports(&mut self) {
        for (port, line) in std::mem::take(&mut self.closed_ports) {
            self.translation.set(port, false.into(), &line.place);
        }
    }

    /// Adds an address to those of a listener.
    pub(super) fn bind_plugin(
        &mut self,
        ours: &'static str,
        ip: &str,
        line: &ConfLine,
    ) -> KeyResult {
        match ip.parse::<IpAddr>() {
            Err(_) => return self.keep_closed(ours, line),
            Ok(ip) if ip.is_unspecified() => return Ok(KeyOutcome::Taken("listeners.bind".into())),
            Ok(_) => {}
        }
        self.bound.insert(ours);
        if self.listed.insert((ours, ip.to_owned())) {
            self.push_entry(BIND_OF, ours.trim_start_matches("listeners."), ip, line);
        }
        Ok(KeyOutcome::Taken(BIND_OF.into()))
    }

    pub(super) fn keep_closed(&mut self, ours: &'static str, line: &ConfLine) -> KeyResult {
        if self.translation.get(ours).is_none() {
            self.set(ours, false, line)?;
        }
        Ok(KeyOutcome::Changed(format!(
            "the port stays closed, because this is no IP address or port; {ours} opens it"
        )))
    }

    /// Web MQTT lends its certificate to no other port.
    pub(super) fn has_certificate_for(&self, ours: &str) -> bool {
        let has_own =
            ours == "listeners.web_mqtt_tls" && self.value("web_mqtt.ssl.certfile").is_some();
        has_own || self.has_certificate()
    }

    pub(super) fn has_certificate(&self) -> bool {
        let keys = [
            "ssl_options.certfile",
            "management.ssl.certfile",
            "management.listener.ssl_opts.certfile",
            "web_stomp.ssl.certfile",
        ];
        keys.iter().any(|key| self.value(key).is_some())
    }
}
