//! The commands of `mqadmin` for consumer groups.

use std::collections::BTreeMap;

use clap::{ArgAction, Args};
use declarations::rocketmq::topic::{DEAD_PREFIX, RETRY_PREFIX};
use remoting::RequestCode;
use remoting::body::{
    ConsumeStats, ConsumeType, ConsumerConnection, GroupRetryPolicy, MessageQueue,
    SubscriptionGroupConfig, TopicRouteData, from_slice, to_vec,
};
use terminal::say::say;

use super::client::{AdminClient, at_any, at_each, readable};
use super::java::{java_map, version_name};
use super::running_info::RunningInfo;
use super::table::Table;
use super::time::local_time;
use super::topics::delete_in_cluster;
use super::{ChosenBrokers, attribute_changes, boolean};

#[derive(Args)]
pub struct UpdateGroupOptions {
    #[command(flatten)]
    brokers: ChosenBrokers,
    /// The group's name
    #[arg(short = 'g', long = "groupName")]
    group: String,
    /// Let the group consume
    #[arg(short = 's', long = "consumeEnable", action = ArgAction::Set, value_parser = boolean)]
    #[arg(default_value_t = true)]
    is_enabled: bool,
    /// Stored without effect, as in RocketMQ
    #[arg(short = 'm', long = "consumeFromMinEnable", action = ArgAction::Set, value_parser = boolean)]
    #[arg(default_value_t = false)]
    from_min: bool,
    /// Let the group consume by broadcast
    #[arg(short = 'd', long = "consumeBroadcastEnable", action = ArgAction::Set, value_parser = boolean)]
    #[arg(default_value_t = false)]
    broadcast: bool,
    /// Deliver in order
    #[arg(short = 'o', long = "consumeMessageOrderly", action = ArgAction::Set, value_parser = boolean)]
    #[arg(default_value_t = false)]
    orderly: bool,
    /// Queues of the retry topic
    #[arg(short = 'q', long = "retryQueueNums", default_value_t = 1)]
    retry_queues: i32,
    /// Retries before a message is a dead letter
    #[arg(short = 'r', long = "retryMaxTimes", default_value_t = 16)]
    #[arg(allow_negative_numbers = true)]
    retries: i32,
    #[arg(
        help = r#"The delays of retries, such as {"type":"CUSTOMIZED","customizedRetryPolicy":{"next":[1000,5000]}}"#
    )]
    #[arg(short = 'p', long = "groupRetryPolicy", value_name = "JSON")]
    retry_policy: Option<String>,
    /// The broker from which the group pulls
    #[arg(short = 'i', long = "brokerId", default_value_t = 0)]
    broker_id: i64,
    /// The broker from which it pulls a large backlog
    #[arg(short = 'w', long = "whichBrokerWhenConsumeSlowly")]
    #[arg(default_value_t = 1)]
    slow_broker_id: i64,
    /// Tell the members when one comes or goes
    #[arg(short = 'a', long = "notifyConsumerIdsChanged", action = ArgAction::Set, value_parser = boolean)]
    #[arg(default_value_t = true)]
    notify: bool,
    /// Changes such as +KEY=VALUE or -KEY, separated by commas
    #[arg(long, allow_hyphen_values = true)]
    attributes: Option<String>,
}

#[derive(Args)]
pub struct DeleteGroupOptions {
    #[command(flatten)]
    brokers: ChosenBrokers,
    /// The group's name
    #[arg(short = 'g', long = "groupName")]
    group: String,
    /// Also delete its offsets
    #[arg(short = 'r', long = "removeOffset", action = ArgAction::Set, value_parser = boolean)]
    #[arg(default_value_t = false)]
    remove_offsets: bool,
}

#[derive(Args)]
pub struct GroupProgressOptions {
    /// Show the queues of this group [default: a line for each group]
    #[arg(short = 'g', long = "groupName")]
    group: Option<String>,
    /// Show only the queues of this topic
    #[arg(short = 't', long = "topicName", requires = "group")]
    topic: Option<String>,
    /// Show which client has each queue
    #[arg(short = 's', long = "showClientIP", action = ArgAction::Set, value_parser = boolean)]
    #[arg(default_value_t = false)]
    with_clients: bool,
    /// Ask the brokers of this cluster if neither the group nor the topic has a route
    #[arg(short = 'c', long)]
    cluster: Option<String>,
}

