//! The last lines of a log, in memory, so that operators can read them without its file.

use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Older lines are forgotten.
const RECENT_BYTES_MAX: usize = 256 << 10;

#[derive(Default)]
pub(crate) struct RecentLines(Mutex<NumberedLines>);

#[derive(Default)]
struct NumberedLines {
    lines: VecDeque<Box<str>>,
    bytes: usize,
    /// The number of the line after the last one. The first one has number 0.
    next: u64,
}

impl RecentLines {
    pub fn push(&self, line: &str) {
        let recent = &mut *self.locked();
        recent.next += 1;
        recent.bytes += line.len();
        recent.lines.push_back(line.into());
        while recent.bytes > RECENT_BYTES_MAX {
            let oldest = recent.lines.pop_front().expect("it has these bytes");
            recent.bytes -= oldest.len();
        }
    }

    /// The lines from this number on, as far as they are remembered, and the number of the next one.
    pub fn lines_from(&self, number: u64) -> (Vec<Box<str>>, u64) {
        let recent = self.locked();
        let count = recent.next.saturating_sub(number);
        let skipped = (recent.lines.len() as u64).saturating_sub(count);
        let lines = recent.lines.iter().skip(skipped as usize);
        (lines.cloned().collect(), recent.next)
    }

    fn locked(&self) -> MutexGuard<'_, NumberedLines> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_lines_are_remembered() {
        let recent = RecentLines::default();
        for number in 0..1000 {
            recent.push(&format!("{number:1000}"));
        }
        let remembered = RECENT_BYTES_MAX / 1000;
        let (lines, next) = recent.lines_from(0);
        assert_eq!((lines.len(), next), (remembered, 1000));
        let (last, next) = recent.lines_from(999);
        assert_eq!((last.len(), last[0].trim(), next), (1, "999", 1000));
        assert!(recent.lines_from(1000).0.is_empty());
    }
}
