//! The commands of `mqadmin` that find single messages, and show what has become of them.

use std::env;
use std::fmt::Display;

use clap::{Args, value_parser};
use remoting::body::{
    ConsumeMessageDirectlyResult, ConsumeType, ConsumerConnection, GroupList, MessageModel,
};
use remoting::header::pull::index_type;
use remoting::java::java_string_hash;
use remoting::message::OffsetMessageId;
use remoting::message::properties::name;
use remoting::{RequestCode, ResponseCode};
use terminal::say::say;

use crate::client::{AdminClient, decoded, for_each, light_parent, readable};
use crate::java::{USUAL_BUCKETS, host_text, sort_by_hash};
use crate::message::{Charset, FoundMessage};
use crate::producer::{OutgoingMessage, Producer};
use crate::queue::{BrokerQueue, queue_id};
use crate::running_info::RunningInfo;
use crate::table::Table;
use crate::time::{TO_THE_MILLISECOND, time_text, timestamp};
use crate::{boolean, note_missing, save};

/// A broker returns no more messages for a unique key.
const UNIQUE_MESSAGES_MAX: i32 = 32;
const MS_PER_HOUR: i64 = 3_600_000;
/// Scripts look for this text of Apache's tool.
const NO_MESSAGE: &str = "CODE: 208  DESC: query message by key finished, but no message.";

#[derive(Args)]
struct Recipient {
    /// With -d, let a consumer of this group consume the message now
    #[arg(short = 'g', long = "consumerGroup", requires = "client_id")]
    group: Option<String>,
    /// That consumer's id
    #[arg(short = 'd', long = "clientId", requires = "group")]
    client_id: Option<String>,
}

#[derive(Args)]
pub struct ByIdOptions {
    /// Offset ids or unique keys, separated by commas
    #[arg(short = 'i', long = "msgId", required = true, value_delimiter = ',')]
    ids: Vec<String>,
    /// The topic's name. An offset id needs none
    #[arg(short = 't', long)]
    topic: Option<String>,
    #[command(flatten)]
    recipient: Recipient,
    /// Send the messages to their topic again
    #[arg(short = 's', long = "sendMessage", value_parser = boolean)]
    resends: Option<bool>,
    /// Without effect: in Apache's tool, it is only a part of the sender's id
    #[arg(short = 'u', long = "unitName")]
    unit: Option<String>,
    /// Also print the body, in this encoding
    #[arg(short = 'f', long = "bodyFormat", value_parser = Charset::named)]
    charset: Option<Charset>,
    /// Search only this cluster
    #[arg(short = 'c', long)]
    cluster: Option<String>,
}

#[derive(Args)]
pub struct ByUniqueKeyOptions {
    /// The id that the producer has given the message
    #[arg(short = 'i', long = "msgId")]
    id: String,
    /// The topic's name
    #[arg(short = 't', long)]
    topic: String,
    #[command(flatten)]
    recipient: Recipient,
    /// Show all messages with this id, not only the oldest
    #[arg(short = 'a', long = "showAll")]
    shows_all: bool,
    /// Search only this cluster
    #[arg(short = 'c', long)]
    cluster: Option<String>,
    /// Search from this time on, in milliseconds
    #[arg(short = 's', long = "startTime", value_parser = timestamp)]
    begin: Option<i64>,
    /// Search up to this time
    #[arg(short = 'e', long = "endTime", value_parser = timestamp)]
    end: Option<i64>,
}

#[derive(Args)]
pub struct ByKeyOptions {
    /// The topic's name
    #[arg(short = 't', long)]
    topic: String,
    /// One of the message's keys
    #[arg(short = 'k', long = "msgKey", allow_hyphen_values = true)]
    key: String,
    /// Search from this time on, in milliseconds
    #[arg(short = 'b', long = "beginTimestamp", value_parser = timestamp)]
    begin: Option<i64>,
    /// Search up to this time
    #[arg(short = 'e', long = "endTimestamp", value_parser = timestamp)]
    end: Option<i64>,
    /// The most messages from one broker
    #[arg(short = 'm', long = "maxNum", value_parser = value_parser!(i32).range(1..), default_value_t = 64)]
    count_max: i32,
    /// Search only this cluster
    #[arg(short = 'c', long)]
    cluster: Option<String>,
    /// K searches for a key, and T for a tag
    #[arg(short = 'p', long = "keyType", value_parser = [index_type::KEY, index_type::TAG])]
    #[arg(default_value = index_type::KEY)]
    index: String,
    /// Go on after this index key. Only Apache's index in RocksDB reads it
    #[arg(short = 'l', long = "lastKey")]
    last_key: Option<String>,
}

