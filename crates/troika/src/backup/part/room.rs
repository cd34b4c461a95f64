//! Stops a restore before it raises the disk alarm, which would block all publishers.
//!
//! Caveat: in a cluster, it knows only the disk of this member.

use std::cell::Cell;

use engine::sizes::preallocated_bytes;
use indicatif::HumanBytes;
use store::{Disk, FileDisk};

use super::link::ServerLink;

pub struct DiskRoom<'l> {
    link: &'l ServerLink<'l>,
    /// `None` during an alarm, when the server makes the restore wait, and if the server does not say.
    alarm_bytes: Cell<Option<u64>>,
}

impl<'l> DiskRoom<'l> {
    pub fn new(link: &'l ServerLink<'l>) -> DiskRoom<'l> {
        let alarm_bytes = Cell::new(None);
        DiskRoom { link, alarm_bytes }
    }

    /// Fails unless the server can store this many bytes more, and still take the messages of clients.
    pub fn check(&self, bytes: u64) -> Result<(), String> {
        if self.room_bytes().is_some_and(|room| bytes <= room) {
            return Ok(());
        }
        // The status is expensive, so it is read only if the known limit does not suffice.
        let status = self.link.status().filter(|it| !it.disk_alarm);
        self.alarm_bytes
            .set(status.map(|it| it.disk_free_limit_bytes));
        match self.room_bytes() {
            Some(room) if room < bytes => Err(format!(
                "the server's disk has room for {}, and {} more could raise the disk alarm; make room, or lower \
                 limits.disk_free_bytes, and repeat the command",
                HumanBytes(room),
                HumanBytes(bytes)
            )),
            Some(_) | None => Ok(()),
        }
    }

    fn room_bytes(&self) -> Option<u64> {
        let dir = self.link.data_dir();
        let kept_bytes = self
            .alarm_bytes
            .get()?
            .saturating_add(preallocated_bytes(dir));
        Some(FileDisk::new(dir).free_bytes()?.saturating_sub(kept_bytes))
    }
}
