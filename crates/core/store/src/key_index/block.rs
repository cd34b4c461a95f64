//! A block: the key index of one sealed segment, in a file beside it.
//!
//! ```text
//! header, 4096 bytes                      then runs of sorted entries in pages of 4096 bytes
//!  0  8  "TroikaKy"                       page:  0  340 × 12  entries, see `entry`
//!  8  4  version = 1                             4080    8    zero
//! 12  4  version of the owner's keys             4088    4    the page's number in the file
//! 16  8  node tag                                4092    4    CRC of the bytes before
//! 24  4  segment number
//! 28  4  its generation                   Only the last page of a run is not full: it is filled up
//! 32  8  its base                         with its last entry.
//! 40  8  its end
//! 48  4  count of runs
//! 52     u32 entries of each run
//!     4  CRC of all bytes before
//! ```
//!
//! A run covers a part of the segment; later runs cover later parts. Most segments have one run;
//! there are more if the entries exceed the limit for sorting in memory. The file is never synced:
//! if a crash loses its header or a page, the checksum is wrong and the block is rebuilt.

use std::sync::Arc;

use super::entry::{KeyHash, KeyIndexEntry, KeyLocation};
use crate::disk::{Disk, DiskFile, write_at};
use crate::error::StoreError;
use crate::format::{NumberReader, crc};
use crate::ids::{NodeId, SegmentKey};

const MAGIC: [u8; 8] = *b"TroikaKy";
const VERSION: u32 = 1;
const PAGE_BYTES: usize = 4096;
const PAGE_ENTRIES: usize = 340;
const CRC_AT: usize = PAGE_BYTES - 4;
/// The most runs that fit into the header.
pub(super) const RUNS_MAX: usize = 1000;
/// Pages per write.
const WRITTEN_PAGES: usize = 64;
/// A block that is being written.
pub(super) const DRAFT_NAME: &str = "log/keys.draft";

/// The segment that a block was built from. The block is valid only for exactly this origin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeyBlockOrigin {
    pub node: NodeId,
    pub segment: SegmentKey,
    pub base: u64,
    pub end: u64,
    pub keys_version: u32,
}

impl KeyBlockOrigin {
    fn encode(&self) -> Vec<u8> {
        let mut header = MAGIC.to_vec();
        header.extend_from_slice(&VERSION.to_le_bytes());
        header.extend_from_slice(&self.keys_version.to_le_bytes());
        header.extend_from_slice(&self.node.tag().to_le_bytes());
        header.extend_from_slice(&self.segment.number.to_le_bytes());
        header.extend_from_slice(&self.segment.generation.to_le_bytes());
        header.extend_from_slice(&self.base.to_le_bytes());
        header.extend_from_slice(&self.end.to_le_bytes());
        header
    }
}

/// Sorted index entries of one part of the segment.
#[derive(Clone, Copy, Debug)]
struct KeyBlockRun {
    first_page: u64,
    pages: u64,
    entries: usize,
}

impl KeyBlockRun {
    fn after(first_page: u64, entries: u32) -> KeyBlockRun {
        let entries = entries as usize;
        KeyBlockRun {
            first_page,
            pages: entries.div_ceil(PAGE_ENTRIES) as u64,
            entries,
        }
    }

    /// The number of entries in a page of the run.
    fn length(&self, page: u64) -> usize {
        (self.entries - page as usize * PAGE_ENTRIES).min(PAGE_ENTRIES)
    }
}

/// A readable block.
pub(super) struct KeyBlock {
    file: Arc<dyn DiskFile>,
    runs: Vec<KeyBlockRun>,
}

/// The block is damaged or cannot be read; it must be rebuilt.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct DamagedKeyBlock;

