//! The prefetch window of a consumer: how many messages may be dispatched. A consumer with a prefetch
//! of 0 requests each message with a pull instead.

use std::collections::VecDeque;

use declarations::activemq::error::OpenwireError;
use gateway::clock::SteadyTime;

use crate::limits::{PREFETCH_MAX, PULLS_MAX, UNACKNOWLEDGED_MAX};

/// A consumer gets messages while `in flight − extension < prefetch`.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct PrefetchWindow {
    prefetch: u32,
    /// Messages delivered to the application but not acknowledged extend the window.
    extension: u32,
    /// A destination policy forbids the extension.
    is_fixed: bool,
    /// The time limits of waiting pulls. When one expires, it is answered without a message.
    pulls: VecDeque<Option<SteadyTime>>,
}

impl PrefetchWindow {
    pub fn new(prefetch: i32) -> PrefetchWindow {
        PrefetchWindow {
            prefetch: clamp(prefetch),
            extension: 0,
            is_fixed: false,
            pulls: VecDeque::new(),
        }
    }

    /// A window that [`PrefetchWindow::extend`] does not change.
    pub fn fixed(prefetch: i32) -> PrefetchWindow {
        PrefetchWindow {
            is_fixed: true,
            ..PrefetchWindow::new(prefetch)
        }
    }

    pub fn prefetch(&self) -> u32 {
        self.prefetch
    }

    pub fn resize(&mut self, prefetch: i32) {
        self.prefetch = clamp(prefetch);
    }

    /// Has no effect for consumers that pull.
    pub fn extend(&mut self, count: u32) {
        if self.prefetch > 0 && !self.is_fixed {
            let room = UNACKNOWLEDGED_MAX.saturating_sub(self.prefetch);
            self.extension = self.extension.saturating_add(count).min(room);
        }
    }

    pub fn contract(&mut self, count: u32) {
        self.extension = self.extension.saturating_sub(count);
    }

    /// How many more messages may be dispatched.
    pub fn room(&self, in_flight: u32) -> u32 {
        if self.prefetch == 0 {
            return self.pulls.len() as u32;
        }
        (self.prefetch + self.extension).saturating_sub(in_flight)
    }

    /// A message is dispatched, which answers the first pull.
    pub fn dispatched(&mut self) {
        if self.prefetch == 0 {
            self.pulls.pop_front();
        }
    }

    /// # Errors
    /// [`PULLS_MAX`] pulls are waiting.
    pub fn check_pull_room(&self) -> Result<(), OpenwireError> {
        OpenwireError::check_room("openwire-pulls", self.pulls.len(), PULLS_MAX)
    }

    pub fn has_pulls(&self) -> bool {
        !self.pulls.is_empty()
    }

    pub fn add_pull(&mut self, until: Option<SteadyTime>) {
        self.pulls.push_back(until);
    }

    /// Removes the expired pulls and returns their number.
    pub fn expire_pulls(&mut self, now: SteadyTime) -> usize {
        let before = self.pulls.len();
        self.pulls
            .retain(|until| until.is_none_or(|until| until > now));
        before - self.pulls.len()
    }

    /// When the next pull expires.
    pub fn next_pull_end(&self) -> Option<SteadyTime> {
        let pulls = self.pulls.iter().filter(|_| self.prefetch == 0);
        pulls.flatten().copied().min()
    }
}

fn clamp(prefetch: i32) -> u32 {
    u32::try_from(prefetch).unwrap_or(0).min(PREFETCH_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_is_extended_by_what_was_delivered() {
        let mut window = PrefetchWindow::new(10);
        assert_eq!(window.room(4), 6);
        window.extend(5);
        window.contract(2);
        assert_eq!(window.room(4), 9);
        window.contract(9);
        assert_eq!(window.room(4), 6);
        window.resize(i32::MAX);
        assert_eq!(window.prefetch(), PREFETCH_MAX);
        window.extend(u32::MAX);
        assert_eq!(window.room(0), UNACKNOWLEDGED_MAX);
    }

    #[test]
    fn without_prefetch_each_message_answers_a_pull() {
        let mut window = PrefetchWindow::new(-1);
        window.extend(5);
        assert_eq!((window.prefetch(), window.room(0)), (0, 0));
        for until in [None, Some(SteadyTime(20)), Some(SteadyTime(10))] {
            window.add_pull(until);
        }
        assert_eq!(window.next_pull_end(), Some(SteadyTime(10)));
        assert_eq!(window.expire_pulls(SteadyTime(10)), 1);
        assert_eq!(window.room(7), 2);
        window.dispatched();
        assert_eq!(window.room(8), 1);
        assert_eq!(window.expire_pulls(SteadyTime(20)), 1);
        assert!(!window.has_pulls());
    }
}
