//! Replays the corpus of the fuzz target for the scopes of a token.

#[path = "../../../fuzz/replay.rs"]
mod replay;
#[path = "../../../fuzz/targets/token_scopes.rs"]
mod token_scopes;

#[test]
fn token_scopes_corpus() {
    replay::replay("token_scopes", token_scopes::run);
}
