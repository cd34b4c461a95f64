//! How much the histories of queues must give up, so that the disk alarm is not raised.
//!
//! Dropped history leaves the disk only after two checkpoints. So it is dropped while there is still a margin above
//! the limit of the alarm: a fixed one, and what the disk would lose meanwhile at its present speed.
//!
//! Topics give up messages only with `limits.disk_cleaning_percent`: above that use of the disk, or if the alarm would
//! come first.

use std::time::Instant;

use engine::LackingSpace;
use gateway::frontend::DiskUsage;

const MARGIN_BYTES: u64 = 1 << 30;
/// From a measurement until the space is free.
const RELEASE_SECONDS: f64 = 4.0;
/// Each of the two parts of the margin is at most this fraction of the disk: a quarter.
const DISK_PARTS: u64 = 4;

#[derive(Default)]
pub(crate) struct DiskShortage {
    /// The free bytes and the garbage at the last measurement.
    last: Option<(Instant, u64)>,
    /// `None` once it was taken.
    bytes: Option<LackingSpace>,
    /// Its growth does not count as a loss: the engine limits it.
    pub garbage_bytes: u64,
    /// 0: topics give up nothing.
    pub cleaning_percent: u64,
}

impl DiskShortage {
    pub fn new(cleaning_percent: u64) -> DiskShortage {
        DiskShortage {
            cleaning_percent,
            ..DiskShortage::default()
        }
    }

    /// The result of a measurement since the last call.
    pub fn take(&mut self) -> Option<LackingSpace> {
        self.bytes.take()
    }

    /// `limit_bytes` is that of the alarm.
    pub fn measured(&mut self, disk: DiskUsage, limit_bytes: u64, now: Instant) {
        let room_bytes = disk.free_bytes.saturating_add(self.garbage_bytes);
        let lost_bytes = self.last.map_or(0, |(at, free_bytes)| {
            let seconds = now.duration_since(at).as_secs_f64().max(1.0);
            let lost = free_bytes.saturating_sub(room_bytes);
            (lost as f64 / seconds * RELEASE_SECONDS) as u64
        });
        self.last = Some((now, room_bytes));
        let part = disk.total_bytes / DISK_PARTS;
        let margin = MARGIN_BYTES.min(part) + lost_bytes.min(part);
        let wanted = limit_bytes.saturating_add(margin.max(limit_bytes / 4));
        let unused = disk.total_bytes / 100 * 100u64.saturating_sub(self.cleaning_percent);
        let cleaned = match self.cleaning_percent {
            0 => 0,
            _ => unused
                .max(limit_bytes.saturating_add(limit_bytes / 2).min(part) + lost_bytes.min(part)),
        };
        // Operators block publishers with a limit that no disk can meet.
        self.bytes = Some(match limit_bytes < disk.total_bytes {
            true => LackingSpace {
                margin_bytes: wanted.saturating_sub(disk.free_bytes),
                cleaning_bytes: cleaned.saturating_sub(disk.free_bytes),
            },
            false => LackingSpace::default(),
        });
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn garbage_does_not_widen_the_margin() {
        let (mut shortage, now) = (DiskShortage::default(), Instant::now());
        for garbage_bytes in [0, 30] {
            shortage.garbage_bytes = garbage_bytes;
            let disk = DiskUsage {
                total_bytes: 200,
                free_bytes: 140 - garbage_bytes,
            };
            shortage.measured(disk, 50, now);
            assert_eq!(shortage.take(), Some(LackingSpace::default()));
        }
    }

    #[test]
    fn the_margin_grows_while_the_disk_fills_quickly() {
        const MB: u64 = 1 << 20;
        let (mut shortage, mut now) = (DiskShortage::default(), Instant::now());
        for (total, free, limit, short) in [
            (100_000, 2000, 50, 0),
            (100_000, 1900, 50, 0),
            (100_000, 1700, 50, 174),
            (100_000, 1700, 50, 0),
            (100_000, 1700, 1000, 324),
            (100_000, 1700, 100_000, 0),
            (200, 90, 50, 60),
            (200, 90, 50, 10),
        ] {
            let disk = DiskUsage {
                total_bytes: total * MB,
                free_bytes: free * MB,
            };
            now += Duration::from_secs(1);
            shortage.measured(disk, limit * MB, now);
            let lacking = shortage
                .take()
                .map(|it| (it.margin_bytes, it.cleaning_bytes));
            assert_eq!(lacking, Some((short * MB, 0)), "{free} of {total} MB");
        }
    }

    #[test]
    fn topics_are_cleaned_above_the_ratio_or_before_the_alarm() {
        for (free_bytes, limit, short) in
            [(150, 50, 0), (140, 50, 10), (200, 160, 40), (400, 900, 0)]
        {
            let (mut shortage, total_bytes) = (DiskShortage::new(85), 1000);
            shortage.measured(
                DiskUsage {
                    total_bytes,
                    free_bytes,
                },
                limit,
                Instant::now(),
            );
            assert_eq!(
                shortage.take().unwrap().cleaning_bytes,
                short,
                "{free_bytes}"
            );
        }
    }
}
