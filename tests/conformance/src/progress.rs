//! Monitors the progress of the load through the publishers' records of confirmed messages.

use std::fs;
use std::path::PathBuf;
use std::thread;
use std::time::Duration;

use crate::program::RunningProgram;
use crate::stall::{STALL_LIMIT, StallClock};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// At its end, a load reads what its records name already. More growth than by this factor is no
/// progress, but messages that return for ever.
const GROWTH_MAX: u64 = 20;

/// The number of confirmed sends or commits per publisher.
pub type Confirmed = Vec<usize>;

/// The files that the load programs write.
pub struct LoadRecords {
    pub dir: PathBuf,
    /// The names of the publishers' files.
    pub publishers: &'static [&'static str],
    /// The file of a consumer that stores offsets.
    pub offsets: Option<&'static str>,
}

impl LoadRecords {
    pub fn confirmed(&self) -> Result<Confirmed, String> {
        let count = |name| {
            let path = self.dir.join(name);
            let text = match fs::read_to_string(&path) {
                Ok(text) => text,
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(0),
                Err(error) => return Err(format!("{}: {error}", path.display())),
            };
            let lines = text.lines();
            Ok(lines
                .filter(|line| line.starts_with("c ") || line.starts_with("C "))
                .count())
        };
        self.publishers.iter().map(count).collect()
    }

    /// Waits until every publisher has more confirms than in `than`; an empty list is none.
    pub fn wait_for_progress(&self, than: &[usize]) -> Result<(), String> {
        wait_until("every publisher makes progress", || {
            let before = than.iter().copied().chain(std::iter::repeat(0));
            let now = self.confirmed()?;
            Ok(now.iter().zip(before).all(|(now, before)| *now > before))
        })
    }

    /// Waits until a consumer has stored an offset, without which nothing about offsets is proven.
    pub fn wait_for_offset(&self) -> Result<(), String> {
        let Some(offsets) = self.offsets else {
            return Ok(());
        };
        wait_until("a consumer stores its offset", || {
            let text = fs::read_to_string(self.dir.join(offsets)).unwrap_or_default();
            Ok(text.lines().any(|line| line.starts_with("o ")))
        })
    }

    /// Waits until all programs have passed. They print no steps: they make progress while records grow.
    pub fn finish(&self, programs: &mut [RunningProgram]) -> Result<(), String> {
        let size_max = GROWTH_MAX * self.size();
        for program in programs {
            let ended = wait_while_changing(
                "a program of the load ends",
                || Ok(self.size()),
                |size| match *size > size_max {
                    true => Err(format!("the records grow beyond {size_max} bytes")),
                    false => Ok(!program.is_running()),
                },
            );
            if let Err(reason) = ended {
                program.abandon(&reason);
                return Err(program.tail());
            }
            if !program.finish() {
                return Err(program.tail());
            }
        }
        Ok(())
    }

    /// The bytes of all records.
    fn size(&self) -> u64 {
        let files = fs::read_dir(&self.dir).into_iter().flatten().flatten();
        let sizes = files.filter_map(|file| Some(file.metadata().ok()?.len()));
        sizes.sum()
    }
}

/// Waits for a single step.
pub fn wait_until(
    what: &str,
    mut holds: impl FnMut() -> Result<bool, String>,
) -> Result<(), String> {
    wait_while_changing(what, || Ok(()), |()| holds())
}

/// Waits until something holds for a state. Each change of the state is progress.
pub fn wait_while_changing<T: PartialEq>(
    what: &str,
    mut observe: impl FnMut() -> Result<T, String>,
    mut holds: impl FnMut(&T) -> Result<bool, String>,
) -> Result<(), String> {
    let mut clock = StallClock::new(STALL_LIMIT);
    let mut state = observe()?;
    while !holds(&state)? {
        if clock.has_expired() {
            return Err(format!("{}, and not seen: {what}", clock.complaint()));
        }
        thread::sleep(POLL_INTERVAL);
        if std::mem::replace(&mut state, observe()?) != state {
            clock.note_progress();
        }
    }
    Ok(())
}
