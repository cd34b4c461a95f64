//! Where a queue or topic ended when its messages were counted.
//!
//! Positions are never reused, and the members of a cluster agree on them. So this bound holds whatever the clocks
//! say, and after a failover. The text is the id of the queue or topic, and its ends: `2a@1f@1000000000004`.

use std::fmt;

use super::selection::MessagePlace;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct StoreEnds {
    /// A new queue or topic with the same name has another id.
    pub owner: u64,
    /// The place of the next message of each priority or partition.
    pub ends: Vec<MessagePlace>,
}

impl StoreEnds {
    pub fn parse(text: &str) -> Option<StoreEnds> {
        let mut parts = text.split('@');
        let owner = u64::from_str_radix(parts.next()?, 16).ok()?;
        let ends = parts.map(|end| MessagePlace::parse(&format!("@{end}")));
        let mut ends: Vec<_> = ends.collect::<Option<_>>()?;
        ends.sort_unstable();
        Some(StoreEnds { owner, ends })
    }

    pub fn contains(&self, place: MessagePlace) -> bool {
        let next = self.ends.partition_point(|end| *end <= place);
        self.ends.get(next).is_some_and(|end| {
            let is_in_band = place.position.band() == end.position.band();
            end.partition == place.partition && (place.partition.is_some() || is_in_band)
        })
    }
}

impl fmt::Display for StoreEnds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.owner)?;
        self.ends.iter().try_for_each(|end| write!(f, "{end}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_priority_and_partition_has_its_own_end() {
        for (text, inside, outside) in [
            ("2a", "", "@0"),
            ("2a@2", "@0 @1", "@2 @1000000000000 @0.1"),
            (
                "2a@0@2000000000001",
                "@2000000000000",
                "@0 @1000000000000 @2000000000001",
            ),
            ("7@0.2@2.1", "@0.1 @2.0", "@0 @0.2 @1.0 @2.1 @3.0"),
        ] {
            let ends = StoreEnds::parse(text).unwrap();
            assert_eq!(ends.to_string(), text);
            let contains = |id| ends.contains(MessagePlace::parse(id).unwrap());
            assert!(inside.split_whitespace().all(contains), "{text}");
            assert!(!outside.split_whitespace().any(contains), "{text}");
        }
        for text in ["", "@1", "2a@", "x@1"] {
            assert_eq!(StoreEnds::parse(text), None, "{text}");
        }
    }
}