#[derive(Args)]
pub struct ByOffsetOptions {
    /// The topic's name
    #[arg(short = 't', long)]
    topic: String,
    /// The broker's name
    #[arg(short = 'b', long = "brokerName")]
    broker: String,
    /// The queue's number
    #[arg(short = 'i', long = "queueId")]
    queue: i32,
    /// The message's offset in the queue
    #[arg(short = 'o', long)]
    offset: i64,
    /// Also print the body, in this encoding
    #[arg(short = 'f', long = "bodyFormat", value_parser = Charset::named)]
    charset: Option<Charset>,
    /// Find the broker in the route of this topic
    #[arg(short = 'r', long = "routeTopic")]
    route_topic: Option<String>,
}

impl ByKeyOptions {
    fn of_unique_key(topic: &str, id: &str, cluster: Option<&str>) -> ByKeyOptions {
        ByKeyOptions {
            topic: topic.into(),
            key: id.into(),
            begin: None,
            end: None,
            count_max: UNIQUE_MESSAGES_MAX,
            cluster: cluster.map(String::from),
            index: index_type::UNIQUE_KEY.into(),
            last_key: None,
        }
    }

    /// An index has only the hashes of keys.
    fn matches(&self, message: &FoundMessage) -> bool {
        match self.index.as_str() {
            index_type::UNIQUE_KEY => message.id() == self.key,
            index_type::TAG => message.get(name::TAGS) == Some(&self.key),
            _ => message
                .get(name::KEYS)
                .is_some_and(|keys| keys.split(' ').any(|key| key == self.key)),
        }
    }

    /// At least one message, and the failures of the brokers that may have more.
    fn search(
        &self,
        client: &AdminClient,
    ) -> Result<(Vec<FoundMessage>, Result<(), String>), String> {
        let parent = light_parent(&self.topic, self.cluster.as_deref());
        let topic = parent.unwrap_or(&self.topic);
        let mut route = client.route(topic)?;
        if let Some(cluster) = self.cluster.as_ref().filter(|_| parent.is_none()) {
            route.broker_datas.retain(|it| it.cluster == *cluster);
        }
        let times = [self.begin.unwrap_or(0), self.end.unwrap_or(i64::MAX)];
        let [begin, end] = times.map(|it| it.to_string());
        let is_unique = (self.index == index_type::UNIQUE_KEY).to_string();
        let count_max = self.count_max.to_string();
        let mut fields = vec![
            ("topic", topic),
            ("key", &self.key),
            ("maxNum", &count_max),
            ("beginTimestamp", &begin),
            ("endTimestamp", &end),
            ("indexType", &self.index),
            ("_UNIQUE_KEY_QUERY", &is_unique),
        ];
        fields.extend(self.last_key.as_deref().map(|key| ("lastKey", key)));
        let mut found = Vec::new();
        let asked = for_each(readable(&route), |address| {
            let answer = client.exchange(address, RequestCode::QueryMessage, &fields, &[])?;
            if !answer.is(ResponseCode::QueryNotFound) {
                let answer = answer.successful()?;
                if !answer.remark.is_empty() {
                    note_missing(&answer.remark);
                }
                found.extend(FoundMessage::read_all(&answer.body, address)?);
            }
            Ok(())
        });
        found.retain(|it| self.matches(it));
        if found.is_empty() {
            return Err(asked.err().unwrap_or(NO_MESSAGE.into()));
        }
        Ok((found, asked))
    }
}

pub fn by_key(client: &AdminClient, options: &ByKeyOptions) -> Result<(), String> {
    let ByKeyOptions {
        topic, index, key, ..
    } = options;
    let (found, asked) = options.search(client)?;
    let table = Table("%-50s %4s %40s %-200s").head("#Message ID|#QID|#Offset|#IndexKey");
    for message in found {
        let (id, record) = (message.id(), message.record);
        let hour = record.store_timestamp / MS_PER_HOUR * MS_PER_HOUR;
        let index_key = format!(
            "{hour}@{topic}@{index}@{key}@{id}@{}",
            record.physical_offset
        );
        table.row(&[&id, &record.queue_id, &record.queue_offset, &index_key]);
    }
    asked
}