#[derive(Args)]
pub struct GroupConnectionOptions {
    /// The group's name
    #[arg(short = 'g', long = "consumerGroup")]
    group: String,
    /// The broker to ask [default: one that has the group's retry topic]
    #[arg(short = 'b', long = "brokerAddr", value_name = "HOST:PORT")]
    broker: Option<String>,
}

pub fn update(client: &AdminClient, options: &UpdateGroupOptions) -> Result<(), String> {
    let policy = options.retry_policy.as_deref().unwrap_or("{}");
    let config = SubscriptionGroupConfig {
        attributes: attribute_changes(options.attributes.as_deref().unwrap_or_default())?,
        broker_id: options.broker_id,
        consume_broadcast_enable: options.broadcast,
        consume_enable: options.is_enabled,
        consume_from_min_enable: options.from_min,
        consume_message_orderly: options.orderly,
        group_name: options.group.clone(),
        group_retry_policy: from_slice(policy.as_bytes()).map_err(|why| format!("-p: {why}"))?,
        notify_consumer_ids_changed_enable: options.notify,
        retry_max_times: options.retries,
        retry_queue_nums: options.retry_queues,
        which_broker_when_consume_slowly: options.slow_broker_id,
        ..SubscriptionGroupConfig::default()
    };
    at_each(&options.brokers.masters(client)?, |address| {
        let code = RequestCode::UpdateAndCreateSubscriptionGroup;
        client.call(address, code, &[], &to_vec(&config))?;
        say!("create subscription group to {address} success.");
        Ok(())
    })?;
    say!(
        "SubscriptionGroupConfig{{groupName={}, consumeEnable={}, consumeFromMinEnable={}, \
         consumeBroadcastEnable={}, consumeMessageOrderly={}, retryQueueNums={}, retryMaxTimes={}, \
         groupRetryPolicy={}, brokerId={}, whichBrokerWhenConsumeSlowly={}, notifyConsumerIdsChangedEnable={}, \
         groupSysFlag={}, consumeTimeoutMinute={}, subscriptionDataSet=null, attributes={}}}",
        config.group_name,
        config.consume_enable,
        config.consume_from_min_enable,
        config.consume_broadcast_enable,
        config.consume_message_orderly,
        config.retry_queue_nums,
        config.retry_max_times,
        policy_text(&config.group_retry_policy),
        config.broker_id,
        config.which_broker_when_consume_slowly,
        config.notify_consumer_ids_changed_enable,
        config.group_sys_flag,
        config.consume_timeout_minute,
        java_map(&config.attributes),
    );
    Ok(())
}

fn policy_text(policy: &GroupRetryPolicy) -> String {
    let exponential = policy.exponential_retry_policy.as_ref().map(|it| {
        let (initial, max, multiplier) = (it.initial, it.max, it.multiplier);
        format!("ExponentialRetryPolicy{{initial={initial}, max={max}, multiplier={multiplier}}}")
    });
    let customized = policy.customized_retry_policy.as_ref();
    let customized = customized.map(|it| format!("CustomizedRetryPolicy{{next={:?}}}", it.next));
    format!(
        "GroupRetryPolicy{{type={}, exponentialRetryPolicy={}, customizedRetryPolicy={}}}",
        policy.kind.map_or("null", |it| it.name()),
        exponential.as_deref().unwrap_or("null"),
        customized.as_deref().unwrap_or("null"),
    )
}

