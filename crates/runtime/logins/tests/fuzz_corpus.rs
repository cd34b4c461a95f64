//! Replays the corpora of the fuzz targets for the scopes of a token and the answers of a web service.

#[path = "../../../../fuzz/targets/http_verdict.rs"]
mod http_verdict;
#[path = "../../../../fuzz/targets/token_scopes.rs"]
mod token_scopes;

#[test]
fn token_scopes_corpus() {
    support::corpus::replay("token_scopes", token_scopes::run);
}

#[test]
fn http_verdict_corpus() {
    support::corpus::replay("http_verdict", http_verdict::run);
}
