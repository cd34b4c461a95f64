//! The delays of RocketMQ's levels, in its notation: `1s 5s 10m 2h 1d`.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::DURATION_MS_MAX;
use crate::Setting;

const LEVELS_MAX: usize = 1024;
/// With their milliseconds, the largest first.
const UNITS: [(char, u64); 4] = [
    ('d', 86_400_000),
    ('h', 3_600_000),
    ('m', 60_000),
    ('s', 1_000),
];

/// The delays of levels 1, 2, and so on. There is at least one.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(try_from = "String", into = "String")]
pub struct DelayLevels(Vec<u64>);

impl Setting for DelayLevels {}

impl DelayLevels {
    pub fn milliseconds(&self) -> &[u64] {
        &self.0
    }
}

impl Default for DelayLevels {
    fn default() -> DelayLevels {
        let levels = "1s 5s 10s 30s 1m 2m 3m 4m 5m 6m 7m 8m 9m 10m 20m 30m 1h 2h";
        levels.parse().expect("valid levels")
    }
}

impl FromStr for DelayLevels {
    type Err = String;

    fn from_str(text: &str) -> Result<DelayLevels, String> {
        let words = text.split_whitespace();
        if !(1..=LEVELS_MAX).contains(&words.clone().count()) {
            return Err(format!("there must be 1 to {LEVELS_MAX} delay levels"));
        }
        words.map(delay).collect::<Result<_, _>>().map(DelayLevels)
    }
}

fn delay(word: &str) -> Result<u64, String> {
    let ms = UNITS.into_iter().find_map(|(unit, ms)| {
        let number: u64 = word.strip_suffix(unit)?.parse().ok()?;
        number.checked_mul(ms)
    });
    ms.filter(|ms| *ms <= DURATION_MS_MAX).ok_or_else(|| {
        format!("{word:?} is no delay: write a whole number with s, m, h or d, up to 3650d")
    })
}

impl fmt::Display for DelayLevels {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |ms: &u64| {
            let mut units = UNITS.into_iter();
            let unit = units.find(|(_, size)| ms >= size && ms.is_multiple_of(*size));
            let (unit, size) = unit.unwrap_or(('s', 1_000));
            format!("{}{unit}", ms / size)
        };
        f.write_str(&Vec::from_iter(self.0.iter().map(word)).join(" "))
    }
}

impl TryFrom<String> for DelayLevels {
    type Error = String;

    fn try_from(text: String) -> Result<DelayLevels, String> {
        text.parse()
    }
}

impl From<DelayLevels> for String {
    fn from(levels: DelayLevels) -> String {
        levels.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_read_and_written_in_the_largest_unit() {
        let levels: DelayLevels = " 0s 90s  120s 24h ".parse().unwrap();
        assert_eq!(levels.milliseconds(), [0, 90_000, 120_000, 86_400_000]);
        assert_eq!(levels.to_string(), "0s 90s 2m 1d");
        let many = "1s ".repeat(LEVELS_MAX + 1);
        for text in ["", "5", "s", "-1s", "1.5s", "1S", "3651d", "1秒", &many] {
            assert!(text.parse::<DelayLevels>().is_err(), "{text}");
        }
    }
}
