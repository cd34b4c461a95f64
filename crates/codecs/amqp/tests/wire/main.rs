//! Tests the codec against octets written by hand from the specification, against itself (decode
//! and encode are inverse), and against corrupted input: every cut, every changed octet and length.

mod client;
mod fuzz_corpus;
mod golden;
mod hostile;
mod machine;
mod methods;
mod samples;
mod tables;
mod tuning;
