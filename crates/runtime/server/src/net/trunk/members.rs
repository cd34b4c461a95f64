//! The trunks that the workers of other members have dialled.

use std::io;
use std::ops::Range;

use links::LinkIdentity;
use mio::Token;

use super::end::{TrunkBatch, TrunkEnd};
use super::link::TrunkLink;
use super::progress::TrunkName;
use crate::net::connection_table::ConnectionSlot;
use crate::net::socket::{Readiness, Watcher};
use crate::reactor::TRUNKS;

#[derive(Default)]
pub(crate) struct MemberTrunks {
    /// By the offset of their tokens. The last is never `None`.
    trunks: Vec<Option<MemberTrunk>>,
    last_name: TrunkName,
}

pub(crate) struct MemberTrunk {
    pub from: LinkIdentity,
    pub name: TrunkName,
    pub link: TrunkLink,
    pub end: TrunkEnd,
}

impl MemberTrunks {
    pub fn count(&self) -> usize {
        self.trunks.iter().flatten().count()
    }

    pub fn is_full(&self) -> bool {
        self.count() >= TRUNKS.len()
    }

    /// Not each of them has a trunk.
    pub fn numbers(&self) -> Range<usize> {
        0..self.trunks.len()
    }

    /// Must not be full.
    pub fn add(
        &mut self,
        from: LinkIdentity,
        mut link: TrunkLink,
        watcher: Watcher<'_>,
    ) -> io::Result<()> {
        let free = self.trunks.iter().position(Option::is_none);
        let number = free.unwrap_or(self.trunks.len());
        link.watch(watcher, Token(TRUNKS.start + number))?;
        let end = TrunkEnd::new(TrunkBatch::Bytes(Vec::new()));
        self.last_name += 1;
        let name = self.last_name;
        let trunk = MemberTrunk {
            from,
            name,
            link,
            end,
        };
        self.put(number, trunk);
        Ok(())
    }

    /// The trunk that a member's link with this name and number goes on with. `None` if it has ended, or has a later
    /// link already.
    pub fn take_resumed(
        &mut self,
        from: &LinkIdentity,
        (name, link): (TrunkName, u64),
    ) -> Option<MemberTrunk> {
        let is_meant = |it: &MemberTrunk| {
            it.from.number == from.number && it.name == name && it.link.number() < link
        };
        let number = (self.trunks.iter()).position(|it| it.as_ref().is_some_and(is_meant))?;
        self.take(number)
    }

    pub fn take(&mut self, number: usize) -> Option<MemberTrunk> {
        let trunk = self.trunks.get_mut(number)?.take();
        while self.trunks.pop_if(|it| it.is_none()).is_some() {}
        trunk
    }

    pub fn put(&mut self, number: usize, trunk: MemberTrunk) {
        if self.trunks.len() <= number {
            self.trunks.resize_with(number + 1, || None);
        }
        self.trunks[number] = Some(trunk);
    }

    pub fn note_readiness(&mut self, event: Readiness) {
        if let Some(Some(trunk)) = self.trunks.get_mut(event.token.0 - TRUNKS.start) {
            trunk.link.note_readiness(event);
        }
    }

    pub fn has_input(&self) -> bool {
        self.trunks.iter().flatten().any(|it| it.link.is_readable())
    }

    /// Whether a connection waits in line for a link that takes more.
    pub fn has_line(&self) -> bool {
        let mut trunks = self.trunks.iter().flatten();
        trunks.any(|it| it.link.is_writable() && !it.end.state().line.is_empty())
    }

    /// Whether a trunk with its own output could write more.
    pub fn is_writable(&self, end: &TrunkEnd) -> bool {
        let mut trunks = self.trunks.iter().flatten();
        trunks.any(|it| it.end.is(end) && it.link.is_writable())
    }

    /// The next connection that may add a part.
    pub fn next_in_line(&self) -> Option<ConnectionSlot> {
        self.trunks.iter().flatten().find_map(|trunk| {
            let mut state = trunk.end.state();
            state.has_room().then(|| state.line.pop_front())?
        })
    }

    pub fn write(&mut self, only_large: bool) {
        for MemberTrunk { link, end, .. } in self.trunks.iter_mut().flatten() {
            let state = &mut *end.state();
            if (!only_large || state.is_large())
                && let TrunkBatch::Bytes(out) = &mut state.batch
            {
                link.write(out);
                state.weight = 0;
            }
        }
    }
}
