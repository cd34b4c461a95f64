//! `<destinationPolicy>`.

use toml::{Table, Value};

use super::beans::NO_CLASSES;
use super::element::{CONTAINER, USUAL, XmlElement};
use super::translator::XmlType::{self, Bytes, Count, Flag, Fraction, Signed, Size, Text};
use super::translator::{XmlTranslator, snake_case};

const POLICIES: &str = "activemq.policies";

const ATTRIBUTES: &[(&str, XmlType)] = &[
    ("prioritizedMessages", Flag),
    ("allConsumersExclusiveByDefault", Flag),
    ("memoryLimit", Bytes),
    ("producerFlowControl", Flag),
    ("sendFailIfNoSpace", Flag),
    ("sendFailIfNoSpaceAfterTimeout", Count),
    ("alwaysRetroactive", Flag),
    ("sendAdvisoryIfNoConsumers", Flag),
    ("advisoryForDelivery", Flag),
    ("advisoryForDispatched", Flag),
    ("advisoryForConsumed", Flag),
    ("advisoryForDiscardingMessages", Flag),
    ("advisoryForSlowConsumers", Flag),
    ("advisoryForFastProducers", Flag),
    ("advisoryWhenFull", Flag),
    ("includeBodyForAdvisory", Flag),
];

const DISPATCH: [(&str, XmlType); 9] = [
    ("queuePrefetch", Size),
    ("queueBrowserPrefetch", Size),
    ("topicPrefetch", Size),
    ("durableTopicPrefetch", Size),
    ("usePrefetchExtension", Flag),
    ("useConsumerPriority", Flag),
    ("strictOrderDispatch", Flag),
    ("consumersBeforeDispatchStarts", Size),
    ("timeBeforeDispatchStarts", Size),
];