pub fn by_unique_key(client: &AdminClient, options: &ByUniqueKeyOptions) -> Result<(), String> {
    let search = ByKeyOptions {
        begin: options.begin,
        end: options.end,
        ..ByKeyOptions::of_unique_key(&options.topic, &options.id, options.cluster.as_deref())
    };
    let (mut found, asked) = search.search(client)?;
    found.sort_by_key(|it| it.record.store_timestamp);
    if let Some(delivered) = options.recipient.deliver(client, &found[0]) {
        return delivered;
    }
    found.truncate(if options.shows_all { usize::MAX } else { 1 });
    for (copy, message) in found.iter().enumerate() {
        describe(message, copy);
        print_tracks(client, message)?;
    }
    asked
}

pub fn by_id(client: &AdminClient, options: &ByIdOptions) -> Result<(), String> {
    let ids = options.ids.iter().map(|id| id.trim());
    for_each(ids.filter(|id| !id.is_empty()), |id| {
        let message = find(client, options, id)?;
        if let Some(delivered) = options.recipient.deliver(client, &message) {
            delivered
        } else if options.resends == Some(true) {
            say!("prepare resend msg. originalMsgId={id}");
            resend(client, &message)
        } else {
            show(client, &message, options.charset)
        }
    })
}

/// An offset id has the address of its broker. Some unique keys look like one.
fn find(client: &AdminClient, options: &ByIdOptions, id: &str) -> Result<FoundMessage, String> {
    let viewed = id.parse().ok().map(|id: OffsetMessageId| {
        let (address, offset) = (id.host.to_string(), id.physical_offset.to_string());
        let mut fields = vec![("offset", offset.as_str())];
        fields.extend(options.topic.as_deref().map(|topic| ("topic", topic)));
        let body = client.call(&address, RequestCode::ViewMessageById, &fields, &[])?;
        FoundMessage::read_all(&body, &address)?
            .pop()
            .ok_or(NO_MESSAGE.to_owned())
    });
    let failure = match viewed {
        Some(Ok(message)) => return Ok(message),
        Some(Err(why)) => Some(why),
        None => None,
    };
    let Some(topic) = &options.topic else {
        return Err(failure.unwrap_or(format!("{id:?} is no offset id, and a unique key needs -t")));
    };
    match ByKeyOptions::of_unique_key(topic, id, options.cluster.as_deref()).search(client) {
        Ok((mut found, _)) => Ok(found.swap_remove(0)),
        Err(why) => Err(failure.map_or(why.clone(), |failure| format!("{why}\n{failure}"))),
    }
}

pub fn by_offset(client: &AdminClient, options: &ByOffsetOptions) -> Result<(), String> {
    let route = client.route(options.route_topic.as_ref().unwrap_or(&options.topic))?;
    let id = queue_id(&options.topic, &options.broker, options.queue);
    let found = BrokerQueue::in_route(client, &route, id)?.message_at(options.offset)?;
    let found =
        found.ok_or_else(|| format!("the queue has no message at offset {}", options.offset))?;
    show(client, &found, options.charset)
}

fn resend(client: &AdminClient, message: &FoundMessage) -> Result<(), String> {
    // Its transaction has ended. With the mark, the copy would wait for another one.
    let properties = message
        .properties
        .iter()
        .filter(|it| it.0 != name::TRAN_MSG);
    let properties = properties.map(|(key, value)| (key.as_str(), value.as_str()));
    let mut copy = OutgoingMessage::new(&message.body, properties).compressed();
    copy.flag = message.record.flag;
    say!(
        "{}",
        Producer::new(client, "ReSendMsgById", &message.topic)?.send(&copy)?
    );
    Ok(())
}

impl Recipient {
    /// `None` if the options name no consumer.
    fn deliver(&self, client: &AdminClient, message: &FoundMessage) -> Option<Result<(), String>> {
        let (group, id) = self.group.as_ref().zip(self.client_id.as_ref())?;
        let deliver = || {
            if !RunningInfo::ask(client, &message.source, group, id, false)?.is_push() {
                return Err(format!(
                    "{id} is no push consumer, so it cannot be given a message"
                ));
            }
            let fields = [
                ("consumerGroup", group.as_str()),
                ("clientId", id),
                ("topic", &message.topic),
                ("msgId", &message.offset_id()),
            ];
            let result: ConsumeMessageDirectlyResult = client.read(
                &message.source,
                RequestCode::ConsumeMessageDirectly,
                &fields,
            )?;
            say!(
                "ConsumeMessageDirectlyResult [order={}, autoCommit={}, consumeResult={}, remark={}, \
                 spentTimeMills={}]",
                result.order,
                result.auto_commit,
                result.consume_result.map_or("null", |it| it.name()),
                result.remark.as_deref().unwrap_or("null"),
                result.spent_time_mills
            );
            Ok(())
        };
        Some(deliver())
    }
}

