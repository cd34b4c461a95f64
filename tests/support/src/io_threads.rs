//! Draws the number of I/O threads for the servers of a test.
//!
//! A server chooses that number by its cores, so one machine would test only one. Instead, a hash of the test's name
//! gives a third of the tests each number. `TROIKA_WORKERS=8` replaces the draw of a Rust test.

/// Those of a machine with two cores, of a small one, and of a large one.
pub const COUNTS: [usize; 3] = [0, 2, 8];
/// Chooses the number for all Rust tests.
pub const VARIABLE: &str = "TROIKA_WORKERS";

/// Three consecutive rounds give a test each number once.
pub fn draw(name: &str, round: usize) -> usize {
    // FNV-1a, because the standard library's hash may change with the version of Rust.
    let mix = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    let hash = name.bytes().fold(0x811c_9dc5, mix) as usize;
    COUNTS[(hash + round) % COUNTS.len()]
}

/// The number in [`VARIABLE`]. A malformed value panics.
pub fn chosen() -> Option<usize> {
    let text = std::env::var(VARIABLE).ok()?;
    Some(
        text.parse()
            .unwrap_or_else(|_| panic!("{VARIABLE} must be a number, not {text:?}")),
    )
}

/// The number for the Rust test on this thread. `cargo xtask test --all` is the second round.
pub fn of_this_test() -> usize {
    let (thread, round) = (
        std::thread::current(),
        crate::seeds::wants_all_seeds().into(),
    );
    chosen().unwrap_or_else(|| draw(thread.name().unwrap_or_default(), round))
}