impl XmlTranslator<'_> {
    pub(super) fn read_policies(&mut self, broker: &XmlElement) {
        let period = self.value(broker, "schedulePeriodForDestinationPurge", Count, POLICIES);
        let collects = period.is_some_and(|ms| ms.as_integer() > Some(0));
        let is_entry = |element: &&XmlElement| element.name == "policyEntry";
        let listed = broker.inside("destinationPolicy/policyMap/policyEntries");
        for entry in listed.into_iter().filter(is_entry) {
            let patterns = self.patterns(entry, POLICIES);
            if !patterns.is_empty() {
                let table = self.policy(entry, collects);
                let tables = self.for_each_pattern(entry, patterns, &table);
                self.append(POLICIES, tables, entry);
            } else if ["tempQueue", "tempTopic"]
                .iter()
                .any(|it| entry.attribute(it).is_some())
            {
                entry.omit("temporary destinations have no policies");
            } else {
                self.refuse_without_patterns(entry);
            }
        }
        let defaults = broker.inside("destinationPolicy/policyMap/defaultEntry");
        for entry in defaults.into_iter().filter(is_entry) {
            entry.ignore_attributes("queue topic", "the default entry is for all destinations");
            let table = self.policy(entry, collects);
            self.append(POLICIES, [table], entry);
        }
        // Troika limits the pending messages of a topic without an entry. ActiveMQ does not.
        let is_for_all_topics = |entry: &Value| match entry.get("topic") {
            Some(pattern) => pattern.as_str() == Some(">"),
            None => entry.get("queue").is_none(),
        };
        let entries = self.settings.get(POLICIES).and_then(Value::as_array);
        if !entries.is_some_and(|entries| entries.iter().any(is_for_all_topics)) {
            let all = Table::from_iter([("topic".to_owned(), ">".into())]);
            self.append(POLICIES, [all], broker);
        }
    }

    /// Lets all destinations discard their dead letters.
    pub(super) fn discard_dead_letters(&mut self, plugin: &XmlElement) {
        let known = self.settings.get(POLICIES).and_then(Value::as_array);
        let mut entries = Vec::from_iter(
            known
                .into_iter()
                .flatten()
                .filter_map(Value::as_table)
                .cloned(),
        );
        if entries
            .iter()
            .all(|it| it.contains_key("queue") || it.contains_key("topic"))
        {
            entries.push(Table::new());
        }
        let strategy = Table::from_iter([("strategy".to_owned(), "discarding".into())]);
        for entry in &mut entries {
            entry.insert("dead_letter".into(), strategy.clone().into());
        }
        self.set(POLICIES, entries, plugin);
        plugin.take_whole(POLICIES);
    }

    /// `collects`: the broker looks for idle destinations.
    fn policy(&self, entry: &XmlElement, collects: bool) -> Table {
        let mut table = self.table(entry, ATTRIBUTES, POLICIES);
        for (name, kind) in DISPATCH {
            let value = self.value_or_omit(entry, name, kind, POLICIES);
            table.extend(value.map(|value| (snake_case(name), value)));
        }
        // Like the second timeout, this is the spelling of old versions.
        let is_advised = self.value(entry, "advisdoryForFastProducers", Flag, POLICIES);
        table.extend(is_advised.map(|it| ("advisory_for_fast_producers".to_owned(), it)));
        let timeouts = ["inactiveTimeoutBeforeGC", "inactiveTimoutBeforeGC"];
        if collects {
            table.extend(self.table(entry, &[("gcInactiveDestinations", Flag)], POLICIES));
            let values = timeouts.map(|name| self.value(entry, name, Count, POLICIES));
            let values = values.into_iter().flatten();
            table.extend(values.map(|ms| ("inactive_timeout_before_gc".to_owned(), ms)));
        } else {
            let why = "as in ActiveMQ, it needs schedulePeriodForDestinationPurge of <broker>";
            entry.ignore_attributes("gcInactiveDestinations", why);
            entry.ignore_attributes(&timeouts.join(" "), why);
        }
        for part in &entry.children {
            self.read_policy_part(part, &mut table);
        }
        table
    }

    /// Each part has one element, whose name chooses the strategy.
    fn read_policy_part(&self, part: &XmlElement, table: &mut Table) {
        match &*part.name {
            // Its content is read with the network connectors.
            "networkBridgeFilterFactory" => return part.take(CONTAINER),
            "slowConsumerStrategy" => {
                // The catalog has the other strategies.
                if let Some(chosen) = part.named("abortSlowAckConsumerStrategy").next() {
                    part.take(CONTAINER);
                    self.read_slow_ack(chosen, table);
                }
                return;
            }
            "deadLetterStrategy"
            | "subscriptionRecoveryPolicy"
            | "pendingMessageLimitStrategy"
            | "pendingQueuePolicy"
            | "dispatchPolicy"
            | "messageEvictionStrategy" => part.take(CONTAINER),
            _ => return,
        }
        for chosen in &part.children {
            let entry = match (&*part.name, &*chosen.name) {
                ("deadLetterStrategy", _) => self
                    .dead_letter(chosen)
                    .map(|it| ("dead_letter", it.into())),
                ("subscriptionRecoveryPolicy", _) => self
                    .recovery(chosen)
                    .map(|it| ("subscription_recovery", it.into())),
                (_, "constantPendingMessageLimitStrategy") => {
                    chosen.take(POLICIES);
                    let limit = self.value(chosen, "limit", Count, POLICIES);
                    limit.map(|limit| ("pending_message_limit", limit))
                }
                (_, "prefetchRatePendingMessageLimitStrategy") => {
                    chosen.take(POLICIES);
                    let factor = self.value(chosen, "multiplier", Fraction, POLICIES);
                    let factor = factor.and_then(|it| it.as_float()).unwrap_or(0.5);
                    let percent = (factor * 100.0).round() as i64;
                    (percent >= 0).then(|| ("pending_message_limit_percent", percent.into()))
                }
                (_, "vmQueueCursor") => {
                    chosen.take(POLICIES);
                    Some(("vm_queue_cursor", true.into()))
                }
                (_, name) => {
                    match name {
                        "roundRobinDispatchPolicy"
                        | "strictOrderDispatchPolicy"
                        | "simpleDispatchPolicy"
                        | "oldestMessageEvictionStrategy" => chosen.take(USUAL),
                        _ => omit_unless_listed(chosen),
                    }
                    None
                }
            };
            table.extend(entry.map(|(key, value)| (key.to_owned(), value)));
        }
    }

    /// ActiveMQ marks a consumer as slow at one check, and ends it at a later one. Troika has the sum of these times.
    fn read_slow_ack(&self, chosen: &XmlElement, table: &mut Table) {
        chosen.take(POLICIES);
        chosen.ignore_attributes("name", "it names an MBean");
        let number = |name, usual| {
            let value = self.value_or_omit(chosen, name, Signed, POLICIES);
            value.and_then(|it| it.as_integer()).unwrap_or(usual)
        };
        let (silence, period) = (
            number("maxTimeSinceLastAck", 30_000),
            number("checkPeriod", 30_000),
        );
        let limits = [
            number("maxSlowDuration", 30_000),
            number("maxSlowCount", -1).saturating_mul(period.max(0)),
        ];
        if let Some(slowness) = limits.into_iter().filter(|ms| *ms > 0).min() {
            let timeout = silence.max(0).saturating_add(slowness.max(period));
            table.insert("slow_ack_timeout".into(), timeout.into());
        }
        let closes = self.value_or_omit(chosen, "abortConnection", Flag, POLICIES);
        table.extend(closes.map(|it| ("slow_ack_closes_connection".to_owned(), it)));
    }

    fn recovery(&self, chosen: &XmlElement) -> Option<Table> {
        let (policy, attributes): (_, &[_]) = match &*chosen.name {
            "fixedSizedSubscriptionRecoveryPolicy" => ("fixed_size", &[("maximumSize", Bytes)]),
            "fixedCountSubscriptionRecoveryPolicy" => ("fixed_count", &[("maximumSize", Count)]),
            "timedSubscriptionRecoveryPolicy" => ("timed", &[("recoverDuration", Count)]),
            "lastImageSubscriptionRecoveryPolicy" => ("last_image", &[]),
            "noSubscriptionRecoveryPolicy" => ("none", &[]),
            "retainedMessageSubscriptionRecoveryPolicy" => {
                chosen.take(USUAL);
                return None;
            }
            _ => {
                omit_unless_listed(chosen);
                return None;
            }
        };
        let mut table = self.table(chosen, attributes, POLICIES);
        table.insert("policy".into(), policy.into());
        Some(table)
    }

    fn dead_letter(&self, chosen: &XmlElement) -> Option<Table> {
        let common = [
            ("processExpired", Flag),
            ("processNonPersistent", Flag),
            ("expiration", Count),
        ];
        let individual = [
            ("queuePrefix", Text),
            ("queueSuffix", Text),
            ("topicPrefix", Text),
            ("topicSuffix", Text),
            ("destinationPerDurableSubscriber", Flag),
        ];
        let (strategy, own): (_, &[_]) = match &*chosen.name {
            "sharedDeadLetterStrategy" => ("shared", &[]),
            "individualDeadLetterStrategy" => ("individual", &individual),
            "discarding" | "discardingDeadLetterStrategy" => ("discarding", &[]),
            _ => {
                omit_unless_listed(chosen);
                return None;
            }
        };
        let mut table = self.table(chosen, &[&common, own].concat(), POLICIES);
        table.insert("strategy".into(), strategy.into());
        let mut queue = self.text(chosen, "deadLetterQueue", POLICIES);
        for target in chosen.inside("deadLetterQueue") {
            if target.name == "queue" {
                target.take(POLICIES);
                queue = self.required(target, "physicalName", POLICIES);
            }
        }
        if let Some(name) = queue {
            let name = name.strip_prefix("queue://").unwrap_or(&name);
            table.insert("dead_letter_queue".into(), name.into());
        }
        Some(table)
    }
}

/// For a strategy that Troika lacks.
fn omit_unless_listed(chosen: &XmlElement) {
    if !chosen.is_listed() {
        chosen.omit(&format!("{NO_CLASSES}, and uses the default strategy"));
    }
}
