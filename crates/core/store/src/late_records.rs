//! The records of a log entry whose large bodies are copied by the first reader, which is the log thread.

use std::sync::{Mutex, OnceLock};

pub(crate) type RecordFiller = Box<dyn FnOnce(&mut [u8]) + Send>;

pub(crate) struct LateRecords {
    /// Until `filled` is set.
    unfilled: Mutex<Option<(Vec<u8>, RecordFiller)>>,
    /// Unused bytes at the start of the buffer.
    padding: usize,
    filled: OnceLock<Vec<u8>>,
}

impl LateRecords {
    pub fn new(buffer: Vec<u8>, padding: usize, fill: RecordFiller) -> LateRecords {
        LateRecords {
            unfilled: Mutex::new(Some((buffer, fill))),
            padding,
            filled: OnceLock::new(),
        }
    }

    /// The padding and the complete records.
    #[cold]
    pub fn filled(&self) -> &[u8] {
        self.filled.get_or_init(|| {
            let unfilled = self.unfilled.lock().expect("it is locked once").take();
            let (mut buffer, fill) = unfilled.expect("it is filled once");
            fill(&mut buffer[self.padding..]);
            buffer
        })
    }
}
