//! `<destinationInterceptors>`: virtual topics, composite destinations and mirrored queues.

use toml::Table;

use super::broker::MISSING;
use super::element::{CONTAINER, XmlElement};
use super::translator::XmlType::{Flag, Text};
use super::translator::{XmlTranslator, parts};
use crate::foreign::KeyOutcome::Omitted;

const VIRTUAL_TOPICS: &str = "activemq.virtual_topics";
const COMPOSITES: &str = "activemq.composite_destinations";
const MIRRORS: &str = "activemq.mirrored_queues";
const ATOMIC: &str = "all copies of a message are stored at once";

impl XmlTranslator<'_> {
    pub(super) fn read_interceptors(&mut self, broker: &XmlElement) {
        let interceptors = broker.inside("destinationInterceptors");
        if interceptors.is_empty() {
            if self.flag(broker, "useVirtualTopics", VIRTUAL_TOPICS) == Some(false) {
                self.append(VIRTUAL_TOPICS, Vec::<Table>::new(), broker);
            }
            if self.flag(broker, "useMirroredQueues", MIRRORS) == Some(true) {
                self.set(MIRRORS, Table::new(), broker);
            }
            return;
        }
        let why = "as in ActiveMQ, <destinationInterceptors> replaces it";
        broker.ignore_attributes("useVirtualTopics useMirroredQueues", why);
        self.append(VIRTUAL_TOPICS, Vec::<Table>::new(), broker);
        for interceptor in interceptors {
            match &*interceptor.name {
                "virtualDestinationInterceptor" => {
                    interceptor.take(CONTAINER);
                    for destination in interceptor.inside("virtualDestinations") {
                        self.read_virtual_destination(destination);
                    }
                }
                "mirroredQueue" => {
                    let table =
                        self.table(interceptor, &[("prefix", Text), ("postfix", Text)], MIRRORS);
                    interceptor.ignore_attributes("copyMessage", "the topic always gets a copy");
                    self.set(MIRRORS, table, interceptor);
                }
                _ => {}
            }
        }
    }

    fn read_virtual_destination(&mut self, destination: &XmlElement) {
        destination.ignore_attributes("concurrentSend transactedSend", ATOMIC);
        match &*destination.name {
            "virtualTopic" => {
                let known = [
                    ("name", Text),
                    ("prefix", Text),
                    ("postfix", Text),
                    ("selectorAware", Flag),
                ];
                let table = self.table(destination, &known, VIRTUAL_TOPICS);

                for (name, usual) in [
                    ("setOriginalDestination", true),
                    ("dropOnResourceLimit", false),
                    ("local", false),
                ] {
                    self.expect(destination, name, usual, Omitted(MISSING.into()));
                }
                self.append(VIRTUAL_TOPICS, [table], destination);
            }
            "compositeQueue" => self.read_composite(destination, "queue"),
            "compositeTopic" => self.read_composite(destination, "topic"),
            _ => {}
        }
    }

    fn read_composite(&mut self, composite: &XmlElement, kind: &str) {
        let known = [("forwardOnly", Flag), ("sendWhenNotMatched", Flag)];
        let mut table = self.table(composite, &known, COMPOSITES);
        composite.ignore_attributes("copyMessage", "each destination gets a copy");
        let Some(name) = self.required(composite, "name", COMPOSITES) else {
            return;
        };
        let mut targets = Vec::new();
        for target in composite.inside("forwardTo") {
            match &*target.name {
                "queue" | "topic" => {
                    target.take(COMPOSITES);
                    let names = self.physical_name(target, COMPOSITES).unwrap_or_default();
                    let names = parts(&names).map(|name| (&*target.name, name.to_owned()));
                    targets.extend(self.for_each_pattern(target, names.collect(), &Table::new()));
                }
                "filteredDestination" => {
                    let filter = self.table(target, &[("selector", Text)], COMPOSITES);
                    let names = self.patterns(target, COMPOSITES);
                    if names.is_empty() {
                        target.refuse("it needs queue or topic");
                    }
                    targets.extend(self.for_each_pattern(target, names, &filter));
                }
                _ => {}
            }
        }
        table.insert(kind.into(), name.trim().into());
        table.insert("forward_to".into(), targets.into());
        self.append(COMPOSITES, [table], composite);
    }
}
