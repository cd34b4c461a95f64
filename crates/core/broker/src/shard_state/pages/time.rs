//! Finds pages by time.

use super::IndexPages;
use crate::id::{Millis, Position};

impl IndexPages {
    /// When the first entry of the oldest page was stored; `None` if no entry is left.
    pub fn first_time(&self) -> Option<Millis> {
        let oldest = self.closed.values().next();
        (self.live > 0).then(|| oldest.map_or(self.tail_time, |page| page.time))
    }

    /// The start of the last page whose first entry was stored before `time`, or of the first page
    /// if there is none. A search for the first entry at or after `time` can start there.
    pub fn page_before(&self, time: Millis) -> Position {
        let page = self.timed_page_before(time);
        let page = page.or_else(|| self.timed_pages(Position(0)).next());
        page.map_or(self.tail_first, |page| page.positions.start)
    }
}
