//! `<broker>`: its attributes and its destinations.

use super::element::{CONTAINER, XmlElement};
use super::translator::XmlType::{Count, Flag};
use super::translator::{XmlTranslator, parts};
use crate::activemq::fits_broker_name;
use crate::foreign::KeyOutcome::{Changed, Refused};

const BROKER_NAME: &str = "activemq.broker_name";
const OWN_STORE: &str = "Troika keeps all data in data_dir";

impl XmlTranslator<'_> {
    pub(super) fn read_broker(&mut self, broker: &XmlElement) {
        broker.take("this server");
        self.read_broker_attributes(broker);
        for child in &broker.children {
            match &*child.name {
                "tempDataStore" | "jobSchedulerStore" => child.ignore(OWN_STORE),
                "jmsBridgeConnectors" | "proxyConnectors" => child.take(CONTAINER),
                "services" if child.children.is_empty() => child.take(CONTAINER),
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
                let how = format!("as in ActiveMQ, the name is {fitting}");
                broker.mark_attributes("brokerName", &Changed(how));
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
        let timeout = "activemq.offline_durable_subscriber_timeout";
        self.copy(broker, "offlineDurableSubscriberTimeout", Count, timeout);
    }

    fn read_destinations(&mut self, broker: &XmlElement) {
        for destination in broker.inside("destinations") {
            let key = match &*destination.name {
                "queue" => "activemq.queues",
                "topic" => "activemq.topics",
                _ => continue,
            };
            destination.take(key);
            if let Some(names) = self.physical_name(destination, key) {
                self.append(key, parts(&names), destination);
            }
        }
    }

    /// Of a `<queue>` or `<topic>`.
    pub(super) fn physical_name(&self, destination: &XmlElement, ours: &str) -> Option<String> {
        self.required(destination, "physicalName", ours)
    }
}
