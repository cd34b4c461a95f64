//! Writes the file `member` on a thread of its own, so that a vote waits neither for the log nor for
//! a checkpoint. A single node has no such thread.

use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};

use crate::error::StoreError;
use crate::log_thread::{StoreEvent, StoreEvents};
use crate::member::{MemberFile, MemberRecord};
use crate::refusals::{RETRY_PAUSE, SpaceRefusals};

pub(super) enum MemberWriter {
    Thread(Sender<MemberRecord>, JoinHandle<()>),
    /// The records wait for [`MemberWriter::step`].
    Manual(MemberFile, Vec<MemberRecord>, Arc<SpaceRefusals>),
}

impl MemberWriter {
    pub fn thread(
        mut file: MemberFile,
        outbox: Arc<StoreEvents>,
        refusals: Arc<SpaceRefusals>,
    ) -> Result<MemberWriter, StoreError> {
        let (sender, receiver) = channel();
        let work = move || {
            let mut records = Vec::new();
            loop {
                let next = if records.is_empty() {
                    receiver.recv().map_err(RecvTimeoutError::from)
                } else {
                    receiver.recv_timeout(RETRY_PAUSE)
                };
                if matches!(next, Err(RecvTimeoutError::Disconnected)) {
                    return;
                }
                records.extend(next.into_iter().chain(receiver.try_iter()));
                if let Err(fault) = write(&mut file, &mut records, &outbox, &refusals) {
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
            MemberWriter::Manual(_, records, _) => records.push(record),
        }
    }

    /// Without threads: writes the waiting records.
    pub fn step(&mut self, outbox: &StoreEvents) -> Result<(), StoreError> {
        match self {
            MemberWriter::Thread(..) => Ok(()),
            MemberWriter::Manual(file, records, refusals) => write(file, records, outbox, refusals),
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

/// The last record replaces the others, so it answers for all. They stay while they wait for space.
fn write(
    file: &mut MemberFile,
    records: &mut Vec<MemberRecord>,
    outbox: &StoreEvents,
    refusals: &SpaceRefusals,
) -> Result<(), StoreError> {
    if let Some(last) = records.last() {
        match refusals.with_reserve(|| file.write(*last)) {
            Err(error) if refusals.may_wait_after(&error) => return Ok(()),
            written => written?,
        }
    }
    for _ in records.drain(..) {
        outbox.push(StoreEvent::MemberWritten);
    }
    Ok(())
}