impl KeyBlock {
    /// `None`: there is no block, or it has another origin.
    pub fn open(disk: &dyn Disk, origin: &KeyBlockOrigin) -> Option<KeyBlock> {
        let file = disk.open(&origin.segment.keys_file()).ok()?;
        let mut header = vec![0; PAGE_BYTES];
        let read = file.read_at(&mut header, 0).ok()?;
        header.truncate(read);
        let expected = origin.encode();
        let mut rest = NumberReader(header.strip_prefix(&expected[..])?);
        let count = rest.u32()? as usize;
        let counts = rest.bytes(count.checked_mul(4)?)?;
        let summed = expected.len() + 4 + counts.len();
        if rest.u32()? != crc(&header[..summed]) {
            return None;
        }
        let mut runs: Vec<KeyBlockRun> = Vec::with_capacity(count);
        let mut counts = NumberReader(counts);
        while let Some(entries) = counts.u32() {
            let first_page = runs.last().map_or(1, |run| run.first_page + run.pages);
            runs.push(KeyBlockRun::after(first_page, entries));
        }
        Some(KeyBlock { file, runs })
    }

    /// The newest messages with this hash before `below`, newest first.
    pub fn newest(
        &self,
        hash: KeyHash,
        below: KeyLocation,
        most: usize,
    ) -> Result<Vec<KeyLocation>, DamagedKeyBlock> {
        let mut found = Vec::new();
        for run in self.runs.iter().rev() {
            if found.len() >= most {
                break;
            }
            self.newest_of(run, hash, below, most, &mut found)?;
        }
        Ok(found)
    }

    fn newest_of(
        &self,
        run: &KeyBlockRun,
        hash: KeyHash,
        below: KeyLocation,
        most: usize,
        found: &mut Vec<KeyLocation>,
    ) -> Result<(), DamagedKeyBlock> {
        let Some((mut page, mut entries)) = self.seek(run, KeyIndexEntry::new(hash, below))? else {
            return Ok(());
        };
        loop {
            for entry in entries.iter().rev() {
                if entry.hash() != hash || found.len() >= most {
                    return Ok(());
                }
                found.push(entry.place());
            }
            if page == 0 {
                return Ok(());
            }
            page -= 1;
            entries = self.page(run, page)?;
        }
    }

    /// The page with the last entry before `target`, truncated after it; `None` if there is no such
    /// entry. Hashes are evenly distributed, so the first guess is usually right.
    fn seek(
        &self,
        run: &KeyBlockRun,
        target: KeyIndexEntry,
    ) -> Result<Option<(u64, Vec<KeyIndexEntry>)>, DamagedKeyBlock> {
        // The page lies in `low..high`; there is none if both become 0.
        let (mut low, mut high) = (0, run.pages);
        let mut guess = (u64::from(target.front()) * run.pages) >> 32;
        let mut looks = 0;
        while low < high {
            let mut entries = self.page(run, guess)?;
            let before = entries.partition_point(|entry| *entry < target);
            let is_last = guess + 1 == high;
            if before == 0 {
                high = guess;
            } else if before < entries.len() || is_last {
                entries.truncate(before);
                return Ok(Some((guess, entries)));
            } else {
                low = guess;
            }
            looks += 1;
            guess = match looks {
                // Usually the neighbour, unless some keys are much more frequent than others.
                1 if low == guess => guess + 1,
                1 => high.saturating_sub(1),
                _ => low + (high - low) / 2,
            };
        }
        Ok(None)
    }

    fn page(&self, run: &KeyBlockRun, page: u64) -> Result<Vec<KeyIndexEntry>, DamagedKeyBlock> {
        let number = run.first_page + page;
        let mut bytes = [0; PAGE_BYTES];
        let read = self.file.read_at(&mut bytes, number * PAGE_BYTES as u64);
        let mut sums = NumberReader(&bytes[CRC_AT - 4..]);
        let (stored_number, sum) = (sums.u32(), sums.u32());
        let is_sound = read.is_ok_and(|read| read == PAGE_BYTES)
            && stored_number == Some(number as u32)
            && sum == Some(crc(&bytes[..CRC_AT]));
        if !is_sound {
            return Err(DamagedKeyBlock);
        }
        let entries = bytes
            .chunks_exact(KeyIndexEntry::BYTES)
            .take(run.length(page));
        Ok(entries.map(KeyIndexEntry::from_bytes).collect())
    }
}

