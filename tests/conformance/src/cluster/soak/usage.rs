//! What the nodes use, as the kernel reports it, and the limits for that.

use std::fs;

use crate::cluster::machine::NodeMachine;

pub const MB: u64 = 1 << 20;

/// The default of `limits.disk_free_bytes`.
pub const ALARM_FREE_BYTES: u64 = 50_000_000;

/// The slowest flow needs a month to reach its usual size, so shorter periods are not compared.
const TREND_DAYS_MIN: usize = 60;

/// The disk that `docs/operate/sizing.md` promises for one node with default settings.
pub fn promised_bytes(live_bytes: u64, disk_bytes: u64) -> u64 {
    /// Five are the reserve. One stands for the index and the messages' heads.
    const RESERVE_SEGMENTS: u64 = 6;
    let garbage_bytes = (disk_bytes / 4).min(1024 * MB);
    let segment_bytes = 1 << (disk_bytes / 32).clamp(MB, 64 * MB).ilog2();
    2 * live_bytes + garbage_bytes + RESERVE_SEGMENTS * segment_bytes
}

#[derive(Clone, Copy, Default)]
pub struct NodeFootprint {
    pub disk_bytes: u64,
    /// Resident, without the pages of files.
    pub memory_bytes: u64,
    pub descriptors: u64,
}

impl NodeFootprint {
    /// A machine without a server has only a disk.
    pub fn of(node: &NodeMachine) -> Result<NodeFootprint, String> {
        let disk = rustix::fs::statvfs(node.on_disk(""))
            .map_err(|error| format!("the disk of {}: {error}", node.host))?;
        let disk_bytes = (disk.f_blocks - disk.f_bfree) * disk.f_frsize;
        let Some(id) = node.server_id() else {
            return Ok(NodeFootprint {
                disk_bytes,
                ..NodeFootprint::default()
            });
        };
        let failed = |error| format!("the server of {}: {error}", node.host);
        let status = fs::read_to_string(format!("/proc/{id}/status")).map_err(failed)?;
        let field = status.split_once("RssAnon:");
        let kilobytes: Option<u64> =
            field.and_then(|(_, rest)| rest.split_whitespace().next()?.parse().ok());
        Ok(NodeFootprint {
            disk_bytes,
            memory_bytes: 1024 * kilobytes.ok_or(format!("{} has ended by itself", node.host))?,
            descriptors: fs::read_dir(format!("/proc/{id}/fd"))
                .map_err(failed)?
                .count() as u64,
        })
    }
}

/// One field of [`NodeFootprint`].
pub struct SoakMeter {
    pub title: &'static str,
    pub read: fn(&NodeFootprint) -> f64,
    /// The limit at the end of each day.
    ceiling: f64,
    /// By how much the median of a period may exceed that of the period before.
    growth_max: f64,
}

pub const METERS: [SoakMeter; 3] = [
    SoakMeter {
        title: "disk, MB",
        read: |node| node.disk_bytes as f64 / MB as f64,
        // Its limit depends on the live messages: see `promised_bytes`.
        ceiling: f64::INFINITY,
        growth_max: 32.0,
    },
    SoakMeter {
        title: "memory, MB",
        read: |node| node.memory_bytes as f64 / MB as f64,
        ceiling: 250.0,
        growth_max: 10.0,
    },
    SoakMeter {
        title: "descriptors",
        read: |node| node.descriptors as f64,
        ceiling: 250.0,
        growth_max: 10.0,
    },
];

#[derive(Clone, Default)]
pub struct SoakSample {
    /// Real time since the start.
    pub seconds: f64,
    pub day: u32,
    pub live_bytes: u64,
    pub promised_bytes: u64,
    pub nodes: Vec<NodeFootprint>,
}

impl SoakSample {
    pub fn fullest_disk_bytes(&self) -> u64 {
        self.nodes.iter().map(|it| it.disk_bytes).max().unwrap_or(0)
    }
}

impl SoakMeter {
    /// The highest value of all nodes, which does not depend on who leads.
    pub fn highest(&self, sample: &SoakSample) -> f64 {
        sample.nodes.iter().map(self.read).fold(0.0, f64::max)
    }

    /// Judges one sample of each day since the last restart. Returns a summary.
    pub fn judge(&self, days: &[SoakSample]) -> Result<String, String> {
        let title = self.title;
        let mut values = Vec::from_iter(days.iter().map(|day| self.highest(day)));
        let peak = values.iter().copied().fold(0.0, f64::max);
        if peak > self.ceiling {
            return Err(format!("{title}: {peak:.0} exceeds {}", self.ceiling));
        }
        if days.len() < 2 * TREND_DAYS_MIN {
            return Ok(format!("{title}: at most {peak:.0}"));
        }
        let (earlier, later) = values.split_at_mut(days.len() / 2);
        let [earlier, later] = [earlier, later].map(|period| {
            period.sort_by(f64::total_cmp);
            period[period.len() / 2]
        });
        if later > earlier + self.growth_max {
            return Err(format!(
                "{title}: the median grows from {earlier:.0} to {later:.0}"
            ));
        }
        Ok(format!(
            "{title}: median {earlier:.0}, then {later:.0}, at most {peak:.0}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Which meters pass if all have this value on each day.
    fn passes(days: u64, value: fn(u64) -> u64) -> [bool; 3] {
        let node = |value| NodeFootprint {
            disk_bytes: value * MB,
            memory_bytes: value * MB,
            descriptors: value,
        };
        let samples = Vec::from_iter((0..days).map(|day| SoakSample {
            nodes: vec![node(1), node(value(day))],
            ..SoakSample::default()
        }));
        METERS.map(|meter| meter.judge(&samples).is_ok())
    }

    #[test]
    fn growth_fails_and_a_sawtooth_passes() {
        assert_eq!(passes(240, |day| 50 + 3 * (day % 30)), [true; 3]);
        assert_eq!(passes(240, |day| 50 + day / 3), [false; 3]);
        assert_eq!(passes(20, |day| 20 * day), [true, false, false]);
    }
}
