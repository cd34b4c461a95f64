//! The commands of `mqadmin` for topics.

use std::collections::{BTreeMap, BTreeSet};
use std::thread;
use std::time::{Duration, Instant};

use clap::{ArgAction, Args};
use declarations::rocketmq::topic::{DEAD_PREFIX, INHERIT, READ, RETRY_PREFIX, TEMPLATE, WRITE};
use remoting::RequestCode;
use remoting::body::{GroupList, MessageQueue, QueueData, TopicConfig, TopicStatsTable, to_vec};
use remoting::java::java_string_hash;
use terminal::say::{complain_plainly, say};

use super::client::{AdminClient, MASTER, at_each, readable};
use super::connection::WAIT_MAX;
use super::java::{USUAL_BUCKETS, java_map, sort_by_hash};
use super::name_servers::{ORDERS, store_order};
use super::queue::{BrokerQueue, share};
use super::table::Table;
use super::time::{TO_THE_MILLISECOND, time_text};
use super::{ChosenBrokers, attribute_changes, boolean};

const ROUTE_CHECK_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Args)]
pub struct UpdateTopicOptions {
    #[command(flatten)]
    brokers: ChosenBrokers,
    /// The topic's name
    #[arg(short = 't', long)]
    topic: String,
    /// Queues that consumers read
    #[arg(short = 'r', long = "readQueueNums", default_value_t = 8)]
    read_queues: i32,
    /// Queues that producers write
    #[arg(short = 'w', long = "writeQueueNums", default_value_t = 8)]
    write_queues: i32,
    /// 2 permits writing, 4 reading, and 6 both
    #[arg(short = 'p', long, default_value_t = 6)]
    perm: u32,
    /// Store the order of the queues at the name servers
    #[arg(short = 'o', long, action = ArgAction::Set, value_parser = boolean, default_value_t = false)]
    order: bool,
    /// Mark it as a unit topic
    #[arg(short = 'u', long, action = ArgAction::Set, value_parser = boolean, default_value_t = false)]
    unit: bool,
    /// Mark it as having a unit subscription
    #[arg(short = 's', long = "hasUnitSub", action = ArgAction::Set, value_parser = boolean, default_value_t = false)]
    has_unit_sub: bool,
    /// Changes such as +message.type=FIFO, separated by commas
    #[arg(short = 'a', long, allow_hyphen_values = true)]
    attributes: Option<String>,
}

#[derive(Args)]
pub struct DeleteTopicOptions {
    /// The topic's name
    #[arg(short = 't', long)]
    topic: String,
    /// The cluster that has the topic
    #[arg(short = 'c', long = "clusterName")]
    cluster: String,
}

#[derive(Args)]
pub struct TopicListOptions {
    /// Also show each topic's cluster and consumer groups
    #[arg(short = 'c', long = "clusterModel")]
    with_groups: bool,
}

#[derive(Args)]
pub struct TopicRouteOptions {
    /// The topic's name
    #[arg(short = 't', long)]
    topic: String,
    /// Print a table instead of JSON
    #[arg(short = 'l', long)]
    list: bool,
}

#[derive(Args)]
pub struct TopicStatusOptions {
    /// The topic's name
    #[arg(short = 't', long)]
    topic: String,
    /// Ask all brokers of this cluster, instead of those in the topic's route
    #[arg(short = 'c', long)]
    cluster: Option<String>,
}

#[derive(Args)]
pub struct PermissionOptions {
    #[command(flatten)]
    brokers: ChosenBrokers,
    /// The topic's name
    #[arg(short = 't', long)]
    topic: String,
    /// 2 permits writing, 4 reading, and 6 both
    #[arg(short = 'p', long, value_parser = clap::value_parser!(i32).range(0..8))]
    perm: i32,
}

#[derive(Args)]
pub struct TopicName {
    /// The topic's name
    #[arg(short = 't', long)]
    topic: String,
}

#[derive(Args)]
pub struct AllocationOptions {
    /// The topic's name
    #[arg(short = 't', long)]
    topic: String,
    /// The consumers, separated by commas
    #[arg(short = 'i', long = "ipList", required = true, value_delimiter = ',')]
    consumers: Vec<String>,
}

/// `changes` are those of the attributes.
fn store(
    client: &AdminClient,
    address: &str,
    config: &TopicConfig,
    changes: &str,
) -> Result<(), String> {
    let fields = [
        ("topic", config.topic_name.as_str()),
        ("defaultTopic", TEMPLATE),
        ("readQueueNums", &config.read_queue_nums.to_string()),
        ("writeQueueNums", &config.write_queue_nums.to_string()),
        ("perm", &config.perm.to_string()),
        ("topicFilterType", "SINGLE_TAG"),
        ("topicSysFlag", &config.topic_sys_flag.to_string()),
        ("order", &config.order.to_string()),
        ("attributes", changes),
    ];
    client
        .call(address, RequestCode::UpdateAndCreateTopic, &fields, &[])
        .map(drop)
}

