//! The account of the disk: one estimate of its speed, from the log's own syncs, and the shares that follow from it.
//!
//! ```text
//! syncs of the log ─▶ latency, bandwidth ─▶ bytes that may wait for a sync     publishers
//!                                        ├▶ bytes of reads in flight           consumers
//!                                        └▶ bytes of a slice                   compaction, pages, checkpoints
//! ```
//!
//! A disk serves its requests in one line. So each share is a time, and the later ones are the shorter ones.
//!
//! Caveat: syncs do not show how many requests a second the disk takes. [`REQUEST_BYTES`] stands in for that.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

/// A request takes as much of the disk's time as so many bytes. That holds for an ordinary cloud volume, with 3,000
/// requests and 125 MB a second.
pub const REQUEST_BYTES: u64 = 40 << 10;

/// The upper bounds of the buckets of [`DiskFigures::syncs`].
pub const SYNC_BUCKETS_US: [u64; 10] = [
    250, 500, 1000, 2500, 5000, 10_000, 25_000, 100_000, 500_000, 2_500_000,
];

/// Unsynced bytes may take the disk for this time, or for the latency of so many syncs if that is longer.
const ADMITTED_TIME: Duration = Duration::from_millis(30);
const ADMITTED_SYNCS: u32 = 8;
/// Two reads from a socket.
const ADMITTED_BYTES_MIN: u64 = 512 << 10;
const SLICE_TIME: Duration = Duration::from_millis(2);
/// Slices are multiples of this.
const SLICE_BYTES_MIN: u64 = 64 << 10;
const SLICE_BYTES_MAX: u64 = 4 << 20;
const READS_IN_FLIGHT_MIN: u64 = 4;
const READS_IN_FLIGHT_MAX: u64 = 32;
/// A sync of fewer bytes measures the latency, and one of more the bandwidth.
const SMALL_SYNC_BYTES: u64 = 128 << 10;
/// The bandwidth is that of the large syncs within about so much of their time.
const MEMORY: Duration = Duration::from_millis(250);
/// Before the first large sync, the disk counts as one that has written this much in that time.
const ASSUMED: (f64, Duration) = (6.25e6, Duration::from_millis(50));

/// A load from the page cache is faster.
const SLOW_LOAD: Duration = Duration::from_millis(10);
/// The disk limits publishers if the log has waited for four fifths of such a time.
const BUSY_WINDOW: Duration = Duration::from_millis(500);
/// The disk counts as the limit for so long after it was.
const RECENT: Duration = Duration::from_secs(2);

/// The speed of a disk. It reads no clock.
#[derive(Clone, Copy, Debug)]
struct DiskEstimate {
    /// Of a small sync; `None` before the first one.
    latency: Option<Duration>,
    /// Of the latest large syncs, with less weight for older ones.
    bytes: f64,
    seconds: f64,
}

impl Default for DiskEstimate {
    fn default() -> DiskEstimate {
        DiskEstimate {
            latency: None,
            bytes: ASSUMED.0,
            seconds: ASSUMED.1.as_secs_f64(),
        }
    }
}

impl DiskEstimate {
    /// `is_disturbed`: this store's other requests were in front of the sync. If they counted as latency, they would
    /// raise their own share.
    fn synced(&mut self, bytes: u64, took: Duration, is_disturbed: bool) {
        let is_small = bytes < SMALL_SYNC_BYTES;
        self.latency = match self.latency {
            Some(usual) if took < usual => Some((usual + took) / 2),
            // One sync that hangs says little about the next.
            Some(usual) if is_small && !is_disturbed => {
                Some(usual + (took - usual).min(4 * usual + SLICE_TIME) / 16)
            }
            None if is_small => Some(took),
            usual => usual,
        };
        // A short sync is mostly latency, so it only shows that the disk is at least so fast.
        let is_telling = took >= 4 * self.latency() + 2 * SLICE_TIME || bytes > self.bytes_in(took);
        if !is_small && is_telling {
            let counted = took.min(MEMORY / 2);
            let part = if took > counted {
                counted.div_duration_f64(took)
            } else {
                1.0
            };
            let kept = 1.0 - counted.div_duration_f64(MEMORY);
            self.bytes = kept * self.bytes + part * bytes as f64;
            self.seconds = kept * self.seconds + counted.as_secs_f64();
        }
    }

