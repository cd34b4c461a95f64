//! RocketMQ's topics and groups: the categories `topics` and `groups`, which RabbitMQ ignores, and the
//! tables of Apache's files.
//!
//! `mqadmin exportMetadata` and a broker's `topics.json` and `subscriptionGroup.json` have the settings by
//! name. The export of a cluster has the sum of the queues of all its brokers.

use api::ignored::unknown_keys;
use api::rabbitmq::{ExportedGroup, ExportedTopic, RabbitDefinitions};
use broker::topology::{TopologyChange, TopologyScope};
use config::ServerConfig;
use declarations::rocketmq::definition;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::plan::{Plan, PlanContext, read};

/// Apache's tables, with their categories.
pub(super) const TABLES: [(&str, &str); 2] = [
    ("topicConfigTable", "topics"),
    ("subscriptionGroupTable", "groups"),
];
/// Only the export of a cluster has this key.
const EXPORT_TIME: &str = "exportTime";
/// The other keys of Apache's files that say nothing about topics and groups.
pub(super) const DESCRIPTIONS: [&str; 3] = [EXPORT_TIME, "dataVersion", "mappingDataVersion"];
/// Those that do, with what is lost.
pub(super) const UNUSED_TABLES: [(&str, &str); 3] = [
    (
        "forbiddenTable",
        "topics that are forbidden to a group are not imported",
    ),
    ("topicQueueMappingDetailMap", NO_STATIC_TOPICS),
    ("topicQueueMappingInfoMap", NO_STATIC_TOPICS),
];
const NO_STATIC_TOPICS: &str = "static topics are imported as ordinary ones";
const OF_THE_BROKER: &str = "it is left out: the name belongs to the broker";

/// Where RocketMQ's clients work if their user has no home.
#[derive(Clone, Debug)]
pub struct RocketmqPlace {
    pub vhost: String,
    pub broker_groups: usize,
}

impl RocketmqPlace {
    pub fn of(config: &ServerConfig) -> RocketmqPlace {
        RocketmqPlace {
            vhost: config.listeners.remoting_vhost.clone(),
            broker_groups: config.broker.further_groups().len() + 1,
        }
    }
}

impl Default for RocketmqPlace {
    fn default() -> RocketmqPlace {
        RocketmqPlace {
            vhost: "/".to_owned(),
            broker_groups: 1,
        }
    }
}

/// The objects of a category in Apache's table for it.
pub(super) fn of_table(
    document: &Map<String, Value>,
    category: &str,
    place: &RocketmqPlace,
) -> Vec<Value> {
    let tables = TABLES.iter().filter(|(_, known)| *known == category);
    let tables = tables.filter_map(|(table, _)| document.get(*table)?.as_object());
    let objects = tables.flatten().map(|(name, config)| {
        let mut config = config.clone();
        if document.contains_key(EXPORT_TIME) {
            divide_queues(&mut config, place);
        }
        json!({ "name": name, "config": config })
    });
    objects.collect()
}

/// Gives the export of a cluster the numbers of one broker, so that it can be joined with other files.
pub(super) fn divide_export(document: &mut Map<String, Value>, place: &RocketmqPlace) {
    if document.remove(EXPORT_TIME).is_none() {
        return;
    }
    for (table, _) in TABLES {
        if let Some(Value::Object(configs)) = document.get_mut(table) {
            configs
                .values_mut()
                .for_each(|config| divide_queues(config, place));
        }
    }
}

fn divide_queues(config: &mut Value, place: &RocketmqPlace) {
    for key in ["readQueueNums", "writeQueueNums", "retryQueueNums"] {
        if let Some(sum) = config[key].as_u64() {
            config[key] = sum.div_ceil(place.broker_groups as u64).into();
        }
    }
}

