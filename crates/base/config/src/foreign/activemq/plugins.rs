//! `<plugins>`, except those of `security`.

use toml::Table;

use super::beans::NO_CLASSES;
use super::element::{USUAL, XmlElement};
use super::translator::XmlTranslator;
use super::translator::XmlType::{self, Count, Flag, Fraction, Signed};

const STATISTICS: &str = "activemq.statistics_plugin";
const FORCE_PERSISTENT: &str = "activemq.force_persistent";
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
                    self.set(TIME_STAMPING, table, plugin);
                }
                "redeliveryPlugin" => self.read_redelivery(plugin),
                "forcePersistencyModeBrokerPlugin" => {
                    plugin.take(FORCE_PERSISTENT);
                    match self.flag(plugin, "persistenceFlag", FORCE_PERSISTENT) {
                        Some(true) => self.set(FORCE_PERSISTENT, true, plugin),
                        Some(false) | None => plugin.omit(
                            "persistent messages are always stored; let producers send others",
                        ),
                    }
                }
                "discardingDLQBrokerPlugin" => {
                    let drops_all = self.value_or_omit(plugin, "dropAll", Flag, USUAL);
                    // Without `dropAll`, it drops only what `dropOnly` matches, and the catalog has it.
                    if plugin.attribute("dropAll").is_none() || drops_all == Some(true.into()) {
                        self.discard_dead_letters(plugin);
                    }
                }
                "bean" => plugin.refuse(&format!(
                    "{NO_CLASSES}, and a plugin may be one of security"
                )),
                // The others are of security or of virtual topics, or in the catalog.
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
                self.refuse_without_patterns(policy);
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
        self.table(policy, REDELIVERY_ATTRIBUTES, REDELIVERY)
    }
}
