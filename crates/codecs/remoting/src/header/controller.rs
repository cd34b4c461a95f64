//! Headers of the controller, which elects the masters of broker groups: 1002 and 1005.

use super::{HeaderText, headers};

headers! {
    /// 1002 CONTROLLER_ELECT_MASTER.
    ElectMaster<'a> {
        "clusterName" cluster_name: HeaderText<'a>,
        "brokerName" broker_name: HeaderText<'a>,
        "brokerId" broker_id: i64,
    }

    /// The answer to 1002.
    ElectMasterResponse<'a> {
        "masterBrokerId" master_broker_id: i64,
        "masterAddress" master_address: HeaderText<'a>,
        "masterEpoch" master_epoch: i32,
        "syncStateSetEpoch" sync_state_set_epoch: i32,
    }

    /// The answer to 1005. Tools send their next request to `controller_leader_address`.
    ControllerMetadataResponse<'a> {
        "group" group: HeaderText<'a>,
        "controllerLeaderId" controller_leader_id: HeaderText<'a>,
        "controllerLeaderAddress" controller_leader_address: HeaderText<'a>,
        "isLeader" is_leader: bool,
    }
}