    fn bytes_in(&self, time: Duration) -> u64 {
        (self.bytes / self.seconds * time.as_secs_f64()) as u64
    }

    fn latency(&self) -> Duration {
        self.latency.unwrap_or_default()
    }

    fn admitted_bytes(&self) -> usize {
        let bytes = self.bytes_in(ADMITTED_TIME.max(self.latency() * ADMITTED_SYNCS));
        usize::try_from(bytes.max(ADMITTED_BYTES_MIN)).unwrap_or(usize::MAX)
    }
}

/// What a store has measured since it was opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskFigures {
    /// The syncs of the log by their duration. The last bucket has those beyond [`SYNC_BUCKETS_US`].
    pub syncs: [u64; SYNC_BUCKETS_US.len() + 1],
    /// For how long the log has waited for its writes and syncs.
    pub log_wait: Duration,
    /// The loads of records that were not in memory, and their time.
    pub loads: u64,
    pub load_wait: Duration,
    /// Within the last seconds, the disk has limited publishers, or a consumer.
    pub limits_publishers: bool,
    pub limits_consumers: bool,
    /// The estimates.
    pub latency: Duration,
    pub bytes_per_second: u64,
}

#[derive(Default)]
struct AccountState {
    estimate: DiskEstimate,
    /// A share was used since the last sync.
    is_disturbed: bool,
    figures: DiskFigures,
    /// Since when the log has waited for how long.
    window: (Duration, Duration),
    limits_publishers_until: Duration,
    limits_consumers_until: Duration,
}

/// Shared by all threads of a store.
pub(crate) struct DiskAccount {
    state: Mutex<AccountState>,
    /// The owner reads it in each turn.
    admitted_bytes: AtomicUsize,
}

impl Default for DiskAccount {
    fn default() -> DiskAccount {
        DiskAccount {
            state: Mutex::default(),
            admitted_bytes: DiskEstimate::default().admitted_bytes().into(),
        }
    }
}

