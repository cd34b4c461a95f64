//! Damages one file, and says which messages were in the damaged part. It reads the format by itself.

use std::collections::BTreeSet;
use std::ops::Range;

use store::{CrashLoss, Disk, Rng, SimDisk};

const BLOCK_BYTES: usize = 4096;
const HEADER_BYTES: usize = 104;

#[derive(Clone, Debug)]
pub struct Harm {
    pub file: String,
    pub kind: HarmKind,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HarmKind {
    Flip { byte: usize, bit: u8 },
    Zero(Range<usize>),
    Cut(usize),
    Delete,
}

impl Harm {
    /// Each kind once for this file. The places lie in its used part.
    pub fn each_kind(disk: &SimDisk, file: &str, rng: &mut Rng) -> Vec<Harm> {
        let bytes = disk.bytes(file).unwrap();
        let used = bytes
            .iter()
            .rposition(|it| *it != 0)
            .map_or(0, |last| last + 1);
        let entries = entries(&bytes);
        // Records are most of the bytes, but headers, heads and facts matter more.
        let mut place = || match entries.get(rng.below(2 * entries.len() as u64 + 1) as usize) {
            Some(entry) => entry.start + rng.below((entry.records - entry.start) as u64) as usize,
            None => rng.below(used.max(1) as u64) as usize,
        };
        let mut kinds = vec![HarmKind::Delete];
        if used > 0 {
            let (byte, block, sector) = (place(), place() / BLOCK_BYTES, place() / 512);
            let zero = |start: usize, count| HarmKind::Zero(start..bytes.len().min(start + count));
            kinds.extend([
                HarmKind::Flip {
                    byte,
                    bit: byte as u8 % 8,
                },
                zero(block * BLOCK_BYTES, BLOCK_BYTES),
                zero(sector * 512, 512),
                HarmKind::Cut(place()),
            ]);
        }
        let file = file.to_owned();
        kinds
            .into_iter()
            .map(|kind| Harm {
                file: file.clone(),
                kind,
            })
            .collect()
    }

    /// Zeros the entry with the last occurrence of these bytes in the log.
    pub fn of_entry_with(disk: &SimDisk, needle: &[u8]) -> Harm {
        let mut names = disk
            .names()
            .into_iter()
            .rev()
            .filter(|name| name.ends_with(".log") || name.ends_with(".cold"));
        let found = names.find_map(|file| {
            let bytes = disk.bytes(&file).unwrap();
            let at = bytes.windows(needle.len()).rposition(|it| it == needle)?;
            let entry = entries(&bytes).into_iter().rfind(|it| it.start <= at)?;
            let kind = HarmKind::Zero(entry.start..entry.end);
            Some(Harm { file, kind })
        });
        found.expect("the log has these bytes")
    }

    /// Returns a damaged copy.
    pub fn done_to(&self, disk: &SimDisk) -> SimDisk {
        let (copy, mut bytes) = (
            disk.crash(CrashLoss::Nothing),
            disk.bytes(&self.file).unwrap(),
        );
        match self.kind.clone() {
            HarmKind::Flip { byte, bit } => bytes[byte] ^= 1 << bit,
            HarmKind::Zero(range) => bytes[range].fill(0),
            HarmKind::Cut(length) => bytes.truncate(length),
            HarmKind::Delete => {
                copy.remove(&self.file).unwrap();
                let dir = self.file.rsplit_once('/').map_or("", |(dir, _)| dir);
                copy.sync_dir(dir).unwrap();
                return copy;
            }
        }
        copy.put(&self.file, &bytes);
        copy
    }

    /// The messages whose records it hits, and with `whole_entries` also those whose header or heads it hits.
    pub fn messages(&self, intact: &SimDisk, whole_entries: bool) -> BTreeSet<u64> {
        let bytes = intact.bytes(&self.file).unwrap();
        let hit = match self.kind.clone() {
            HarmKind::Flip { byte, .. } => byte..byte + 1,
            HarmKind::Zero(range) => range,
            HarmKind::Cut(length) => length..usize::MAX,
            HarmKind::Delete => 0..usize::MAX,
        };
        let is_hit = |part: Range<usize>| part.start < hit.end && hit.start < part.end;
        let mut numbers = BTreeSet::new();
        for entry in entries(&bytes) {
            let is_lost = whole_entries && is_hit(entry.start..entry.facts);
            let (mut head, mut record) = (entry.start + HEADER_BYTES, entry.records);
            while head < entry.facts {
                let end = record + number_at(&bytes, head + 4);
                // An omitted record has no message to lose.
                if record < end && (is_lost || is_hit(record..end)) {
                    numbers.insert(number_in(&bytes[record..end]));
                }
                (head, record) = (head + 16 + number_at(&bytes, head + 12), end);
            }
        }
        numbers
    }
}

/// The offsets of an entry and its sections.
struct EntryLayout {
    start: usize,
    facts: usize,
    records: usize,
    end: usize,
}

/// None in other files than segments.
fn entries(bytes: &[u8]) -> Vec<EntryLayout> {
    let (mut entries, mut start) = (Vec::new(), BLOCK_BYTES);
    // A reused file has entries of an earlier segment after its own.
    let is_own = |at: usize| {
        bytes.get(at..at + 4) == Some(b"TrFm") && number_at(bytes, at + 8) == number_at(bytes, 12)
    };
    while is_own(start) {
        let facts = start + HEADER_BYTES + number_at(bytes, start + 60);
        let (records, end) = (
            facts + number_at(bytes, start + 68),
            start + number_at(bytes, start + 12),
        );
        entries.push(EntryLayout {
            start,
            facts,
            records,
            end,
        });
        start = end;
    }
    entries
}

fn number_at(bytes: &[u8], at: usize) -> usize {
    u32::from_le_bytes(bytes[at..at + 4].try_into().unwrap()) as usize
}

fn number_in(record: &[u8]) -> u64 {
    let marker = record
        .windows(8)
        .rfind(|it| it[0] == b'<' && it[7] == b'>')
        .unwrap();
    std::str::from_utf8(&marker[1..7]).unwrap().parse().unwrap()
}
