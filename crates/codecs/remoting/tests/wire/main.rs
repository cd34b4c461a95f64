//! The codec, tested with golden values of the Java client and with hostile input.

mod bodies;
mod frames;
mod fuzz_corpus;
mod headers;
mod messages;
mod outgoing;
mod signatures;
mod support;