pub(super) struct KeyBlockDraft {
    file: Arc<dyn DiskFile>,
    /// Entries of each run.
    runs: Vec<u32>,
    pages: u64,
}

impl KeyBlockDraft {
    /// Starts a new draft and discards an older one.
    pub fn begin(disk: &dyn Disk) -> Result<KeyBlockDraft, StoreError> {
        discard(disk)?;
        let file = disk.create(DRAFT_NAME);
        Ok(KeyBlockDraft {
            file: file.map_err(StoreError::io(DRAFT_NAME, "create"))?,
            runs: Vec::new(),
            pages: 1,
        })
    }

    /// Whether another run fits.
    pub fn has_room(&self) -> bool {
        self.runs.len() < RUNS_MAX
    }

    /// Sorts and writes the entries of a run, and clears the list.
    pub fn push_run(&mut self, entries: &mut Vec<KeyIndexEntry>) -> Result<(), StoreError> {
        entries.sort_unstable_by_key(|entry| entry.both());
        // A message may have a key twice.
        entries.dedup();
        let Some(last) = entries.last().copied() else {
            return Ok(());
        };
        self.runs.push(entries.len() as u32);
        for group in entries.chunks(WRITTEN_PAGES * PAGE_ENTRIES) {
            let at = self.pages * PAGE_BYTES as u64;
            let mut bytes = Vec::with_capacity(group.len().div_ceil(PAGE_ENTRIES) * PAGE_BYTES);
            for page in group.chunks(PAGE_ENTRIES) {
                let start = bytes.len();
                page.iter()
                    .chain(std::iter::repeat(&last))
                    .take(PAGE_ENTRIES)
                    .for_each(|entry| bytes.extend_from_slice(&entry.to_bytes()));
                bytes.resize(start + CRC_AT - 4, 0);
                bytes.extend_from_slice(&(self.pages as u32).to_le_bytes());
                let sum = crc(&bytes[start..]);
                bytes.extend_from_slice(&sum.to_le_bytes());
                self.pages += 1;
            }
            let written = write_at(&*self.file, &bytes, at);
            written.map_err(StoreError::io(DRAFT_NAME, "write"))?;
        }
        entries.clear();
        Ok(())
    }

    /// Writes the header and renames the draft, which replaces an older block.
    pub fn finish(self, disk: &dyn Disk, origin: &KeyBlockOrigin) -> Result<(), StoreError> {
        let mut header = origin.encode();
        header.extend_from_slice(&(self.runs.len() as u32).to_le_bytes());
        for entries in &self.runs {
            header.extend_from_slice(&entries.to_le_bytes());
        }
        let sum = crc(&header);
        header.extend_from_slice(&sum.to_le_bytes());
        write_at(&*self.file, &header, 0).map_err(StoreError::io(DRAFT_NAME, "write"))?;
        let name = origin.segment.keys_file();
        let renamed = disk.rename(DRAFT_NAME, &name);
        renamed.map_err(StoreError::io(&name, "rename a draft to"))
    }
}

