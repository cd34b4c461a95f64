//! Plays the conversations in `tests/transcripts`.

use gateway::frontend::Protocol;
use testbed::transcript::check_folder;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/transcripts");

#[test]
fn openwire_transcripts() {
    check_folder(Protocol::Openwire, &format!("{FOLDER}/openwire"));
}

#[test]
fn stomp_transcripts() {
    check_folder(Protocol::Stomp, &format!("{FOLDER}/stomp"));
}
