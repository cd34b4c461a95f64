//! Tells all members how far the copies of new nodes are. Only the source of a copy knows: the new node is no
//! member yet, and sends no reports.

use api::cluster::CopyRow;
use cluster::{NOTE_BYTES_MAX, NoteTag, Replica};
use joining::SentCopy;

/// Copies for which the note has no room are left out.
pub(super) fn note(copies: &[SentCopy]) -> Vec<u8> {
    let mut rows: Vec<_> = copies
        .iter()
        .map(|copy| (&copy.to, copy.sent_bytes, copy.total_bytes))
        .collect();
    loop {
        let note = serde_json::to_vec(&rows).expect("plain data");
        if note.len() <= NOTE_BYTES_MAX {
            return note;
        }
        rows.pop();
    }
}

/// Those that the connected members send.
pub(super) fn rows(replica: &Replica) -> Vec<CopyRow> {
    let notes = replica.reports().filter_map(|(member, report)| {
        let note = report?.notes.get(NoteTag::Copies)?;
        Some(rows_in(note, &member.name))
    });
    notes.flatten().collect()
}

fn rows_in(note: &[u8], from: &str) -> Vec<CopyRow> {
    let rows: Vec<(String, u64, u64)> = serde_json::from_slice(note).unwrap_or_default();
    let row = |(to, sent_bytes, total_bytes)| CopyRow {
        to,
        from: from.to_owned(),
        sent_bytes,
        total_bytes,
    };
    rows.into_iter().map(row).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_note_has_the_copies_that_fit() {
        let copy = SentCopy {
            to: "d".repeat(400),
            sent_bytes: 1,
            total_bytes: 2,
        };
        let rows = rows_in(&note(&vec![copy; 16]), "a");
        let row = CopyRow {
            to: "d".repeat(400),
            from: "a".into(),
            sent_bytes: 1,
            total_bytes: 2,
        };
        assert_eq!(rows, [row.clone(), row]);
        assert_eq!(rows_in(b"[[1", "a"), []);
    }
}
