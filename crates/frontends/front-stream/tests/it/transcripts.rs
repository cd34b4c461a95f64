//! Plays the conversations in `tests/transcripts`.

use gateway::frontend::Protocol;
use testbed::transcript::check_folder;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/transcripts");

#[test]
fn stream_transcripts() {
    check_folder(Protocol::Stream, FOLDER);
}
