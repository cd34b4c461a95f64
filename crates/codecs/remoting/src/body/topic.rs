//! Topics, queues, data versions and plain tables.

use std::collections::BTreeMap;

use crate::json::{
    Json, JsonError, JsonKey, JsonLimits, JsonValue, JsonWriter, are_sorted, body, names,
};

/// One queue of a topic on one broker. Also used as a key of maps.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MessageQueue {
    pub broker_name: String,
    pub queue_id: i32,
    pub topic: String,
}

// Implemented by hand, since a key needs an order and the key form below shares the code.
impl Json for MessageQueue {
    fn read(value: JsonValue<'_>) -> Result<Self, JsonError> {
        let JsonValue::Map(members) = value else {
            return Err(JsonError::Expected("MessageQueue"));
        };
        let mut queue = Self::default();
        for (key, value) in members {
            if value == JsonValue::Null {
                continue;
            }
            match key.as_text() {
                Some("brokerName") => queue.broker_name = Json::read(value)?,
                Some("queueId") => queue.queue_id = Json::read(value)?,
                Some("topic") => queue.topic = Json::read(value)?,
                Some(_) | None => {}
            }
        }
        Ok(queue)
    }

    fn write(&self, out: &mut JsonWriter<'_>) {
        const _: () = assert!(are_sorted(&["brokerName", "queueId", "topic"]));
        out.map(|out| {
            out.key("brokerName");
            out.text(&self.broker_name);
            out.key("queueId");
            out.int(i64::from(self.queue_id));
            out.key("topic");
            out.text(&self.topic);
        });
    }
}

impl JsonKey for MessageQueue {
    /// The key is an object, or a JSON text in quotes from writers that support only text keys.
    fn read_key(key: JsonValue<'_>) -> Result<Self, JsonError> {
        match key {
            JsonValue::Text(text) => {
                Self::read(JsonValue::parse(text.as_bytes(), JsonLimits::default())?)
            }
            other => Self::read(other),
        }
    }

    fn write_key(&self, out: &mut JsonWriter<'_>) {
        out.key_value(|out| self.write(out));
    }
}

names! {
    /// Whether messages of a topic have one tag or several. Only `SINGLE_TAG` is used in practice.
    pub enum TopicFilterType {
        SingleTag "SINGLE_TAG",
        MultiTag "MULTI_TAG",
    }
}

body! {
    /// The settings of a topic.
    pub struct TopicConfig {
        "attributes" attributes: BTreeMap<String, String>,
        "order" order: bool,
        "perm" perm: i32 = 6,
        "readQueueNums" read_queue_nums: i32 = 16,
        "topicFilterType" topic_filter_type: Option<TopicFilterType> =
            Some(TopicFilterType::SingleTag),
        "topicName" topic_name: String,
        "topicSysFlag" topic_sys_flag: i32,
        "writeQueueNums" write_queue_nums: i32 = 16,
    }
}

body! {
    /// 18 UPDATE_AND_CREATE_TOPIC_LIST.
    pub struct TopicConfigList {
        "topicConfigList" topic_config_list: Vec<TopicConfig>,
    }
}

body! {
    /// The version of a table. Peers compare it to detect changes.
    pub struct DataVersion {
        "counter" counter: i64,
        "stateVersion" state_version: i64,
        "timestamp" timestamp: i64,
    }
}

/// A member that is ignored when read and written as an empty map.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Unmodelled;

impl Json for Unmodelled {
    fn read(_value: JsonValue<'_>) -> Result<Self, JsonError> {
        Ok(Self)
    }

    fn write(&self, out: &mut JsonWriter<'_>) {
        out.map(|_| {});
    }
}

body! {
    /// The answer to 21 GET_ALL_TOPIC_CONFIG, and part of a broker's registration. Mappings of
    /// static topics are not supported; they are written empty.
    pub struct TopicConfigAndMapping {
        "dataVersion" data_version: DataVersion,
        "mappingDataVersion" mapping_data_version: Option<DataVersion>,
        "topicConfigTable" topic_config_table: BTreeMap<String, TopicConfig>,
        "topicQueueMappingDetailMap" topic_queue_mapping_detail_map: Unmodelled,
        "topicQueueMappingInfoMap" topic_queue_mapping_info_map: Unmodelled,
    }
}

body! {
    /// A table of strings: 28, 219, and the answer to 103.
    pub struct KvTable {
        "table" table: BTreeMap<String, String>,
    }
}

body! {
    /// A list of topic names: 206, 224, 304, 305, 343, 5002.
    pub struct TopicList {
        "brokerAddr" broker_addr: Option<String>,
        "topicList" topic_list: Vec<String>,
    }
}
