//! Plays the conversations in `tests/transcripts`.

use gateway::frontend::Protocol;
use testbed::transcript::check_folder;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/transcripts");

#[test]
fn amqp_transcripts() {
    check_folder(Protocol::Amqp, FOLDER);
}
