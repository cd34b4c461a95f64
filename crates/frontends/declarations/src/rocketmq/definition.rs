//! The settings of topics and groups in definitions. They are the JSON objects of Apache's tools and files,
//! without the name.

use broker::topology::{
    AddressSpec, ConsumerGroupSpec, PartitionsSpec, TopologyChange, TopologyScope,
};
use remoting::body::{SubscriptionGroupConfig, TopicConfig, TopicFilterType, from_slice, to_vec};
use remoting::json::Json;
use serde_json::Value;

use super::attributes::{RESERVE_TIME, altered};
use super::group;
use super::group_attributes;
use super::topic::{self, QUEUES_MAX, TopicExtras};

/// Names that Apache's brokers use for their own topics and groups.
const SYSTEM_PREFIXES: [&str; 3] = ["rmq_sys_", "RMQ_SYS_", "CID_RMQ_SYS_"];

fn to_value(config: &impl Json, name_key: &str) -> Value {
    let mut value: Value = serde_json::from_slice(&to_vec(config)).unwrap_or_default();
    if let Some(fields) = value.as_object_mut() {
        fields.remove(name_key);
    }
    value
}

fn of_value<T: Json>(config: &Value) -> Result<T, String> {
    from_slice(config.to_string().as_bytes()).map_err(|error| format!("invalid settings: {error}"))
}

/// Whether a topic or group of this name belongs to a broker.
pub fn is_brokers_name(name: &str) -> bool {
    SYSTEM_PREFIXES.iter().any(|one| name.starts_with(one))
}

/// Whether a group of this name belongs to a broker, or to Apache's tools.
pub fn is_brokers_group(name: &str) -> bool {
    is_brokers_name(name) || group::PREDEFINED.contains(&name)
}

/// Whether it is the topic of an application, and not for retries or dead letters.
pub fn is_exported_topic(spec: &AddressSpec) -> bool {
    let partitions = spec.partitions.as_ref();
    partitions.is_some_and(|partitions| !partitions.system)
        && topic::group_of(&spec.name).is_none()
        && !is_brokers_name(&spec.name)
}

/// By broker group; null where a group lacks the topic.
pub fn topic_settings(spec: &AddressSpec) -> Vec<Value> {
    let settings = |one: &PartitionsSpec| {
        let mut config = topic::config(&spec.name, one);
        // An import would put it into effect, and delete messages.
        if TopicExtras::of(one).has_dormant_reserve {
            config.attributes.remove(RESERVE_TIME);
        }
        to_value(&config, "topicName")
    };
    let groups = spec.partitions_by_group();
    let groups = groups.iter().map(|one| one.as_ref().map(settings));
    groups.map(Option::unwrap_or_default).collect()
}

/// The inverse of [`topic_settings`]. `None` for a topic of the broker.
pub fn defined_topic(
    names: TopologyScope<'_>,
    name: &str,
    settings: &[Value],
) -> Result<Option<AddressSpec>, String> {
    if topic::is_system(names, name) || is_brokers_name(name) {
        return Ok(None);
    }
    if let Some(fault) = topic::name_error(name) {
        return Err(fault.to_owned());
    }
    if settings.iter().all(Value::is_null) {
        return Err("the topic is in no broker group".to_owned());
    }
    let groups = settings.iter().map(|one| match one {
        Value::Null => Ok(None),
        config => partitions(&of_value(config)?).map(Some),
    });
    let groups = groups.collect::<Result<_, String>>()?;
    Ok(Some(topic::spec_in_groups(name, groups)))
}

fn partitions(config: &TopicConfig) -> Result<PartitionsSpec, String> {
    let queues = |count: i32| match (0..=QUEUES_MAX).contains(&count) {
        true => Ok(count.unsigned_abs()),
        false => Err(format!("{count} queues: a topic has 0 to {QUEUES_MAX}")),
    };
    if !(0..16).contains(&config.perm) {
        return Err(format!("the permission {} does not exist", config.perm));
    }
    let mut extras = TopicExtras {
        multi_tag: config.topic_filter_type == Some(TopicFilterType::MultiTag),
        sys_flag: config.topic_sys_flag,
        ..TopicExtras::default()
    };
    for (key, value) in &config.attributes {
        let change = format!("+{}={value}", key.trim_start_matches('+'));
        let added = altered(None, &change).map_err(|why| format!("attribute {key}: {why}"))?;
        extras.attributes.extend(added);
    }
    Ok(PartitionsSpec {
        read: queues(config.read_queue_nums)?,
        write: queues(config.write_queue_nums)?,
        permissions: config.perm.unsigned_abs(),
        ordered: config.order,
        system: false,
        attributes: extras.encode(),
    })
}

pub fn group_settings(spec: &ConsumerGroupSpec) -> Value {
    let mut config: SubscriptionGroupConfig = from_slice(&spec.config).unwrap_or_default();
    // `mqadmin` can store any number, which an import would refuse.
    config.retry_queue_nums = config.retry_queue_nums.clamp(0, QUEUES_MAX);
    to_value(&config, "groupName")
}

/// The change that gives a group these settings, and the settings that it then has.
pub fn defined_group(name: &str, settings: &Value) -> Result<(TopologyChange, Value), String> {
    if !group::is_legal(name) {
        let max = group::NAME_BYTES_MAX;
        return Err(format!(
            "the name of a group has 1 to {max} letters, digits and any of % | - _"
        ));
    }
    let mut config = SubscriptionGroupConfig {
        group_name: name.to_owned(),
        ..of_value(settings)?
    };
    config.attributes = group_attributes::defined(&config.attributes)?;
    if !(0..=QUEUES_MAX).contains(&config.retry_queue_nums) {
        return Err(format!("retryQueueNums must be 0 to {QUEUES_MAX}"));
    }
    let spec = ConsumerGroupSpec::new(name, to_vec(&config));
    let settings = group_settings(&spec);
    Ok((TopologyChange::SetGroup(spec), settings))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_retention_that_is_in_effect_is_exported() {
        let exported = [false, true].map(|has_dormant_reserve| {
            let extras = TopicExtras {
                attributes: [(RESERVE_TIME.to_owned(), "1".to_owned())].into(),
                has_dormant_reserve,
                ..TopicExtras::default()
            };
            let partitions = PartitionsSpec {
                attributes: extras.encode(),
                ..topic::plain(1, topic::READ)
            };
            let settings = topic_settings(&topic::spec("orders", partitions));
            settings[0]["attributes"].get(RESERVE_TIME).is_some()
        });
        assert_eq!(exported, [true, false]);
    }

    #[test]
    fn an_exported_group_can_be_imported() {
        let config = SubscriptionGroupConfig {
            retry_queue_nums: -1,
            ..SubscriptionGroupConfig::default()
        };
        let settings = group_settings(&ConsumerGroupSpec::new("shop", to_vec(&config)));
        assert_eq!(defined_group("shop", &settings).unwrap().1, settings);
    }
}
