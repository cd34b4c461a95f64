//! `<broker>`: its attributes and its destinations.

use super::element::{CONTAINER, XmlElement};
use super::translator::XmlType::{Count, Flag};
use super::translator::{XmlTranslator, qualified_parts};
use crate::activemq::{ADVISORY, fits_broker_name, has_wildcard};
use crate::foreign::KeyOutcome::{Changed, Omitted, Refused, Taken};
use crate::foreign::java_options::JMX_PORT;
use crate::foreign::reasons::{NO_VARIABLE, UNNOTICED};

const BROKER_NAME: &str = "activemq.broker_name";
const OWN_STORE: &str = "Troika keeps all data in data_dir";
const NO_JMX_PORT: &str =
    "Troika has no JMX port; let monitoring use Jolokia at listeners.activemq_api";
const USER_ID: &str = "openwire.populate_user_id";

impl XmlTranslator<'_> {
    pub(super) fn read_broker(&mut self, broker: &XmlElement) {
        broker.take("this server");
        self.read_broker_attributes(broker);
        for child in &broker.children {
            match &*child.name {
                "tempDataStore" | "jobSchedulerStore" => child.ignore(OWN_STORE),
                "jmsBridgeConnectors" | "proxyConnectors" => child.take(CONTAINER),
                "services" if child.children.is_empty() => child.take(CONTAINER),
                "managementContext" if self.opens_jmx_port(broker, child) => {
                    child.omit(NO_JMX_PORT)
                }
                // The others are read below, or in the catalog.
                _ => {}
            }
        }
        let name = self.settings.get(BROKER_NAME).and_then(|it| it.as_str());
        let name = name.unwrap_or("localhost").to_owned();
        self.read_stores(broker, &name);
        self.read_connectors(broker);
        self.read_networks(broker);
        self.read_destinations(broker);
        self.read_usage(broker);
        self.read_policies(broker);
        self.read_interceptors(broker);
        let plugins = broker.inside("plugins");
        self.read_security(broker, &plugins);
        self.read_plugins(&plugins);
        self.read_user_id(broker);
    }

    /// Notes what Java's options and the start scripts say in vain.
    pub(super) fn note_start_options(&mut self) {
        if let Some(port) = self.placeholders.of_system.get(JMX_PORT) {
            let outcome = Omitted(NO_JMX_PORT.into());
            self.settings.note(&port.place, JMX_PORT, outcome);
        }
        if let Some(place) = &self.placeholders.unknown_data {
            let outcome = Omitted(format!("{NO_VARIABLE}in its value is not set"));
            self.settings.note(place, "ACTIVEMQ_DATA", outcome);
        }
    }

    fn opens_jmx_port(&self, broker: &XmlElement, holder: &XmlElement) -> bool {
        let opens = |context: &XmlElement| self.has_flag(context, "createConnector", true);
        !self.has_flag(broker, "useJmx", false) && holder.children.iter().any(opens)
    }

    /// Must follow the connectors and the plugins.
    fn read_user_id(&mut self, broker: &XmlElement) {
        const NAME: &str = "populateJMSXUserID";
        if self.flag(broker, NAME, USER_ID) != Some(true) {
            return;
        }
        self.set(USER_ID, true, broker);
        let how = if !self.has_security_plugin {
            "a client that needs no password has the name anonymous"
        } else if self.connectors_beyond_jms().next().is_some() {
            "a message of an AMQP or MQTT client has a JMSXUserID only if its sender names one"
        } else {
            return;
        };
        broker.mark_attributes(NAME, &Changed(how.into()));
    }

    fn read_broker_attributes(&mut self, broker: &XmlElement) {
        broker.ignore_attributes(
            "dataDirectory dataDirectoryFile tmpDataDirectory schedulerDirectory schedulerDirectoryFile",
            OWN_STORE,
        );
        if let Some(name) = self.text(broker, "brokerName", BROKER_NAME) {
            let fitting = name.replace(|c| !fits_broker_name(c), "_");
            if name.is_empty() {
                broker.mark_attributes("brokerName", &Refused("it is empty".into()));
            } else if fitting != name {
                let how = format!("{BROKER_NAME}: as in ActiveMQ, the name is {fitting}");
                broker.mark_attributes("brokerName", &Taken(how));
            }
            self.set(BROKER_NAME, fitting, broker);
        }
        self.copy(broker, "schedulerSupport", Flag, "activemq.scheduler");
        self.copy(
            broker,
            "maxSchedulerRepeatAllowed",
            Count,
            "activemq.scheduler_repeat_max",
        );
        let key = "openwire.advisory_support";
        if self.value_or_omit(broker, "advisorySupport", Flag, key) == Some(false.into()) {
            self.set(key, false, broker);
        }
        let key = "openwire.scope_xa_by_user";
        if self
            .flag(broker, "scopeXaTransactionsByUser", key)
            .unwrap_or_else(|| self.is_since_6_4())
        {
            self.set(key, true, broker);
        }
        let timeout = "activemq.offline_durable_subscriber_timeout";
        self.copy(broker, "offlineDurableSubscriberTimeout", Count, timeout);
    }

    fn read_destinations(&mut self, broker: &XmlElement) {
        let key_of = |kind: &str| match kind {
            "queue" => Some("activemq.queues"),
            "topic" => Some("activemq.topics"),
            _ => None,
        };
        for destination in broker.inside("destinations") {
            let Some(key) = key_of(&destination.name) else {
                continue;
            };
            destination.take(key);
            let all = self.physical_names(destination, key).into_iter();
            let (advisories, names): (Vec<_>, Vec<_>) =
                all.partition(|(kind, name)| *kind == "topic" && name.starts_with(ADVISORY));
            let (patterns, names): (Vec<_>, Vec<_>) =
                names.into_iter().partition(|(_, name)| has_wildcard(name));
            if !patterns.is_empty() {
                let why = format!(
                    "{UNNOTICED}a name with a wildcard is no destination; the others are created"
                );
                destination.mark_attributes("physicalName", &Changed(why));
            } else if names.is_empty() && !advisories.is_empty() {
                destination
                    .ignore("advisory topics need no declaration, and no right to create them");
            }
            for (kind, name) in names {
                self.append(key_of(kind).unwrap_or(key), [name], destination);
            }
        }
    }

    /// The kind and the name of each destination that a `<queue>` or `<topic>` stands for. Options after a `?` are for
    /// the clients that use such an object, so a broker has no use for them.
    pub(super) fn physical_names<'e>(
        &self,
        destination: &'e XmlElement,
        ours: &str,
    ) -> Vec<(&'e str, String)> {
        let text = self.required(destination, "physicalName", ours);
        let text = text.unwrap_or_default();
        let list = text.split('?').next().unwrap_or_default();
        qualified_parts(&destination.name, list).collect()
    }
}