pub fn delete(client: &AdminClient, options: &DeleteGroupOptions) -> Result<(), String> {
    let (group, removes) = (options.group.as_str(), options.remove_offsets.to_string());
    // Version 4 has the first name of the flag, and 5 the second.
    let fields = [
        ("groupName", group),
        ("removeOffset", &removes),
        ("cleanOffset", &removes),
    ];
    let cluster = options.brokers.cluster();
    let place = cluster.map_or(String::new(), |name| format!(" in cluster [{name}]"));
    at_each(&options.brokers.masters(client)?, |address| {
        client.call(address, RequestCode::DeleteSubscriptionGroup, &fields, &[])?;
        say!("delete subscription group [{group}] from broker [{address}]{place} success.");
        Ok(())
    })?;
    if let Some(cluster) = cluster {
        for prefix in [RETRY_PREFIX, DEAD_PREFIX] {
            delete_in_cluster(client, &format!("{prefix}{group}"), cluster)?;
        }
    }
    Ok(())
}

pub fn progress(client: &AdminClient, options: &GroupProgressOptions) -> Result<(), String> {
    let Some(group) = &options.group else {
        return progress_of_all(client, options);
    };
    let stats = options.statistics(client, group)?;
    if stats.offset_table.is_empty() {
        members(client, group, None).map_err(|why| format!("{group} has no offsets: {why}"))?;
    }
    let owners = options.with_clients.then(|| queue_owners(client, group));
    // Without the option, the column of the owners has no width.
    let table = Table(if options.with_clients {
        "%-64.64s  %-32.32s  %-4s  %-20s  %-20s  %-20s %-20s %s"
    } else {
        "%-64.64s  %-32.32s  %-4s  %-20s  %-20s  %.0s%-20s %s"
    });
    table.head(
        "#Topic|#Broker Name|#QID|#Broker Offset|#Consumer Offset|#Client IP|#Diff|\
         #Inflight           #LastTime",
    );
    let mut queues = Vec::from_iter(&stats.offset_table);
    queues.sort_by_key(|(queue, _)| queue.topic.clone());
    let mut inflight_total = 0_i64;
    for (queue, offsets) in queues {
        let (end, consumed) = (offsets.broker_offset, offsets.consumer_offset);
        let pulled = offsets.pull_offset.unwrap_or(consumed);
        let inflight = pulled.saturating_sub(consumed);
        inflight_total = inflight_total.saturating_add(inflight);
        let owner = owners.as_ref().and_then(|all| all.get(queue));
        let (owner, backlog) = (
            owner.map_or("N/A", String::as_str),
            end.saturating_sub(consumed),
        );
        let time = local_time(offsets.last_timestamp).unwrap_or("N/A".into());
        let (topic, broker, rest) = (
            &queue.topic,
            &queue.broker_name,
            format!("{inflight:<20} {time}"),
        );
        table.row(&[
            topic,
            broker,
            &queue.queue_id,
            &end,
            &consumed,
            &owner,
            &backlog,
            &rest,
        ]);
    }
    say!("\nConsume TPS: {:.2}", stats.consume_tps);
    say!("Consume Diff Total: {}", total_backlog(&stats));
    say!("Consume Inflight Total: {inflight_total}");
    Ok(())
}

/// Only groups with a retry topic are known to a name server.
pub fn known_groups(client: &AdminClient) -> Result<Vec<String>, String> {
    let topics = client.topics()?;
    let groups = topics.iter().filter_map(|it| it.strip_prefix(RETRY_PREFIX));
    // The retry topic of a POP consumer has its topic after this sign.
    Ok(Vec::from_iter(
        groups.filter(|it| !it.contains('+')).map(String::from),
    ))
}

fn progress_of_all(client: &AdminClient, options: &GroupProgressOptions) -> Result<(), String> {
    let groups = known_groups(client)?;
    let table = Table("%-64.64s  %-6s  %-24s %-5s  %-14s  %-7s  %s")
        .head("#Group|#Count|#Version|#Type|#Model|#TPS|#Diff Total");
    at_each(&groups, |group| {
        let stats = options.statistics(client, group)?;
        let (_, online) = members(client, group, None).unwrap_or_default();
        let oldest = online.connection_set.iter().map(|it| it.version).min();
        let (kind, model) = match online.consume_type {
            None => ("", None),
            Some(ConsumeType::Actively) => ("PULL", None),
            Some(ConsumeType::Passively) => ("PUSH", online.message_model),
            Some(ConsumeType::Pop) => ("PUSH", None),
        };
        let (count, version) = (
            online.connection_set.len(),
            oldest.map_or("OFFLINE".into(), version_name),
        );
        let (model, rate) = (model.map_or("", |it| it.name()), stats.consume_tps as i64);
        table.row(&[
            &group,
            &count,
            &version,
            &kind,
            &model,
            &rate,
            &total_backlog(&stats),
        ]);
        Ok(())
    })
}