impl DiskAccount {
    fn lock(&self) -> MutexGuard<'_, AccountState> {
        self.state.lock().expect("no holder of the account panics")
    }

    /// The log has written and synced so many bytes. `now` is by the clock of the disk.
    pub fn synced(&self, bytes: u64, took: Duration, now: Duration) {
        let mut state = self.lock();
        let (began, waited) = state.window;
        let (length, waited) = (now.saturating_sub(began), waited + took);
        state.window = (began, waited);
        if length >= BUSY_WINDOW {
            state.window = (now, Duration::ZERO);
            if waited >= length * 4 / 5 {
                state.limits_publishers_until = now + RECENT;
            }
        }
        let is_disturbed = std::mem::take(&mut state.is_disturbed);
        state.estimate.synced(bytes, took, is_disturbed);
        let bucket = SYNC_BUCKETS_US.partition_point(|us| Duration::from_micros(*us) < took);
        state.figures.syncs[bucket] += 1;
        state.figures.log_wait += took;
        (self.admitted_bytes).store(state.estimate.admitted_bytes(), Ordering::Relaxed);
    }

    pub fn loaded(&self, took: Duration, now: Duration) {
        let mut state = self.lock();
        state.figures.loads += 1;
        state.figures.load_wait += took;
        if took >= SLOW_LOAD {
            state.limits_consumers_until = now + RECENT;
        }
    }

    pub fn admitted_bytes(&self) -> usize {
        self.admitted_bytes.load(Ordering::Relaxed)
    }

    /// Writing so many zeros takes less time than a sync, or than a slice.
    pub fn bytes_within_latency(&self) -> u64 {
        let estimate = self.lock().estimate;
        estimate.bytes_in(estimate.latency().min(SLICE_TIME))
    }

    /// How much a background writer may send to the disk at once. Call it for each slice.
    pub fn take_slice(&self) -> u64 {
        let estimate = self.disturb();
        let bytes = estimate.bytes_in(SLICE_TIME.max(estimate.latency()));
        bytes.clamp(SLICE_BYTES_MIN, SLICE_BYTES_MAX) / SLICE_BYTES_MIN * SLICE_BYTES_MIN
    }

    /// The price of the reads that one thread may have in flight: enough to hide the latency, and one slice.
    pub fn take_read_window(&self) -> u64 {
        let estimate = self.disturb();
        let bytes = estimate.bytes_in(estimate.latency() + SLICE_TIME);
        bytes.clamp(
            READS_IN_FLIGHT_MIN * REQUEST_BYTES,
            READS_IN_FLIGHT_MAX * REQUEST_BYTES,
        )
    }

    fn disturb(&self) -> DiskEstimate {
        let mut state = self.lock();
        state.is_disturbed = true;
        state.estimate
    }

    pub fn figures(&self, now: Duration) -> DiskFigures {
        let state = self.lock();
        DiskFigures {
            limits_publishers: now < state.limits_publishers_until,
            limits_consumers: now < state.limits_consumers_until,
            latency: state.estimate.latency(),
            bytes_per_second: state.estimate.bytes_in(Duration::from_secs(1)),
            ..state.figures
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    /// Two groups share the admitted bytes. Returns the time that these take.
    fn flood(account: &DiskAccount, latency: Duration, bytes_per_second: f64) -> Duration {
        let time = |bytes| Duration::from_secs_f64(bytes as f64 / bytes_per_second);
        for _ in 0..300 {
            let bytes = account.admitted_bytes() as u64 / 2;
            account.synced(bytes, latency + time(bytes), MS);
        }
        time(account.admitted_bytes() as u64)
    }

    #[test]
    fn the_admitted_bytes_take_about_the_same_time_on_every_disk() {
        for bytes_per_second in [40e6, 125e6, 1e9, 5e9] {
            let account = DiskAccount::default();
            account.synced(1000, MS, MS);
            let time = flood(&account, MS, bytes_per_second);
            assert!((25 * MS..=30 * MS).contains(&time), "{time:?}");
        }
    }

    #[test]
    fn light_load_does_not_lower_the_bandwidth() {
        let account = DiskAccount::default();
        account.synced(1000, MS, MS);
        (0..500).for_each(|_| account.synced(200_000, 4 * MS, MS));
        assert_eq!(account.figures(MS).bytes_per_second, 125_000_000);
    }

    #[test]
    fn a_distant_disk_stays_busy() {
        let account = DiskAccount::default();
        account.synced(1000, 20 * MS, MS);
        let time = flood(&account, 20 * MS, 125e6);
        assert!((100 * MS..=160 * MS).contains(&time), "{time:?}");
    }

    #[test]
    fn a_sync_that_hangs_is_forgotten() {
        let account = DiskAccount::default();
        account.synced(1000, MS, MS);
        let before = flood(&account, MS, 125e6);
        account.synced(1000, 30_000 * MS, MS);
        account.synced(1 << 20, 30_000 * MS, MS);
        assert!(account.figures(MS).latency < 2 * MS);
        assert!(flood(&account, MS, 125e6).abs_diff(before) < MS);
        assert_eq!(account.figures(MS).syncs.last(), Some(&2));
    }

    #[test]
    fn the_disk_counts_as_the_limit_for_a_while() {
        let account = DiskAccount::default();
        let limits = |now| {
            let figures = account.figures(now);
            (figures.limits_publishers, figures.limits_consumers)
        };
        account.synced(1000, 300 * MS, 500 * MS);
        account.loaded(MS, 500 * MS);
        assert_eq!(limits(500 * MS), (false, false));
        (1..=50).for_each(|step| account.synced(1000, 9 * MS, (500 + 10 * step) * MS));
        account.loaded(20 * MS, 2000 * MS);
        let later = [2000, 3500, 4500].map(|ms| limits(ms * MS));
        assert_eq!(later, [(true, true), (false, true), (false, false)]);
    }

    #[test]
    fn reads_do_not_raise_their_own_share() {
        let account = DiskAccount::default();
        account.synced(1000, MS, MS);
        let first = account.take_read_window();
        for _ in 0..100 {
            account.synced(1000, 5 * MS, MS);
            assert_eq!(account.take_read_window(), first);
        }
    }
}
