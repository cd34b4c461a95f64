//! Headers of the NameServer: routes, registrations, key-value configuration.

use super::{HeaderText, headers};

headers! {
    /// 105 GET_ROUTEINFO_BY_TOPIC.
    RouteInfo<'a> {
        "topic" topic: HeaderText<'a>,
        "acceptStandardJsonOnly" accept_standard_json_only: Option<bool>,
    }

    /// 103 REGISTER_BROKER.
    RegisterBroker<'a> {
        "brokerName" broker_name: HeaderText<'a>,
        "brokerAddr" broker_addr: HeaderText<'a>,
        "clusterName" cluster_name: HeaderText<'a>,
        "haServerAddr" ha_server_addr: HeaderText<'a>,
        "brokerId" broker_id: i64,
        "heartbeatTimeoutMillis" heartbeat_timeout_millis: Option<i64>,
        "enableActingMaster" enable_acting_master: Option<bool>,
        "compressed" compressed: Option<bool>,
        "bodyCrc32" body_crc32: Option<i32>,
    }

    /// 103 and 104 as this broker sends them. Only 103 has the optional fields.
    OwnRegistration<'a> {
        "clusterName" cluster_name: HeaderText<'a>,
        "brokerName" broker_name: HeaderText<'a>,
        "brokerAddr" broker_addr: HeaderText<'a>,
        "brokerId" broker_id: i64,
        "haServerAddr" ha_server_addr: Option<HeaderText<'a>>,
        "compressed" compressed: Option<bool>,
        "bodyCrc32" body_crc32: Option<i32>,
        "enableActingMaster" enables_acting_master: Option<bool>,
        "troikaAllTopics" has_all_topics: Option<bool>,
    }

    /// The answer to 103.
    RegisterBrokerResponse<'a> {
        "haServerAddr" ha_server_addr: Option<HeaderText<'a>>,
        "masterAddr" master_addr: Option<HeaderText<'a>>,
    }

    /// 104 UNREGISTER_BROKER.
    UnregisterBroker<'a> {
        "brokerName" broker_name: HeaderText<'a>,
        "brokerAddr" broker_addr: HeaderText<'a>,
        "clusterName" cluster_name: HeaderText<'a>,
        "brokerId" broker_id: i64,
    }

    /// 322 QUERY_DATA_VERSION.
    QueryDataVersion<'a> {
        "brokerName" broker_name: HeaderText<'a>,
        "brokerAddr" broker_addr: HeaderText<'a>,
        "clusterName" cluster_name: HeaderText<'a>,
        "brokerId" broker_id: i64,
    }

    /// The answer to 322.
    QueryDataVersionResponse {
        "changed" changed: bool,
    }

    /// 904 BROKER_HEARTBEAT.
    BrokerHeartbeat<'a> {
        "clusterName" cluster_name: HeaderText<'a>,
        "brokerAddr" broker_addr: HeaderText<'a>,
        "brokerName" broker_name: HeaderText<'a>,
        "brokerId" broker_id: Option<i64>,
        "epoch" epoch: Option<i32>,
        "maxOffset" max_offset: Option<i64>,
        "confirmOffset" confirm_offset: Option<i64>,
        "heartbeatTimeoutMills" heartbeat_timeout_mills: Option<i64>,
        "electionPriority" election_priority: Option<i32>,
    }

    /// 901 GET_BROKER_MEMBER_GROUP.
    MemberGroup<'a> {
        "clusterName" cluster_name: HeaderText<'a>,
        "brokerName" broker_name: HeaderText<'a>,
    }

    /// 100 PUT_KV_CONFIG.
    PutKvConfig<'a> {
        "namespace" namespace: HeaderText<'a>,
        "key" key: HeaderText<'a>,
        "value" value: HeaderText<'a>,
    }

    /// 101 GET_KV_CONFIG and 102 DELETE_KV_CONFIG.
    KvKey<'a> {
        "namespace" namespace: HeaderText<'a>,
        "key" key: HeaderText<'a>,
    }

    /// The answer to 101.
    KvValue<'a> {
        "value" value: Option<HeaderText<'a>>,
    }

    /// 219 GET_KVLIST_BY_NAMESPACE.
    KvNamespace<'a> {
        "namespace" namespace: HeaderText<'a>,
    }

    /// 205 WIPE_WRITE_PERM_OF_BROKER and 327 ADD_WRITE_PERM_OF_BROKER.
    BrokerName<'a> {
        "brokerName" broker_name: HeaderText<'a>,
    }

    /// The answer to 205.
    WipeWritePermResponse {
        "wipeTopicCount" wipe_topic_count: i32,
    }

    /// The answer to 327.
    AddWritePermResponse {
        "addTopicCount" add_topic_count: i32,
    }

    /// 216 DELETE_TOPIC_IN_NAMESRV.
    DeleteTopic<'a> {
        "topic" topic: HeaderText<'a>,
        "clusterName" cluster_name: Option<HeaderText<'a>>,
    }

    /// 224 GET_TOPICS_BY_CLUSTER.
    Cluster<'a> {
        "cluster" cluster: HeaderText<'a>,
    }

    /// 905 NOTIFY_MIN_BROKER_ID_CHANGE, to brokers.
    MinBrokerIdChange<'a> {
        "minBrokerId" min_broker_id: i64,
        "brokerName" broker_name: Option<HeaderText<'a>>,
        "minBrokerAddr" min_broker_addr: Option<HeaderText<'a>>,
        "offlineBrokerAddr" offline_broker_addr: Option<HeaderText<'a>>,
        "haBrokerAddr" ha_broker_addr: Option<HeaderText<'a>>,
    }
}