fn config_text(config: &TopicConfig) -> String {
    let TopicConfig {
        topic_name,
        read_queue_nums,
        write_queue_nums,
        topic_sys_flag,
        order,
        ..
    } = config;
    let letters = [(READ, 'R'), (WRITE, 'W'), (INHERIT, 'X')];
    let perm = letters.map(|(bit, letter)| {
        if config.perm as u32 & bit == 0 {
            '-'
        } else {
            letter
        }
    });
    format!(
        "TopicConfig [topicName={topic_name}, readQueueNums={read_queue_nums}, writeQueueNums={write_queue_nums}, \
         perm={}, topicFilterType=SINGLE_TAG, topicSysFlag={topic_sys_flag}, order={order}, attributes={}]",
        String::from_iter(perm),
        java_map(&config.attributes)
    )
}

pub fn update(client: &AdminClient, options: &UpdateTopicOptions) -> Result<(), String> {
    let UpdateTopicOptions { topic, order, .. } = options;
    let changes = options.attributes.as_deref().unwrap_or_default();
    let (read, write) = (options.read_queues, options.write_queues);
    let config = TopicConfig {
        attributes: attribute_changes(changes)?,
        order: *order,
        perm: options.perm as i32,
        read_queue_nums: read,
        topic_name: topic.clone(),
        topic_sys_flag: i32::from(options.unit) | (i32::from(options.has_unit_sub) << 1),
        write_queue_nums: write,
        ..TopicConfig::default()
    };
    let masters = options.brokers.masters(client)?;
    at_each(&masters, |address| {
        store(client, address, &config, changes)?;
        if *order && options.brokers.cluster().is_none() {
            order_broker(client, options, address)?;
        }
        say!("create topic to {address} success.");
        Ok(())
    })?;
    if let Some(cluster) = options.brokers.cluster().filter(|_| *order) {
        let brokers = client.cluster(cluster)?.into_iter();
        let entries = Vec::from_iter(brokers.map(|it| format!("{}:{write}", it.broker_name)));
        let entries = entries.join(";");
        store_order(client, topic, &entries)?;
        say!("set cluster orderConf. isOrder=true, orderConf=[{entries}]");
    }
    await_route(client, topic, masters.len(), |it| {
        (it.read_queue_nums, it.write_queue_nums) == (read, write)
    });
    say!("{}", config_text(&config));
    Ok(())
}

/// Each broker keeps the topic's other settings. One that lacks the topic gets those of the first.
pub fn update_permission(client: &AdminClient, options: &PermissionOptions) -> Result<(), String> {
    let PermissionOptions { topic, perm, .. } = options;
    let (route, masters) = (client.route(topic)?, options.brokers.masters(client)?);
    let is_alone = options.brokers.cluster().is_none();
    at_each(&masters, |address| {
        let mut brokers = route.broker_datas.iter();
        let broker =
            brokers.find(|it| it.broker_addrs.get(&MASTER).is_some_and(|at| at == address));
        let own = broker.and_then(|it| {
            route
                .queue_datas
                .iter()
                .find(|one| one.broker_name == it.broker_name)
        });
        let old = own.or(route.queue_datas.first().filter(|_| !is_alone));
        let old = old.ok_or_else(|| {
            format!("{address} is not the address of a master in the route of {topic:?}")
        })?;
        if is_alone && old.perm == *perm {
            say!("new perm equals to the old one!");
            return Ok(());
        }
        // A route does not say whether the topic is ordered, and version 4 lacks this request.
        let stored =
            client.read::<TopicConfig>(address, RequestCode::GetTopicConfig, &[("topic", topic)]);
        let config = TopicConfig {
            order: stored.is_ok_and(|it| it.order),
            perm: *perm,
            read_queue_nums: old.read_queue_nums,
            topic_name: topic.clone(),
            topic_sys_flag: old.topic_sys_flag,
            write_queue_nums: old.write_queue_nums,
            ..TopicConfig::default()
        };
        store(client, address, &config, "")?;
        say!(
            "update topic perm from {} to {perm} in {address} success.",
            old.perm
        );
        if is_alone {
            say!("{}.", config_text(&config));
        }
        Ok(())
    })?;
    await_route(client, topic, masters.len(), |it| it.perm == *perm);
    Ok(())
}