/// Removes the draft, if there is one.
pub(super) fn discard(disk: &dyn Disk) -> Result<(), StoreError> {
    match disk.remove(DRAFT_NAME) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(StoreError::io(DRAFT_NAME, "remove")(error))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sim_disk::{Rng, SimDisk};

    const ORIGIN: KeyBlockOrigin = KeyBlockOrigin {
        node: NodeId(7),
        segment: SegmentKey::uncompacted(3),
        base: 100,
        end: 1 << 26,
        keys_version: 1,
    };

    fn written(runs: &[Vec<KeyIndexEntry>]) -> SimDisk {
        let disk = SimDisk::new();
        let mut draft = KeyBlockDraft::begin(&disk).unwrap();
        for run in runs {
            draft.push_run(&mut run.clone()).unwrap();
        }
        draft.finish(&disk, &ORIGIN).unwrap();
        disk
    }

    /// Half of the entries have one of three hashes; the rest are evenly distributed.
    fn entries(rng: &mut Rng, offsets: std::ops::Range<u64>) -> Vec<KeyIndexEntry> {
        let frequent = [0, 1 << 47, (1 << 48) - 1];
        let entry = |n: u64| {
            let hash = match rng.below(2) {
                0 => frequent[rng.below(3) as usize],
                _ => rng.next_u64() >> 16,
            };
            KeyIndexEntry::new(KeyHash(hash), KeyLocation::new(n * 8, (n % 4096) as u16))
        };
        offsets.map(entry).collect()
    }

    #[test]
    fn every_entry_is_found_the_newest_first() {
        let mut rng = Rng(1);
        for runs in [
            &[1, 2][..],
            &[1, 341],
            &[1, 10_000],
            &[1, 4_000, 4_400, 9_000],
        ] {
            let runs: Vec<_> = runs
                .windows(2)
                .map(|ends| entries(&mut rng, ends[0]..ends[1]))
                .collect();
            let disk = written(&runs);
            let block = KeyBlock::open(&disk, &ORIGIN).unwrap();
            let all = runs.concat();
            for entry in all.iter().step_by(7) {
                let below = [KeyLocation::END, entry.place()][rng.below(2) as usize];
                let most = rng.below(100) as usize;
                let same = all
                    .iter()
                    .rev()
                    .filter(|other| other.hash() == entry.hash());
                let older = same
                    .map(|other| other.place())
                    .filter(|place| *place < below);
                let expected: Vec<_> = older.take(most).collect();
                assert_eq!(block.newest(entry.hash(), below, most), Ok(expected));
            }
            for _ in 0..1000 {
                let hash = KeyHash(rng.next_u64() >> 16);
                if all.iter().all(|entry| entry.hash() != hash) {
                    assert_eq!(block.newest(hash, KeyLocation::END, 9), Ok(Vec::new()));
                }
            }
        }
    }

    #[test]
    fn an_empty_block_is_a_block_and_another_ones_is_not() {
        let disk = written(&[]);
        let block = KeyBlock::open(&disk, &ORIGIN).unwrap();
        assert_eq!(
            block.newest(KeyHash(1), KeyLocation::END, 9),
            Ok(Vec::new())
        );
        for other in [
            KeyBlockOrigin { base: 0, ..ORIGIN },
            KeyBlockOrigin { end: 0, ..ORIGIN },
            KeyBlockOrigin {
                keys_version: 2,
                ..ORIGIN
            },
            KeyBlockOrigin {
                node: NodeId(8),
                ..ORIGIN
            },
        ] {
            assert!(KeyBlock::open(&disk, &other).is_none());
        }
    }

    #[test]
    fn no_flipped_bit_passes_for_a_sound_block() {
        let entries = entries(&mut Rng(2), 1..50);
        let disk = written(std::slice::from_ref(&entries));
        let name = ORIGIN.segment.keys_file();
        let length = disk.bytes(&name).unwrap().len();
        for byte in (0..60).chain(PAGE_BYTES..length) {
            let damaged = disk.crash(crate::CrashLoss::Nothing);
            damaged.flip(&name, byte, (byte % 8) as u8);
            let Some(block) = KeyBlock::open(&damaged, &ORIGIN) else {
                continue;
            };
            let found = block.newest(entries[9].hash(), KeyLocation::END, 9);
            assert_eq!(found, Err(DamagedKeyBlock), "byte {byte}");
        }
    }
}
