//! `<plugins>`, except those of `security`.

use toml::Table;

use super::beans::NO_CLASSES;
use super::broker::{MISSING, TUNING};
use super::element::XmlElement;
use super::translator::XmlTranslator;
use super::translator::XmlType::{self, Count, Flag, Fraction, Signed};

const STATISTICS: &str = "activemq.statistics_plugin";
const TIME_STAMPING: &str = "activemq.time_stamping_plugin";
const REDELIVERY: &str = "activemq.redelivery_plugin";

const REDELIVERY_ATTRIBUTES: &[(&str, XmlType)] = &[
    ("maximumRedeliveries", Signed),
    ("initialRedeliveryDelay", Count),
    ("redeliveryDelay", Count),
    ("useExponentialBackOff", Flag),
    ("backOffMultiplier", Fraction),
    ("maximumRedeliveryDelay", Signed),
    ("useCollisionAvoidance", Flag),
    ("collisionAvoidancePercent", Count),
];

impl XmlTranslator<'_> {
    pub(super) fn read_plugins(&mut self, plugins: &[&XmlElement]) {
        for plugin in plugins {
            match &*plugin.name {
                "statisticsBrokerPlugin" => {
                    plugin.take(STATISTICS);
                    self.set(STATISTICS, true, plugin);
                }
                "timeStampingBrokerPlugin" => {
                    let known = [
                        ("zeroExpirationOverride", Count),
                        ("ttlCeiling", Count),
                        ("futureOnly", Flag),
                    ];
                    let table = self.table(plugin, &known, TIME_STAMPING);
                    self.expect(
                        plugin,
                        "processNetworkMessages",
                        false,
                        crate::foreign::KeyOutcome::Omitted(MISSING.into()),
                    );
                    self.set(TIME_STAMPING, table, plugin);
                }
                "redeliveryPlugin" => self.read_redelivery(plugin),
                "destinationsPlugin" => plugin.ignore("queues always survive a restart"),
                "loggingBrokerPlugin" => plugin.omit("use `troika trace`, and log.audit_file"),
                "runtimeConfigurationPlugin" => plugin.omit("restart the server after a change"),
                "discardingDLQBrokerPlugin" => plugin.omit("use a policy with <discarding/>"),
                "traceBrokerPathPlugin" => plugin.omit(MISSING),
                "virtualSelectorCacheBrokerPlugin"
                | "forcePersistencyModeBrokerPlugin"
                | "connectionDotFilePlugin"
                | "destinationDotFilePlugin"
                | "multicastTraceBrokerPlugin"
                | "udpTraceBrokerPlugin" => plugin.omit(MISSING),
                // It changes which entries of authorization match.
                "destinationPathSeparatorPlugin" => plugin.refuse("only a dot separates words"),
                "bean" => plugin.refuse(&format!(
                    "{NO_CLASSES}, and a plugin may be one of security"
                )),
                // The others are of security, or unknown.
                _ => {}
            }
        }
    }

    fn read_redelivery(&mut self, plugin: &XmlElement) {
        let known = [
            ("fallbackToDeadLetter", Flag),
            ("sendToDlqIfMaxRetriesExceeded", Flag),
        ];
        let mut table = self.table(plugin, &known, REDELIVERY);
        let mut policies = Vec::new();
        let map = "redeliveryPolicyMap/redeliveryPolicyMap";
        let is_policy = |element: &&XmlElement| element.name == "redeliveryPolicy";
        let listed = plugin.inside(&format!("{map}/redeliveryPolicyEntries"));
        for policy in listed.into_iter().filter(is_policy) {
            let patterns = self.patterns(policy, REDELIVERY);
            if patterns.is_empty() {
                policy.refuse("it needs queue or topic");
            }
            policies.extend(self.for_each_pattern(
                policy,
                patterns,
                &self.redelivery_policy(policy),
            ));
        }
        let defaults = plugin.inside(&format!("{map}/defaultEntry"));
        let defaults = defaults.into_iter().filter(is_policy);
        policies.extend(defaults.map(|policy| self.redelivery_policy(policy)));
        table.insert("policies".into(), policies.into());
        self.set(REDELIVERY, table, plugin);
    }

    fn redelivery_policy(&self, policy: &XmlElement) -> Table {
        policy.ignore_attributes("preDispatchCheck", TUNING);
        self.table(policy, REDELIVERY_ATTRIBUTES, REDELIVERY)
    }
}
