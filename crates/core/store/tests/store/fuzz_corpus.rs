//! Replays the corpus of `fuzz/` without a fuzzer: inputs that were interesting or found bugs.

#[path = "../../../../../fuzz/targets/store_recovery.rs"]
mod store_recovery;

#[path = "../../../../../fuzz/targets/store_wire.rs"]
mod store_wire;

#[test]
fn store_wire_corpus() {
    support::corpus::replay("store_wire", store_wire::run);
}

#[test]
fn seeded_edits_of_an_entry_on_the_wire_are_refused_or_stored() {
    let valid = support::corpus::input("store_wire", "batch");
    assert!(store_wire::decodes(&valid));
    let mut rng = store::Rng(1);
    let is_accepted = |_: &u32| {
        let mut bytes = valid.clone();
        for _ in 0..=rng.below(3) {
            let at = rng.below(bytes.len() as u64) as usize;
            bytes[at] = [0, 1, 2, 255, rng.next_u64() as u8][rng.below(5) as usize];
        }
        store_wire::decodes(&bytes)
    };
    let accepted = (0..2000).filter(is_accepted).count();
    assert!((200..1800).contains(&accepted), "{accepted}");
}

#[test]
fn store_recovery_corpus() {
    support::corpus::replay("store_recovery", store_recovery::run);
}

/// Edits bytes inside log entries: only with repaired checksums do some edits pass as valid.
#[test]
fn checksums_are_repaired() {
    let opens = |options, file, place: u32| {
        let [a, b, c, _] = place.to_le_bytes();
        let opened = store_recovery::edit_and_open(&[options, file, a, b, c, 1, 0x55]);
        opened.is_ok_and(|notes| !notes.iter().any(|it| it.contains("is damaged")))
    };
    let edits = || (0..8).flat_map(|file| (4200..4800).step_by(25).map(move |at| (file, at)));
    let believed = |options| {
        edits()
            .filter(|(file, at)| opens(options, *file, *at))
            .count()
    };
    let (mended, left) = (believed(0), believed(1));
    assert!(
        mended > left + 8,
        "{mended} mended, {left} left as they were"
    );
}
