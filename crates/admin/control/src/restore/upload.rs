//! The record of a message that is too large for one request.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use super::invalid;
use crate::error::ControlError;

/// An upload is dropped when its command has been silent for this time.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// The server has room for one.
#[derive(Default)]
pub struct RecordUpload(Mutex<Option<UploadedParts>>);

struct UploadedParts {
    id: u64,
    bytes: Vec<u8>,
    extended: Instant,
}

impl RecordUpload {
    pub(super) fn add(
        self: &Arc<Self>,
        id: u64,
        offset: usize,
        part: &[u8],
    ) -> Result<(), ControlError> {
        if offset.saturating_add(part.len()) > store::RECORD_BYTES_MAX {
            return Err(invalid("a record is too large"));
        }
        let mut slot = self.slot();
        if slot.is_none() && offset == 0 {
            self.watch(id)?;
            let (bytes, extended) = (Vec::new(), Instant::now());
            *slot = Some(UploadedParts {
                id,
                bytes,
                extended,
            });
        }
        let parts = slot
            .as_mut()
            .filter(|it| it.id == id && it.bytes.len() >= offset);
        let parts = parts.ok_or_else(interrupted)?;
        parts.bytes.truncate(offset);
        parts.bytes.extend_from_slice(part);
        parts.extended = Instant::now();
        Ok(())
    }

    pub(super) fn take(&self, id: u64, bytes: usize) -> Result<Vec<u8>, ControlError> {
        let parts = self
            .slot()
            .take_if(|it| it.id == id && it.bytes.len() == bytes);
        Ok(parts.ok_or_else(interrupted)?.bytes)
    }

    /// Frees the memory if the command is killed.
    fn watch(self: &Arc<Self>, id: u64) -> Result<(), ControlError> {
        let upload = Arc::clone(self);
        let watch = move || {
            loop {
                thread::sleep(IDLE_MAX / 10);
                let mut slot = upload.slot();
                slot.take_if(|it| it.extended.elapsed() >= IDLE_MAX);
                if slot.as_ref().is_none_or(|it| it.id != id) {
                    return;
                }
            }
        };
        let thread = thread::Builder::new().name("restore-upload".to_owned());
        let spawned = thread.spawn(watch).map(drop);
        spawned.map_err(|error| ControlError::Unavailable(error.to_string()))
    }

    fn slot(&self) -> MutexGuard<'_, Option<UploadedParts>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Another command has the room, or the leader has changed.
fn interrupted() -> ControlError {
    ControlError::Unavailable("a large message must be sent again".to_owned())
}