/// Adds the topics and groups of a virtual host. `vhost` is the name that they get.
pub(super) fn export(
    scope: TopologyScope<'_>,
    vhost: Option<&str>,
    document: &mut RabbitDefinitions,
) {
    let addresses = scope.addresses().map(|address| &address.spec);
    for spec in addresses.filter(|spec| definition::is_exported_topic(spec)) {
        let settings = definition::topic_settings(spec).into_iter();
        document.topics.get_or_insert_default().push(ExportedTopic {
            vhost: vhost.map(str::to_owned),
            name: spec.name.to_string(),
            broker_groups: settings.map(|one| one.as_object().cloned()).collect(),
        });
    }
    let groups = scope.groups().map(|group| &group.spec);
    for spec in groups.filter(|spec| !definition::is_brokers_group(&spec.name)) {
        let settings = definition::group_settings(spec);
        document.groups.get_or_insert_default().push(ExportedGroup {
            vhost: vhost.map(str::to_owned),
            name: spec.name.to_string(),
            config: settings.as_object().cloned().unwrap_or_default(),
        });
    }
}

/// A topic or a group.
#[derive(Deserialize)]
struct RocketmqDefinition {
    vhost: Option<String>,
    name: String,
    /// For all broker groups.
    config: Option<Map<String, Value>>,
    /// Only of topics.
    broker_groups: Option<Vec<Value>>,
}

impl RocketmqDefinition {
    /// Without a virtual host, it is in the listener's.
    fn scope<'a>(&self, context: &PlanContext<'a>) -> Result<TopologyScope<'a>, String> {
        let named = self.vhost.as_ref().unwrap_or(&context.rocketmq.vhost);
        Ok(context.scope(&Some(named.clone()))?.0)
    }

    /// The keys of `given` that have a value, but no effect.
    fn unused_keys(&self, given: &Value, stored: &Value) -> Option<String> {
        let known: Vec<&str> = stored.as_object()?.keys().map(String::as_str).collect();
        let is_said = |(key, value): &(&String, &Value)| match value {
            Value::Null => false,
            Value::Array(items) => !items.is_empty(),
            Value::String(name) if *name == self.name => !key.ends_with("Name"),
            _ => true,
        };
        let said = given.as_object()?.iter().filter(is_said);
        unknown_keys(said.map(|(key, _)| key), &known)
    }
}

/// An existing topic stays as it is: with fewer queues, consumers would no longer find messages.
pub(super) fn topic(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let topic: RocketmqDefinition = read(object)?;
    let scope = topic.scope(context)?;
    let count = context.rocketmq.broker_groups;
    let given = match (&topic.config, &topic.broker_groups) {
        (Some(_), Some(_)) => return Err("a topic has config or broker_groups, not both".into()),
        (None, Some(groups)) => groups.clone(),
        (config, None) => vec![Value::Object(config.clone().unwrap_or_default()); count],
    };
    let (taken, beyond) = given.split_at(given.len().min(count));
    let Some(spec) = definition::defined_topic(scope, &topic.name, taken)? else {
        return Ok(Plan::lost(OF_THE_BROKER));
    };
    let settings = definition::topic_settings(&spec);
    let mut both = taken.iter().zip(&settings);
    let mut lost = Vec::from_iter(both.find_map(|(one, stored)| topic.unused_keys(one, stored)));
    if !beyond.iter().all(Value::is_null) {
        lost.push(format!(
            "its queues in further broker groups are left out: broker.groups has {count}"
        ));
    }
    let plan = match scope.address(&topic.name) {
        None => Plan::change(scope.namespace(), TopologyChange::DeclareAddress(spec)),
        Some(known) if known.spec.partitions.is_none() => {
            return Err("an AMQP exchange has this name".to_owned());
        }
        Some(known) if definition::topic_settings(&known.spec) == settings => Plan::default(),
        Some(_) => Plan {
            differs: true,
            replacement: Some(TopologyChange::SetPartitions(spec)),
            ..Plan::lost("it exists with other settings, and stays as it is")
        },
    };
    Ok(plan.losing(lost))
}

/// An existing group gets the settings, and keeps its offsets.
pub(super) fn group(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let group: RocketmqDefinition = read(object)?;
    let scope = group.scope(context)?;
    if definition::is_brokers_group(&group.name) {
        return Ok(Plan::lost(OF_THE_BROKER));
    }
    let given = Value::Object(group.config.clone().unwrap_or_default());
    let (change, settings) = definition::defined_group(&group.name, &given)?;
    let plan = Plan::change(scope.namespace(), change);
    Ok(plan.losing(group.unused_keys(&given, &settings)))
}
