//! `mqadmin exportMetadata`: the settings of topics and groups as a file, without those of the brokers themselves.

use std::collections::BTreeMap;
use std::env;
use std::path::PathBuf;

use clap::Args;
use declarations::rocketmq::definition::{is_brokers_group, is_brokers_name};
use declarations::rocketmq::topic::group_of;
use remoting::RequestCode;
use remoting::body::{
    SubscriptionGroupConfig, SubscriptionGroupWrapper, TopicConfig, TopicConfigAndMapping,
    TopicList, to_standard_vec,
};
use remoting::json::Json;
use terminal::say::say;

use super::client::AdminClient;
use super::time::now_ms;
use super::topics::indented;
use super::{ChosenBrokers, save};

#[derive(Args)]
pub struct ExportOptions {
    #[command(flatten)]
    brokers: ChosenBrokers,
    /// The folder for the file [default: /tmp/rocketmq/export]
    #[arg(short = 'f', long = "filePath", value_name = "FOLDER")]
    folder: Option<PathBuf>,
    /// Only the topics, as topic.json
    #[arg(short = 't', long = "topic", conflicts_with = "only_groups")]
    only_topics: bool,
    /// Only the groups, as subscriptionGroup.json
    #[arg(short = 'g', long = "subscriptionGroup")]
    only_groups: bool,
    /// Also the topics for retries and dead letters
    #[arg(short = 's', long = "specialTopic")]
    with_special: bool,
}

pub fn metadata(client: &AdminClient, options: &ExportOptions) -> Result<(), String> {
    let masters = options.brokers.masters(client)?;
    let mut members = vec![member("exportTime", &now_ms())];
    if !options.only_topics {
        members.push(member("subscriptionGroupTable", &groups(client, &masters)?));
    }
    if !options.only_groups {
        let mut topics = topics(client, &masters)?;
        topics.retain(|name, _| options.with_special || group_of(name).is_none());
        members.push(member("topicConfigTable", &topics));
    }
    let name = match (options.only_topics, options.only_groups) {
        (true, _) => "topic.json",
        (_, true) => "subscriptionGroup.json",
        _ => "metadata.json",
    };
    let usual = env::temp_dir().join("rocketmq/export");
    let text = indented(&format!("{{{}}}", members.join(",")));
    let folder = options.folder.as_ref().unwrap_or(&usual);
    say!("export {} success", save(folder, name, text.as_bytes())?);
    Ok(())
}

fn member(key: &str, value: &impl Json) -> String {
    let value = to_standard_vec(value);
    format!("\"{key}\":{}", String::from_utf8_lossy(&value))
}

/// As in Apache's tool, the queues of all masters add up.
fn topics(
    client: &AdminClient,
    masters: &[String],
) -> Result<BTreeMap<String, TopicConfig>, String> {
    let mut found = BTreeMap::<String, TopicConfig>::new();
    for at in masters {
        let all: TopicConfigAndMapping = client.read(at, RequestCode::GetAllTopicConfig, &[])?;
        let own: TopicList = client.read(at, RequestCode::GetSystemTopicListFromBroker, &[])?;
        for (name, mut it) in all.topic_config_table {
            if let Some(other) = found.get(&name) {
                it.read_queue_nums = it.read_queue_nums.saturating_add(other.read_queue_nums);
                it.write_queue_nums = it.write_queue_nums.saturating_add(other.write_queue_nums);
            }
            if !is_brokers_name(&name) && !own.topic_list.contains(&name) {
                found.insert(name, it);
            }
        }
    }
    Ok(found)
}

/// The queues for retries of all masters add up.
fn groups(
    client: &AdminClient,
    masters: &[String],
) -> Result<BTreeMap<String, SubscriptionGroupConfig>, String> {
    let mut found = BTreeMap::<String, SubscriptionGroupConfig>::new();
    for at in masters {
        let all: SubscriptionGroupWrapper =
            client.read(at, RequestCode::GetAllSubscriptionGroupConfig, &[])?;
        for (name, mut it) in all.subscription_group_table {
            let others = found.get(&name).map_or(0, |other| other.retry_queue_nums);
            it.retry_queue_nums = it.retry_queue_nums.saturating_add(others);
            found.insert(name, it);
        }
    }
    found.retain(|name, _| !is_brokers_group(name));
    Ok(found)
}