impl GroupProgressOptions {
    /// Of all brokers that have the group's retry topic, or else the topic of the options.
    fn statistics(&self, client: &AdminClient, group: &str) -> Result<ConsumeStats, String> {
        let mut route = retry_route(client, group);
        for other in self.topic.iter().chain(&self.cluster) {
            route = route.or_else(|_| client.route(other));
        }
        statistics(client, &route?, group, self.topic.as_deref())
    }
}

pub fn retry_route(client: &AdminClient, group: &str) -> Result<TopicRouteData, String> {
    client.route(&format!("{RETRY_PREFIX}{group}"))
}

/// The offsets of a group at the brokers of a route, in one topic or in all.
pub fn statistics(
    client: &AdminClient,
    route: &TopicRouteData,
    group: &str,
    topic: Option<&str>,
) -> Result<ConsumeStats, String> {
    let mut fields = vec![("consumerGroup", group)];
    fields.extend(topic.map(|topic| ("topic", topic)));
    let mut all = ConsumeStats::default();
    for address in readable(route) {
        let stats: ConsumeStats = client.read(address, RequestCode::GetConsumeStats, &fields)?;
        all.offset_table.extend(stats.offset_table);
        all.consume_tps += stats.consume_tps;
    }
    Ok(all)
}

pub fn total_backlog(stats: &ConsumeStats) -> i64 {
    let queues = stats.offset_table.values();
    let backlogs = queues.map(|it| it.broker_offset.saturating_sub(it.consumer_offset));
    backlogs.fold(0, i64::saturating_add)
}

/// Asks `broker`, or else those with the group's retry topic. Also returns the address of the one that has answered.
pub fn members(
    client: &AdminClient,
    group: &str,
    broker: Option<&str>,
) -> Result<(String, ConsumerConnection), String> {
    let ask = |address: &str| {
        let code = RequestCode::GetConsumerConnectionList;
        Ok((
            address.to_owned(),
            client.read(address, code, &[("consumerGroup", group)])?,
        ))
    };
    broker.map_or_else(|| at_any(&retry_route(client, group)?, ask), ask)
}

/// The address in the id of the client that has each queue. A client that does not answer has none.
fn queue_owners(client: &AdminClient, group: &str) -> BTreeMap<MessageQueue, String> {
    let (address, online) = members(client, group, None).unwrap_or_default();
    let mut owners = BTreeMap::new();
    for id in online.connection_set.iter().map(|it| it.client_id.as_str()) {
        let info = RunningInfo::ask(client, &address, group, id, false).unwrap_or_default();
        let host = id.split('@').next().unwrap_or(id);
        owners.extend(
            info.queues
                .into_keys()
                .map(|queue| (queue, host.to_owned())),
        );
    }
    owners
}

pub fn connections(client: &AdminClient, options: &GroupConnectionOptions) -> Result<(), String> {
    let (_, online) = members(client, &options.group, options.broker.as_deref())?;
    let table = Table("%-36s %-22s %-10s %s").head("#ClientId|#ClientAddr|#Language|#Version");
    for it in &online.connection_set {
        table.row(&[
            &it.client_id,
            &it.client_addr,
            &it.language,
            &version_name(it.version),
        ]);
    }
    say!("\nBelow is subscription:\n#Topic               #SubExpression");
    for it in online.subscription_table.values() {
        say!("{:<20} {}", it.topic, it.sub_string);
    }
    say!(
        "\nConsumeType: {}\nMessageModel: {}\nConsumeFromWhere: {}",
        online.consume_type.map_or("null", |it| it.name()),
        online.message_model.map_or("null", |it| it.name()),
        online.consume_from_where.map_or("null", |it| it.name()),
    );
    Ok(())
}
