//! The keys of masters and slaves, for a broker that is no node of a cluster.

use toml::Value;

use super::file::BrokerConfFile;
use super::translator::{choice, number};
use crate::ReplicationRole;
use crate::foreign::KeyOutcome::{self, Changed, Refused, Taken, WithoutEffect};
use crate::foreign::TranslatedSettings;
use crate::foreign::catalog::fulfilled;
use crate::keys::bounds;
use crate::rocketmq::is_host_and_port;

/// The file does not tell its release. RocketMQ 4 always waits for a slave.
pub(super) const ALWAYS_WAITS: &str = "a SYNC_MASTER without a slave answers SLAVE_NOT_AVAILABLE, and gRPC sends fail, \
    while RocketMQ 5 waits for a slave only with inSyncReplicas=2; if there is no slave, write brokerRole=ASYNC_MASTER";

/// Whether RocketMQ 5 waits for a slave if this is the file of a `SYNC_MASTER`.
pub(super) fn asks_for_copy(file: &BrokerConfFile) -> bool {
    let replicas = file.value("inSyncReplicas");
    replicas.is_some_and(|it| number(it, 2..=i64::MAX).is_ok())
}

/// `None` if the file names no role, or asks for elections.
pub(super) fn role_of(file: &BrokerConfFile) -> Option<ReplicationRole> {
    let is_on = |key| file.value(key).is_some_and(|it| choice(it) == Ok(true));
    if is_on("enableDLegerCommitLog") || is_on("enableControllerMode") {
        return None;
    }
    match &*file.value("brokerRole")?.to_ascii_uppercase() {
        "ASYNC_MASTER" => Some(ReplicationRole::AsyncMaster),
        "SYNC_MASTER" => Some(ReplicationRole::SyncMaster),
        "SLAVE" => Some(ReplicationRole::Slave),
        _ => None,
    }
}

/// `None` for any other key. The error says what the value must be.
pub(super) fn outcome(
    (key, value): (&str, &str),
    (role, file): (ReplicationRole, &BrokerConfFile),
    found: &mut TranslatedSettings,
    place: &str,
) -> Result<Option<KeyOutcome>, String> {
    use ReplicationRole::{AsyncMaster, Slave, SyncMaster};
    let mut take = |ours: &'static str, value: Value| {
        found.set(ours, value, place);
        Taken(ours.into())
    };
    Ok(Some(match (key, role) {
        _ if value.is_empty() => return Ok(None),
        ("brokerRole", AsyncMaster) => take("replication.role", "async_master".into()),
        ("brokerRole", SyncMaster) => take("replication.role", "sync_master".into()),
        ("brokerRole", Slave) => take("replication.role", "slave".into()),
        ("brokerId", Slave) => take("replication.id", number(value, 1..=9_998)?.into()),
        ("brokerId", _) if number(value, i64::MIN..=i64::MAX)? != 0 => {
            Changed("as in RocketMQ, a master has the id 0".into())
        }
        // RocketMQ chooses the port itself.
        ("haListenPort", _) if number(value, i64::MIN..=i64::MAX)? <= 0 => return Ok(None),
        ("haListenPort", _) => take("replication.port", number(value, 1..=65_535)?.into()),
        ("haMasterAddress", _) if !is_host_and_port(value) => {
            return Err("it must be HOST:PORT".into());
        }
        ("haMasterAddress", _) => take("replication.master", value.into()),
        ("syncFlushTimeout" | "slaveTimeout", AsyncMaster) => return Ok(None),
        ("syncFlushTimeout", _) if file.value("slaveTimeout").is_some() => return Ok(None),
        ("syncFlushTimeout" | "slaveTimeout", _) => {
            let (min, max) = bounds("replication.timeout_ms").expect("the key has a number");
            let ms = number(value, min as i64..=i64::MAX)?;
            let taken = take("replication.timeout_ms", ms.min(max as i64).into());
            match ms > max as i64 {
                true => Changed(format!(
                    "replication.timeout_ms is {max}, the nearest possible value"
                )),
                false => taken,
            }
        }
        ("totalReplicas", _) => WithoutEffect("a master takes every slave of its name".into()),
        ("inSyncReplicas" | "minInSyncReplicas", _) => {
            match (number(value, i64::MIN..=i64::MAX)?, role) {
                (_, AsyncMaster) => WithoutEffect("as in RocketMQ, only a SYNC_MASTER waits".into()),
                (..=2, _) => fulfilled("a SYNC_MASTER waits for one slave"),
                _ => Refused(
                    "a SYNC_MASTER waits for one slave; a [cluster] of five nodes confirms with three copies".into(),
                ),
            }
        }
        _ => return Ok(None),
    }))
}
