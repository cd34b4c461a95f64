//! The keys that promise security or replication. A server never starts with less than RocketMQ reads in these.

use super::translator::{choice, number};
use super::unreadable::NO_ROLE;

/// What a key asks for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ConfPromise {
    /// The value asks for nothing.
    Nothing,
    Replication,
    Credentials,
    /// Troika cannot keep it. With the remedy.
    Impossible(&'static str),
}

/// `None` for any other key. The error says what the value must be.
pub(super) fn promise(key: &str, value: &str) -> Option<Result<ConfPromise, String>> {
    use ConfPromise::{Credentials, Impossible, Nothing, Replication};
    let unless_empty = |promise| Ok(if value.is_empty() { Nothing } else { promise });
    let when = |is_asked: Result<bool, String>, promise| match value.is_empty() {
        true => Ok(Nothing),
        false => is_asked.map(|is_asked| if is_asked { promise } else { Nothing }),
    };
    let integer = || number(value, i64::MIN..=i64::MAX);
    Some(match key {
        "aclEnable" | "authenticationEnabled" | "authorizationEnabled" => {
            when(choice(value), Credentials)
        }
        "brokerRole" => when(is_replicated_role(value), Replication),
        "brokerId" => when(integer().map(|id| id != 0), Replication),
        "totalReplicas" | "inSyncReplicas" | "minInSyncReplicas" => {
            when(integer().map(|count| count > 1), Replication)
        }
        "enableDLegerCommitLog"
        | "enableControllerMode"
        | "enableSlaveActingMaster"
        | "allAckInSyncStateSet" => when(choice(value), Replication),
        "haMasterAddress" => unless_empty(Replication),
        "enableControllerInNamesrv" => when(
            choice(value),
            Impossible(
                "there is no controller in a broker; move the key into the name server's file",
            ),
        ),
        "brokerPermission" => when(
            integer().map(|bits| bits & 6 != 6),
            Impossible(
                "a broker starts readable and writable; change that with mqadmin updateBrokerConfig",
            ),
        ),
        "fetchNamesrvAddrByAddressServer" | "fetchNameSrvAddrByDnsLookup" => when(
            choice(value),
            Impossible("list the name servers in namesrvAddr"),
        ),
        "messageStorePlugIn" => unless_empty(Impossible(
            "there is no tiered or other store; fileReservedTime says how long messages are kept",
        )),
        _ => return None,
    })
}

fn is_replicated_role(value: &str) -> Result<bool, String> {
    match value.to_ascii_uppercase().as_str() {
        "ASYNC_MASTER" => Ok(false),
        "SYNC_MASTER" | "SLAVE" => Ok(true),
        _ => Err(NO_ROLE.into()),
    }
}