/// Brokers register a topic after they have answered. The next line of a script may need the route, and runs sooner
/// than a JVM would. The topic exists even if the route does not come.
fn await_route(
    client: &AdminClient,
    topic: &str,
    brokers: usize,
    is_new: impl Fn(&QueueData) -> bool,
) {
    let end = Instant::now() + WAIT_MAX;
    while Instant::now() < end && client.brokers().is_ok_and(|all| !all.is_empty()) {
        let route = client.route(topic).unwrap_or_default();
        if route.queue_datas.iter().filter(|it| is_new(it)).count() >= brokers {
            return;
        }
        thread::sleep(ROUTE_CHECK_INTERVAL);
    }
}

/// Replaces the entry of one broker in the topic's order.
fn order_broker(
    client: &AdminClient,
    options: &UpdateTopicOptions,
    address: &str,
) -> Result<(), String> {
    // The address need not be spelled as the name server has it.
    let settings = super::brokers::settings(client, address, RequestCode::GetBrokerConfig)?;
    let name = settings.get("brokerName");
    let name = name.ok_or_else(|| format!("the broker at {address} does not tell its name"))?;
    let key = [("namespace", ORDERS), ("key", options.topic.as_str())];
    let stored = client.ask_name_server(RequestCode::GetKvConfig, &key)?;
    let stored = stored.fields.get("value").map_or("", String::as_str);
    let own = format!("{name}:{}", options.write_queues);
    let mut entries = Vec::from_iter(stored.split_terminator(';'));
    let is_own = |entry: &&str| entry.split(':').next() == Some(name.as_str());
    match entries.iter().position(is_own) {
        Some(at) => entries[at] = &own,
        None => entries.push(&own),
    }
    store_order(client, &options.topic, &entries.join(";"))?;
    say!("set broker orderConf. isOrder=true, orderConf=[{own}]");
    Ok(())
}

pub fn delete(client: &AdminClient, options: &DeleteTopicOptions) -> Result<(), String> {
    let DeleteTopicOptions { topic, cluster } = options;
    delete_in_cluster(client, topic, cluster)?;
    say!("delete topic [{topic}] from cluster [{cluster}] success.");
    say!("delete topic [{topic}] from NameServer success.");
    Ok(())
}

pub fn delete_in_cluster(client: &AdminClient, topic: &str, cluster: &str) -> Result<(), String> {
    let fields = [("topic", topic), ("clusterName", cluster)];
    at_each(&client.masters(cluster)?, |address| {
        let code = RequestCode::DeleteTopicInBroker;
        client.call(address, code, &fields[..1], &[]).map(drop)
    })?;
    client.tell_name_servers(RequestCode::DeleteTopicInNameServer, &fields)
}

pub fn list(client: &AdminClient, options: &TopicListOptions) -> Result<(), String> {
    let topics = client.topics()?;
    if !options.with_groups {
        topics.iter().for_each(|topic| say!("{topic}"));
        return Ok(());
    }
    Table("%-20s  %-48s  %-48s").head("#Cluster Name|#Topic|#Consumer Group");
    for topic in &topics {
        if topic.starts_with(RETRY_PREFIX) || topic.starts_with(DEAD_PREFIX) {
            continue;
        }
        // As in Apache's tool, a topic is listed even if its broker does not answer.
        let route = client.route(topic).unwrap_or_default();
        let cluster = route.broker_datas.first().map_or("", |it| &it.cluster);
        let (code, fields) = (RequestCode::QueryTopicConsumeByWho, [("topic", &**topic)]);
        let asked =
            readable(&route).find_map(|at| client.read::<GroupList>(at, code, &fields).ok());
        let mut groups = asked.unwrap_or_default().group_list;
        groups.sort_unstable();
        groups.resize(groups.len().max(1), String::new());
        for group in groups {
            Table("%-20.20s  %-64.64s  %-64.64s").row(&[&cluster, topic, &group]);
        }
    }
    Ok(())
}

pub fn route(client: &AdminClient, options: &TopicRouteOptions) -> Result<(), String> {
    // Scripts ask in this way whether a topic exists. They read the text, and take a failure for an outage.
    let route = match client.route_or_refusal(&options.topic)? {
        Ok(route) => route,
        Err(missing) => {
            complain_plainly(&format!("mqadmin: {missing}"));
            return Ok(());
        }
    };
    if !options.list {
        say!("{}", indented(&String::from_utf8_lossy(&to_vec(&route))));
        return Ok(());
    }
    let table = Table("%-45s %-32s %-50s %-10s %-11s %-5s")
        .head("#ClusterName|#BrokerName|#BrokerAddrs|#ReadQueue|#WriteQueue|#Perm");
    let mut totals = [0_i64; 3];
    for broker in &route.broker_datas {
        let name = &broker.broker_name;
        let Some(queues) = route.queue_datas.iter().find(|it| it.broker_name == *name) else {
            continue;
        };
        let (read, write) = (queues.read_queue_nums, queues.write_queue_nums);
        for (total, added) in totals.iter_mut().zip([1, read, write]) {
            *total += i64::from(added);
        }
        let addresses = java_map(&broker.broker_addrs);
        table.row(&[
            &broker.cluster,
            name,
            &addresses,
            &read,
            &write,
            &queues.perm,
        ]);
    }
    let [brokers, read, write] = totals;
    say!("{}", "-".repeat(158));
    table.row(&[&"Total:", &brokers, &"", &read, &write, &""]);
    Ok(())
}

