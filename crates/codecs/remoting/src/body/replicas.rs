//! The state of replication, as a broker (907) and the controller (1002, 1006) report it.

use std::collections::BTreeMap;

use super::MemberGroup;
use crate::json::body;

body! {
    /// The answer to 907. A master fills the list of connections, a slave the client's part.
    pub struct HaRuntimeInfo {
        "haClientRuntimeInfo" client: HaClientInfo,
        "haConnectionInfo" connections: Vec<HaConnectionInfo>,
        "inSyncSlaveNums" in_sync_slave_nums: i32,
        "master" master: bool,
        "masterCommitLogMaxOffset" master_commit_log_max_offset: i64,
    }
}

body! {
    /// A slave as its master sees it.
    pub struct HaConnectionInfo {
        "addr" addr: String,
        "diff" diff: i64,
        "inSync" in_sync: bool,
        "slaveAckOffset" slave_ack_offset: i64,
        "transferFromWhere" transfer_from_where: i64,
    }
}

body! {
    /// A slave as it sees itself.
    pub struct HaClientInfo {
        "lastReadTimestamp" last_read_timestamp: i64,
        "lastWriteTimestamp" last_write_timestamp: i64,
        "masterAddr" master_addr: Option<String>,
        "masterFlushOffset" master_flush_offset: i64,
        "maxOffset" max_offset: i64,
    }
}

body! {
    /// The answer to 1006, by broker name.
    pub struct BrokerReplicasInfo {
        "replicasInfoTable" replicas_info_table: BTreeMap<String, ReplicasInfo>,
    }
}

body! {
    /// The replicas of one broker group.
    pub struct ReplicasInfo {
        "inSyncReplicas" in_sync_replicas: Vec<ReplicaIdentity>,
        "masterAddress" master_address: String,
        "masterBrokerId" master_broker_id: i64,
        "masterEpoch" master_epoch: i32,
        "notInSyncReplicas" not_in_sync_replicas: Vec<ReplicaIdentity>,
        "syncStateSetEpoch" sync_state_set_epoch: i32,
    }
}

body! {
    /// One of them.
    pub struct ReplicaIdentity {
        "alive" alive: bool,
        "brokerAddress" broker_address: String,
        "brokerId" broker_id: i64,
        "brokerName" broker_name: String,
    }
}

body! {
    /// The answer to 1002.
    pub struct ElectMasterBody {
        "brokerMemberGroup" broker_member_group: MemberGroup,
        "syncStateSet" sync_state_set: Vec<i64>,
    }
}
