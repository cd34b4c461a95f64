//! Keeps the names of the other members in the data directory, for a member whose configuration does not list them.

use std::sync::Arc;
use std::thread::{self, JoinHandle};

use cluster::Replica;
use joining::Affiliation;
use store::Disk;

pub(crate) struct KnownPeers {
    disk: Arc<dyn Disk>,
    written: Option<Affiliation>,
    /// Returns whether it has succeeded.
    writer: Option<JoinHandle<bool>>,
    has_warned: bool,
}

impl KnownPeers {
    pub fn new(disk: Arc<dyn Disk>, written: Option<Affiliation>) -> KnownPeers {
        KnownPeers {
            disk,
            written,
            writer: None,
            has_warned: false,
        }
    }

    /// Call it regularly: it does not wait for the disk, and repeats what has failed.
    pub fn update(&mut self, replica: &Replica) {
        if let Some(writer) = self.writer.take_if(|writer| writer.is_finished())
            && !writer.join().unwrap_or(false)
        {
            (self.written, self.has_warned) = (None, true);
        }
        // A witness that has just started knows no member.
        if replica.membership().members.is_empty() {
            return;
        }
        let others = replica.membership().members.iter();
        let others = others.filter(|member| member.number != replica.number());
        let now = Affiliation::Member(others.map(|member| member.name.clone()).collect());
        if self.writer.is_some() || self.written.as_ref() == Some(&now) {
            return;
        }
        let (disk, affiliation, has_warned) =
            (Arc::clone(&self.disk), now.clone(), self.has_warned);
        let write = move || {
            let written = affiliation.write(&*disk);
            if let (Err(error), false) = (&written, has_warned) {
                tracing::warn!("the names of the other members are not stored: {error}");
            }
            written.is_ok()
        };
        self.writer = thread::Builder::new().spawn(write).ok();
        self.written = self.writer.is_some().then_some(now);
    }
}

impl Drop for KnownPeers {
    /// A late write would undo a reset.
    fn drop(&mut self) {
        let _ = self.writer.take().map(JoinHandle::join);
    }
}