pub fn clusters(client: &AdminClient, name: &TopicName) -> Result<(), String> {
    let brokers = client.route(&name.topic)?.broker_datas.into_iter();
    let clusters = BTreeSet::from_iter(brokers.map(|it| it.cluster));
    clusters.iter().for_each(|cluster| say!("{cluster}"));
    Ok(())
}

/// Like Apache's tool, it shares out the queues unsorted, so real consumers get as many queues, but others.
pub fn allocate(client: &AdminClient, options: &AllocationOptions) -> Result<(), String> {
    let AllocationOptions { topic, consumers } = options;
    let queues = BrokerQueue::readable(client, &client.unsorted_route(topic)?, topic);
    let queues: Vec<MessageQueue> = Vec::from_iter(queues.into_iter().map(|it| it.id));
    let mut members = Vec::from_iter(consumers.iter().enumerate());
    members.retain(|(at, name)| !consumers[..*at].contains(name));
    sort_by_hash(&mut members, USUAL_BUCKETS, |it| java_string_hash(it.1));
    let entries = members.into_iter().map(|(at, name)| {
        let part = queues[share(queues.len(), at, consumers.len())].to_vec();
        String::from_utf8_lossy(&[to_vec(name), to_vec(&part)].join(&b':')).into_owned()
    });
    say!(r#"{{"result":{{{}}}}}"#, Vec::from_iter(entries).join(","));
    Ok(())
}

/// Lays out compact JSON as fastjson does: with tabs, and no space after a colon.
pub fn indented(json: &str) -> String {
    let (mut out, mut depth) = (String::new(), 0_usize);
    let (mut is_quoted, mut is_escaped, mut last) = (false, false, ' ');
    for letter in json.chars() {
        if is_quoted {
            is_quoted = is_escaped || letter != '"';
            is_escaped = !is_escaped && letter == '\\';
        } else {
            let (has_opened, closes) = ("{[".contains(last), "}]".contains(letter));
            depth = (depth + usize::from(has_opened)).saturating_sub(usize::from(closes));
            if last == ',' || has_opened != closes {
                out.push('\n');
                out.push_str(&"\t".repeat(depth));
            }
            (is_quoted, last) = (letter == '"', letter);
        }
        out.push(letter);
    }
    out
}

pub fn status(client: &AdminClient, options: &TopicStatusOptions) -> Result<(), String> {
    // Each cluster has a topic with its name.
    let route = client.route(options.cluster.as_ref().unwrap_or(&options.topic))?;
    let (mut queues, mut rate) = (BTreeMap::new(), 0.0);
    for address in readable(&route) {
        let fields = [("topic", options.topic.as_str())];
        let table: TopicStatsTable =
            client.read(address, RequestCode::GetTopicStatsInfo, &fields)?;
        queues.extend(table.offset_table);
        rate += table.topic_put_tps.unwrap_or_default();
    }
    let table = Table("%-32.32s  %-4s  %-20s  %-20s    %s")
        .head("#Broker Name|#QID|#Min Offset|#Max Offset|#Last Updated");
    for (queue, offsets) in queues {
        let ms = Some(offsets.last_update_timestamp).filter(|ms| *ms > 0);
        let updated = ms.map_or(String::new(), |ms| time_text(ms, TO_THE_MILLISECOND));
        table.row(&[
            &queue.broker_name,
            &queue.queue_id,
            &offsets.min_offset,
            &offsets.max_offset,
            &updated,
        ]);
    }
    say!("\nTopic Put TPS: {rate:?}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_indented_outside_its_texts() {
        assert_eq!(
            indented(r#"{"a":[{0:"{\",\\"}],"b":{},"c":1}"#),
            "{\n\t\"a\":[\n\t\t{\n\t\t\t0:\"{\\\",\\\\\"\n\t\t}\n\t],\n\t\"b\":{},\n\t\"c\":1\n}"
        );
    }
}
