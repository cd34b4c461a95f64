//! Tests of the front end, on the node of `testbed`. Most conversations are texts in `tests/transcripts`.

mod flow;
mod fuzz_corpus;
mod group_simulation;
mod logins;
mod transcripts;
