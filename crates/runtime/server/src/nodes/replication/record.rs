//! What a master or slave remembers beside its log, and what it tells the others in its reports.

use std::collections::BTreeMap;

use cluster::{MemberReport, NoteTag};
use serde::{Deserialize, Serialize};
use store::{Disk, StoreError};

const FILE: &str = "broker-role";
/// Of this file and of that for offsets.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// The file `broker-role`, in JSON. A copy does not replace it. Each default is the safe value.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct BrokerRecord {
    /// Its name as a member: the address that it had when it met the first other broker.
    pub name: Option<String>,
    /// Whenever it is the master, it has succeeded another one.
    pub is_successor: bool,
    pub has_async_master: bool,
    /// The `brokerId` in the file of its master.
    pub master_file_id: u32,
    /// When it last took part.
    pub was_slave: bool,
    /// The id of the cluster in which this broker has last served, in hex. Its stored offsets count in that history.
    pub served_in: Option<String>,
    /// By the id of each slave that this master has not met since a start: the last entry that the slave can have.
    pub unmet_slaves: BTreeMap<String, u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct BrokerNote {
    pub is_sync: bool,
    pub file_id: u32,
    /// Consumers have committed offsets there that the log does not have.
    pub has_offsets: bool,
}

impl BrokerRecord {
    pub fn read(disk: &dyn Disk) -> BrokerRecord {
        read_json(disk, FILE)
    }

    pub fn write(&self, disk: &dyn Disk) -> Result<(), StoreError> {
        let json = serde_json::to_vec(self).expect("plain data");
        joining::write_mark(disk, FILE, &json)
    }
}

impl BrokerNote {
    pub fn of(report: Option<&MemberReport>) -> Option<BrokerNote> {
        serde_json::from_slice(report?.notes.get(NoteTag::Broker)?).ok()
    }

    pub fn encode(self) -> Vec<u8> {
        serde_json::to_vec(&self).expect("plain data")
    }
}

/// The default if there is no such file. A damaged one is logged.
pub(super) fn read_json<T: Default + for<'de> Deserialize<'de>>(disk: &dyn Disk, name: &str) -> T {
    let Ok(file) = disk.open(name) else {
        return T::default();
    };
    let read = || {
        let mut bytes = vec![0; file.len()?.min(FILE_BYTES_MAX) as usize];
        file.read_at(&mut bytes, 0)?;
        std::io::Result::Ok(serde_json::from_slice(&bytes)?)
    };
    read().unwrap_or_else(|error| {
        tracing::warn!("the file {name} in the data directory is not used: {error}");
        T::default()
    })
}
