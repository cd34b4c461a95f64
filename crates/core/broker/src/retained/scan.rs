//! Finds the keys that match a pattern, in an ordered set that can change between two steps.
//!
//! A key that does not match tells where the next match can be, and the scan jumps there. So it takes a few steps for
//! each match and for each word under a `*`, however many other keys there are.
//!
//! Caveat: if words follow a `#`, all keys under that `#` are examined.

use std::cmp::Ordering;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use super::{RetainedKey, RetainedKeys};
use crate::topology::Pattern;

#[derive(Clone, Debug)]
pub(crate) struct RetainedScan {
    keys: RetainedKeys,
    /// `None` at the end.
    from: Option<Bound<RetainedKey>>,
    /// The last key that the scan has left behind.
    passed: Option<Arc<str>>,
}

#[derive(PartialEq, Eq, Debug)]
pub(crate) enum ScanProgress {
    /// It is found again until it is [passed](RetainedScan::pass). A single selected key may not be in the set.
    Found(RetainedKey),
    OutOfSteps,
    End,
}

impl RetainedScan {
    pub fn new(keys: RetainedKeys, after: Option<Arc<str>>) -> RetainedScan {
        let from = after.clone().map(RetainedKey);
        RetainedScan {
            keys,
            from: Some(from.map_or(Bound::Unbounded, Bound::Excluded)),
            passed: after,
        }
    }

    /// `first_from` searches the set. Each search takes one of `steps`.
    pub fn find<'s>(
        &mut self,
        steps: &mut usize,
        first_from: impl Fn(Bound<&RetainedKey>) -> Option<&'s RetainedKey>,
    ) -> ScanProgress {
        while let Some(from) = &self.from {
            if *steps == 0 {
                return ScanProgress::OutOfSteps;
            }
            *steps -= 1;
            if let RetainedKeys::One(only) = &self.keys {
                let only = RetainedKey(Arc::clone(only));
                match (from.as_ref(), Bound::Unbounded).contains(&only) {
                    true => return ScanProgress::Found(only),
                    false => break,
                }
            }
            let Some(key) = first_from(from.as_ref()) else {
                break;
            };
            self.from = match &self.keys {
                RetainedKeys::Matching(pattern) if !pattern.matches(&key.0) => {
                    next_candidate(pattern, key)
                }
                RetainedKeys::Matching(_) | RetainedKeys::One(_) | RetainedKeys::All => {
                    return ScanProgress::Found(key.clone());
                }
            };
            self.passed = Some(Arc::clone(&key.0));
        }
        ScanProgress::End
    }

    pub fn pass(&mut self, key: &RetainedKey) {
        self.from = Some(Bound::Excluded(key.clone()));
        self.passed = Some(Arc::clone(&key.0));
    }

    /// Where another scan can continue this one. `None` if it has not moved.
    pub fn passed(&self) -> Option<Arc<str>> {
        self.passed.clone()
    }
}

/// Where a match can be, behind a key that is none. `None` if nowhere.
fn next_candidate(pattern: &Pattern, key: &RetainedKey) -> Option<Bound<RetainedKey>> {
    let at = |text: String| Bound::Included(RetainedKey(text.into()));
    let mut words = key.0.split(Pattern::SEPARATOR);
    // Where the next word begins, and where the last word under a `*` ends.
    let (mut start, mut free_end) = (0, None);
    for wanted in pattern.as_str().split(Pattern::SEPARATOR) {
        let word = match (wanted, words.next()) {
            (Pattern::MANY, _) | (Pattern::ONE, None) => return Some(Bound::Excluded(key.clone())),
            (_, None) => return Some(at(format!("{}{}{wanted}", key.0, Pattern::SEPARATOR))),
            (_, Some(word)) => word,
        };
        match word.cmp(wanted) {
            _ if wanted == Pattern::ONE => free_end = Some(start + word.len()),
            Ordering::Equal => {}
            Ordering::Less => return Some(at(format!("{}{wanted}", &key.0[..start]))),
            Ordering::Greater => break,
        }
        start += word.len() + 1;
    }
    // Only the separator is ordered before U+0000, so this is behind all keys under that word.
    free_end.map(|end| at(format!("{}\0", &key.0[..end])))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// The matches, and the steps that it took to find them.
    fn scan(set: &BTreeSet<RetainedKey>, pattern: &str) -> (Vec<RetainedKey>, usize) {
        let mut scan = RetainedScan::new(RetainedKeys::Matching(Pattern::new(pattern)), None);
        let (mut found, mut steps) = (Vec::new(), usize::MAX);
        while let ScanProgress::Found(key) = scan.find(&mut steps, |from| {
            set.range((from, Bound::Unbounded)).next()
        }) {
            scan.pass(&key);
            found.push(key);
        }
        (found, usize::MAX - steps)
    }

    /// All texts of up to three of these words.
    fn texts(words: &[&str]) -> Vec<String> {
        let mut all: Vec<String> = words.iter().map(ToString::to_string).collect();
        for at in 0..words.len() * (1 + words.len()) {
            let start = all[at].clone();
            all.extend(words.iter().map(|word| format!("{start}.{word}")));
        }
        all
    }

    #[test]
    fn a_scan_finds_exactly_the_matches() {
        let keys = texts(&["", "a", "a-", "b", "*"]);
        for stride in [1, 2, 3, 7] {
            let keys = keys.iter().step_by(stride);
            let set: BTreeSet<_> = keys.map(|key| RetainedKey(key.as_str().into())).collect();
            for pattern in texts(&["", "a", "b", "*", "#"]) {
                let matcher = Pattern::new(pattern.as_str());
                let expected = set.iter().filter(|key| matcher.matches(&key.0));
                let expected: Vec<_> = expected.cloned().collect();
                assert_eq!(scan(&set, &pattern).0, expected, "{pattern:?}");
            }
        }
    }

    #[test]
    fn other_keys_cost_no_steps() {
        let steps = |others: usize| {
            let keys = (0..others).flat_map(|number| {
                ["a.{}", "b.1.a{}", "b.1.x.{}", "b.2.z{}", "c.{}"]
                    .map(|form| form.replace("{}", &number.to_string()))
            });
            let keys = keys.chain(["b.1.x", "b.2.x", "b.3.y.1"].map(String::from));
            let set = keys.map(|key| RetainedKey(key.into())).collect();
            [("b.1.x", 1), ("b.*.x", 2), ("b.3.#", 1), ("*.2.x", 1)].map(|(pattern, count)| {
                let (found, steps) = scan(&set, pattern);
                assert_eq!(found.len(), count, "{pattern}");
                steps
            })
        };
        assert_eq!(steps(100), steps(1000));
        assert!(steps(1000).iter().all(|steps| *steps <= 10));
    }
}
