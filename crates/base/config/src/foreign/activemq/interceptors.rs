//! `<destinationInterceptors>`: virtual topics, composite destinations and mirrored queues.

use toml::Table;

use super::element::{CONTAINER, XmlElement};
use super::translator::XmlTranslator;
use super::translator::XmlType::{Flag, Text};
use crate::foreign::KeyOutcome::Changed;

const VIRTUAL_TOPICS: &str = "activemq.virtual_topics";
const COMPOSITES: &str = "activemq.composite_destinations";
const MIRRORS: &str = "activemq.mirrored_queues";
const WITHOUT_CACHE: &str = "Troika remembers no selector of a consumer that is away. So that none misses a message, \
    the queues get all messages, and keep those that no consumer selects";

impl XmlTranslator<'_> {
    pub(super) fn read_interceptors(&mut self, broker: &XmlElement) {
        let plugins = broker.inside("plugins");
        let cache = plugins
            .into_iter()
            .find(|it| it.name == "virtualSelectorCacheBrokerPlugin");
        if let Some(cache) = cache {
            cache.take_whole(
                "fulfilled: a queue of a virtual topic gets its messages also without a consumer",
            );
        }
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
                        self.read_virtual_destination(destination, cache);
                    }
                }
                "mirroredQueue" => {
                    let table =
                        self.table(interceptor, &[("prefix", Text), ("postfix", Text)], MIRRORS);
                    self.set(MIRRORS, table, interceptor);
                }
                _ => {}
            }
        }
    }

    fn read_virtual_destination(&mut self, destination: &XmlElement, cache: Option<&XmlElement>) {
        match &*destination.name {
            "virtualTopic" => {
                let known = [
                    ("name", Text),
                    ("prefix", Text),
                    ("postfix", Text),
                    ("selectorAware", Flag),
                ];
                let mut table = self.table(destination, &known, VIRTUAL_TOPICS);
                if cache.is_some() && table.remove("selector_aware") == Some(true.into()) {
                    destination.mark_attributes("selectorAware", &Changed(WITHOUT_CACHE.into()));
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
        let Some(name) = self.required(composite, "name", COMPOSITES) else {
            return;
        };
        let mut targets = Vec::new();
        for target in composite.inside("forwardTo") {
            match &*target.name {
                "queue" | "topic" => {
                    target.take(COMPOSITES);
                    let names = self.physical_names(target, COMPOSITES);
                    targets.extend(self.for_each_pattern(target, names, &Table::new()));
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