fn field(title: &str, value: impl Display) {
    say!("{title:<20} {value}");
}

fn show(
    client: &AdminClient,
    message: &FoundMessage,
    charset: Option<Charset>,
) -> Result<(), String> {
    field("OffsetID:", message.offset_id());
    describe(message, 0);
    if let Some(charset) = charset {
        field("Message Body:", charset.decode(&message.body));
    }
    print_tracks(client, message)
}

/// Also writes the body into a file. `copy` counts the messages with one id.
fn describe(message: &FoundMessage, copy: usize) {
    let record = message.record;
    let property = |key| format!("[{}]", message.get(key).unwrap_or("null"));
    field("Topic:", &message.topic);
    field("Tags:", property(name::TAGS));
    field("Keys:", property(name::KEYS));
    field("Queue ID:", record.queue_id);
    field("Queue Offset:", record.queue_offset);
    field("CommitLog Offset:", record.physical_offset);
    field("Reconsume Times:", record.reconsume_times);
    field(
        "Born Timestamp:",
        time_text(record.born_timestamp, TO_THE_MILLISECOND),
    );
    field(
        "Store Timestamp:",
        time_text(record.store_timestamp, TO_THE_MILLISECOND),
    );
    field("Born Host:", host_text(record.born_host));
    field("Store Host:", host_text(record.store_host));
    field("System Flag:", record.sys_flag);
    field("Properties:", message.properties_text());
    let ending = if copy == 0 {
        String::new()
    } else {
        format!("_{copy}")
    };
    let folder = env::temp_dir().join("rocketmq/msgbodys");
    let path = save(&folder, &(message.id() + &ending), &message.body);
    field(
        "Message Body Path:",
        path.inspect_err(|why| note_missing(&format!("{why}; TMPDIR names another folder")))
            .unwrap_or("null".into()),
    );
}

/// Says for each group of the topic whether it has consumed the message.
fn print_tracks(client: &AdminClient, message: &FoundMessage) -> Result<(), String> {
    let (code, topic) = (RequestCode::QueryTopicConsumeByWho, message.topic.as_str());
    let mut groups = client
        .read::<GroupList>(&message.source, code, &[("topic", topic)])?
        .group_list;
    sort_by_hash(&mut groups, USUAL_BUCKETS, |it| java_string_hash(it));
    say!("\n");
    if groups.is_empty() {
        say!("WARN: No Consumer");
    }
    for group in groups {
        let (code, fields) = (
            RequestCode::GetConsumerConnectionList,
            [("consumerGroup", &*group)],
        );
        let answer = client.exchange(&message.source, code, &fields, &[])?;
        let refused = format!("CODE:{} DESC:{}", answer.code, answer.remark);
        let (track, failure) = match ResponseCode::from_wire(answer.code) {
            Some(ResponseCode::Success) => {
                match track(client, message, &group, &decoded(&answer.body)?) {
                    Ok(track) => (track, "null".into()),
                    Err(why) => ("UNKNOWN", why),
                }
            }
            Some(ResponseCode::ConsumerNotOnline) => ("NOT_ONLINE", refused),
            _ => ("UNKNOWN", refused),
        };
        say!("MessageTrack [consumerGroup={group}, trackType={track}, exceptionDesc={failure}]");
    }
    Ok(())
}

fn track(
    client: &AdminClient,
    message: &FoundMessage,
    group: &str,
    online: &ConsumerConnection,
) -> Result<&'static str, String> {
    match (online.consume_type, online.message_model) {
        (None | Some(ConsumeType::Pop), _) => return Ok("UNKNOWN"),
        (Some(ConsumeType::Actively), _) => return Ok("PULL"),
        (Some(ConsumeType::Passively), Some(MessageModel::Broadcasting)) => {
            return Ok("CONSUME_BROADCASTING");
        }
        (Some(ConsumeType::Passively), None | Some(MessageModel::Clustering)) => {}
    }
    let id = queue_id(&message.topic, "", message.record.queue_id);
    let queue = BrokerQueue {
        client,
        id,
        address: message.source.clone(),
    };
    if queue.committed(group)? <= Some(message.record.queue_offset) {
        return Ok("NOT_CONSUME_YET");
    }
    let subscription = online.subscription_table.get(&message.topic);
    let tags = subscription.map_or(&[][..], |it| &it.tags_set);
    let is_wanted = |tag: &String| tag == "*" || message.get(name::TAGS) == Some(tag);
    Ok(if tags.is_empty() || tags.iter().any(is_wanted) {
        "CONSUMED"
    } else {
        "CONSUMED_BUT_FILTERED"
    })
}
