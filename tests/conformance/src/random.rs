//! The seed of random kill times and faults. It is printed, so that a failed run can be repeated.

use std::time::SystemTime;

pub fn new_seed() -> u64 {
    let since = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    since.map_or(0, |since| since.as_nanos() as u64)
}
