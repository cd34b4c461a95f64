//! Sends the writes of background work to the disk in slices, one at a time. A sync of the log then waits for one
//! slice, and not for the whole file.

use std::io;

use crate::disk::DiskFile;
use crate::disk_account::DiskAccount;

/// For a file that is written from its start to its end, and then synced.
#[derive(Default)]
pub(crate) struct WriteSlices {
    sent: u64,
}

impl WriteSlices {
    /// The file is written up to `end`. What fills no slice is left to the next call, or to the sync.
    pub fn advance(
        &mut self,
        file: &dyn DiskFile,
        end: u64,
        account: &DiskAccount,
    ) -> io::Result<()> {
        loop {
            let bytes = account.take_slice();
            if self.sent + bytes > end {
                return Ok(());
            }
            file.write_back(self.sent, bytes)?;
            self.sent += bytes;
        }
    }
}
