//! Writes the file `member` on a thread of its own, so that a vote waits neither for the log nor for
//! a checkpoint. A single node has no such thread.

use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::thread::{self, JoinHandle};

use crate::error::StoreError;
use crate::log_thread::{StoreEvent, StoreEvents};
use crate::member::{MemberFile, MemberRecord};

pub(super) enum MemberWriter {
    Thread(Sender<MemberRecord>, JoinHandle<()>),
    /// The records wait for [`MemberWriter::step`].
    Manual(MemberFile, Vec<MemberRecord>),
}

impl MemberWriter {
    pub fn thread(
        mut file: MemberFile,
        outbox: Arc<StoreEvents>,
    ) -> Result<MemberWriter, StoreError> {
        let (sender, receiver) = channel();
        let work = move || {
            while let Ok(first) = receiver.recv() {
                let records: Vec<_> = [first].into_iter().chain(receiver.try_iter()).collect();
                if let Err(fault) = write(&mut file, &records, &outbox) {
                    return outbox.push(StoreEvent::Fault(fault));
                }
            }
        };
        let thread = thread::Builder::new().name("member".to_owned()).spawn(work);
        let thread = thread.map_err(StoreError::io("member", "start the thread"))?;
        Ok(MemberWriter::Thread(sender, thread))
    }

    pub fn push(&mut self, record: MemberRecord) {
        match self {
            MemberWriter::Thread(sender, _) => {
                // The thread ends only after it has reported a fault.
                let _ = sender.send(record);
            }
            MemberWriter::Manual(_, records) => records.push(record),
        }
    }

    /// Without threads: writes the waiting records.
    pub fn step(&mut self, outbox: &StoreEvents) -> Result<(), StoreError> {
        match self {
            MemberWriter::Thread(..) => Ok(()),
            MemberWriter::Manual(file, records) => write(file, &std::mem::take(records), outbox),
        }
    }

    /// Waits until the thread has written everything.
    pub fn join(self) -> thread::Result<()> {
        match self {
            MemberWriter::Thread(sender, thread) => {
                drop(sender);
                thread.join()
            }
            MemberWriter::Manual(..) => Ok(()),
        }
    }
}

/// The last record replaces the others, so it answers for all.
fn write(
    file: &mut MemberFile,
    records: &[MemberRecord],
    outbox: &StoreEvents,
) -> Result<(), StoreError> {
    if let Some(last) = records.last() {
        file.write(*last)?;
    }
    for _ in records {
        outbox.push(StoreEvent::MemberWritten);
    }
    Ok(())
}
