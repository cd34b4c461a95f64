//! What CONNECT and CONNECTED agree on: the version and the heart-beats.

use std::fmt;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum StompVersion {
    #[default]
    V1_0,
    V1_1,
    V1_2,
}

impl StompVersion {
    pub const ALL: [StompVersion; 3] = [StompVersion::V1_0, StompVersion::V1_1, StompVersion::V1_2];

    pub fn name(self) -> &'static str {
        match self {
            StompVersion::V1_0 => "1.0",
            StompVersion::V1_1 => "1.1",
            StompVersion::V1_2 => "1.2",
        }
    }

    /// The highest version in the header `accept-version` or `version`; 1.0 without the header.
    /// `None` if it names no known version.
    pub fn highest(header: Option<&str>) -> Option<StompVersion> {
        let Some(header) = header else {
            return Some(StompVersion::V1_0);
        };
        let known = |name: &str| Self::ALL.into_iter().find(|one| one.name() == name.trim());
        header.split(',').filter_map(known).max()
    }
}

/// The header `heart-beat` of one side. 0 means none.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct StompHeartBeats {
    /// The shortest interval at which this side can send.
    pub sends_ms: u64,
    /// The interval at which it wants to receive.
    pub wants_ms: u64,
}

impl StompHeartBeats {
    pub fn parse(header: &str) -> Option<StompHeartBeats> {
        let (sends, wants) = header.split_once(',')?;
        Some(StompHeartBeats {
            sends_ms: sends.trim().parse().ok()?,
            wants_ms: wants.trim().parse().ok()?,
        })
    }

    /// The header of a server that does what the client asks for, at intervals of at least
    /// `interval_ms_min`.
    pub fn answer(self, interval_ms_min: u64) -> StompHeartBeats {
        let limited = |ms: u64| if ms == 0 { 0 } else { ms.max(interval_ms_min) };
        StompHeartBeats {
            sends_ms: limited(self.wants_ms),
            wants_ms: limited(self.sends_ms),
        }
    }
}

impl fmt::Display for StompHeartBeats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{},{}", self.sends_ms, self.wants_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_highest_common_version_is_chosen() {
        for (header, expected) in [
            (None, Some(StompVersion::V1_0)),
            (Some("1.1, 1.0"), Some(StompVersion::V1_1)),
            (Some("1.0,1.2,2.0"), Some(StompVersion::V1_2)),
            (Some("2.0"), None),
            (Some(""), None),
        ] {
            assert_eq!(StompVersion::highest(header), expected, "{header:?}");
        }
    }

    #[test]
    fn a_server_mirrors_the_heart_beats_of_its_client() {
        let answer = |header| Some(StompHeartBeats::parse(header)?.answer(100).to_string());
        assert_eq!(answer("1000, 2000").as_deref(), Some("2000,1000"));
        assert_eq!(answer("1,0").as_deref(), Some("0,100"));
        for malformed in ["", "1", "1,2,3", "-1,0", "a,b"] {
            assert_eq!(answer(malformed), None, "{malformed}");
        }
    }
}
