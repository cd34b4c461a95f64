//! `<broker>`: its attributes, its stores and its destinations.

use super::beans::NO_CLASSES;
use super::element::{CONTAINER, XmlElement};
use super::translator::XmlType::{Count, Flag};
use super::translator::{XmlTranslator, parts};
use crate::activemq::fits_broker_name;
use crate::foreign::KeyOutcome::{Changed, Omitted, Refused, WithoutEffect};

pub(super) const TUNING: &str = "it tunes a part of ActiveMQ that Troika does not have";
pub(super) const MISSING: &str = "Troika does not have this";

const BROKER_NAME: &str = "activemq.broker_name";
const NO_JMX: &str = "Troika has no JMX; Jolokia is at listeners.activemq_api";
const OWN_STORE: &str = "Troika keeps messages in data_dir, and does not read or lock ActiveMQ's store; a pair \
                         that shares one needs standby = true";
const REPLICATION: &str =
    "this broker is one of several; use a cluster of Troika, or standby = true";

const TUNING_ATTRIBUTES: &str = "useShutdownHook useLoggingForShutdownErrors systemExitOnShutdown \
    systemExitOnShutdownExitCode startAsync start restartAllowed dedicatedTaskRunner taskRunnerPriority \
    persistenceThreadPriority cacheTempDestinations timeBeforePurgeTempDestinations enableStatistics \
    splitSystemUsageForProducersConsumers producerSystemUsagePortion consumerSystemUsagePortion \
    maxPurgedDestinationsPerSweep offlineDurableSubscriberTaskSchedule monitorConnectionSplits \
    useLocalHostBrokerName adjustUsageLimits diskUsageCheckRegrowThreshold schedulePeriodForDiskUsageCheck \
    storeOpenWireVersion networkConnectorStartAsync supportFailOver mbeanInvocationTimeout \
    useAuthenticatedPrincipalForJMSXUserID populateUserNameInMBeans brokerId brokerObjectName \
    destroyApplicationContextOnStop destroyApplicationContextOnShutdown vmConnectorURI";

impl XmlTranslator<'_> {
    pub(super) fn read_broker(&mut self, broker: &XmlElement) {
        broker.take("this server");
        self.read_broker_attributes(broker);
        for child in &broker.children {
            match &*child.name {
                "managementContext" => child.ignore(NO_JMX),
                "shutdownHooks" | "ioExceptionHandler" | "taskRunnerFactory" => {
                    child.ignore(NO_CLASSES);
                }
                "tempDataStore" | "jobSchedulerStore" => child.ignore(OWN_STORE),
                "memoryManager" | "producerSystemUsage" | "consumerSystemUsage" => {
                    child.ignore(TUNING);
                }
                "persistenceAdapter" | "persistenceFactory" => read_stores(child),
                "jmsBridgeConnectors" | "proxyConnectors" | "services"
                    if child.children.is_empty() =>
                {
                    child.take(CONTAINER);
                }
                "jmsBridgeConnectors" | "proxyConnectors" => {
                    child.take(CONTAINER);
                    child.children.iter().for_each(|it| it.refuse(MISSING));
                }
                "services" | "messageAuthorizationPolicy" => child.refuse(NO_CLASSES),
                "masterConnector" => child.refuse(REPLICATION),
                // The others are read below, or unknown.
                _ => {}
            }
        }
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
        broker.ignore_attributes(TUNING_ATTRIBUTES, TUNING);
        broker.ignore_attributes("useJmx", NO_JMX);
        broker.ignore_attributes(
            "dataDirectory dataDirectoryFile tmpDataDirectory schedulerDirectory schedulerDirectoryFile",
            "Troika keeps all data in data_dir",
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
        for (name, why) in [
            ("persistent", "persistent messages are always stored"),
            ("advisorySupport", "advisories are always sent"),
        ] {
            self.expect(broker, name, true, WithoutEffect(why.into()));
        }
        for (name, usual) in [
            ("deleteAllMessagesOnStartup", false),
            ("deleteAllScheduledMessagesOnStartup", false),
            ("allowTempAutoCreationOnSend", false),
            ("rejectDurableConsumers", false),
            ("useTempMirroredQueues", false),
            ("useVirtualDestSubs", false),
            ("useVirtualDestSubsOnCreation", false),
            ("anonymousProducerAdvisorySupport", false),
            ("keepDurableSubsActive", true),
            ("rollbackOnlyOnAsyncException", true),
        ] {
            self.expect(broker, name, usual, Omitted(MISSING.into()));
        }
        let unproven =
            "Troika sets JMSXUserID only if the sender names a user, so a message may have none";
        self.expect(
            broker,
            "populateJMSXUserID",
            false,
            Refused(unproven.into()),
        );
        for name in [
            "waitForSlave",
            "shutdownOnMasterFailure",
            "shutdownOnSlaveFailure",
            "passiveSlave",
        ] {
            self.expect(broker, name, false, Refused(REPLICATION.into()));
        }
        broker.mark_attributes("masterConnectorURI", &Refused(REPLICATION.into()));

        // Spring's short forms of the elements with these names.
        let as_element = Refused("write it as an element".into());
        broker.mark_attributes(
            "plugins transportConnectorURIs networkConnectorURIs sslContext",
            &as_element,
        );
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
        destination.ignore_attributes(
            "name",
            "it names the bean; physicalName names the destination",
        );
        self.required(destination, "physicalName", ours)
    }
}

fn read_stores(adapter: &XmlElement) {
    adapter.take(CONTAINER);
    for store in &adapter.children {
        if matches!(
            &*store.name,
            "kahaDB"
                | "mKahaDB"
                | "levelDB"
                | "amqPersistenceAdapter"
                | "amqPersistenceAdapterFactory"
                | "kahaPersistenceAdapter"
                | "memoryPersistenceAdapter"
        ) {
            store.ignore(OWN_STORE);
        }
        for part in store.descendants() {
            match &*part.name {
                "replicatedLevelDB" | "locker" => part.refuse(REPLICATION),
                "jdbcPersistenceAdapter" | "journalPersistenceAdapterFactory" | "journaledJDBC" => {
                    part.refuse(
                        "Troika keeps no messages in a database, and takes no lock there; remove this, and \
                         use a cluster or standby = true for a pair",
                    );
                }
                _ => {}
            }
        }
    }
}
