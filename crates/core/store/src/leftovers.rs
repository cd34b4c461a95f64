//! Decides whether a segment's file may be overwritten by a later segment.
//!
//! After a crash, recovery reads what lies behind the last entry, and in a reused file those are the
//! bytes of old messages. A client could have sent a body that looks like entries of the later
//! segment. So a file is reused only if the magic of an entry header occurs in none of its sections.

use std::sync::LazyLock;

use memchr::memmem::Finder;

use crate::format::LOG_ENTRY_MAGIC;

static MAGIC: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(&LOG_ENTRY_MAGIC));

/// Whether the magic of an entry header occurs in these consecutive sections.
pub(crate) fn resembles_header(sections: &[&[u8]]) -> bool {
    let mut last = [0; LOG_ENTRY_MAGIC.len()];
    for section in sections {
        let seam = section.len().min(last.len() - 1);
        let mut is_magic_after = |byte: &u8| {
            last = [last[1], last[2], last[3], *byte];
            last == LOG_ENTRY_MAGIC
        };
        if section[..seam].iter().any(&mut is_magic_after) || MAGIC.find(section).is_some() {
            return true;
        }
        if let Some(end) = section.last_chunk() {
            last = *end;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_magic_is_found_however_the_sections_cut_it() {
        for (bytes, is_there) in [(b"..T.TrFm.m..", true), (b"..TrF.mTrFTm", false)] {
            for second in 0..=bytes.len() {
                for first in 0..=second {
                    let sections = [&bytes[..first], &bytes[first..second], &bytes[second..]];
                    assert_eq!(resembles_header(&sections), is_there, "{sections:?}");
                }
            }
        }
    }
}
