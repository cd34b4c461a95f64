//! The codec and the connection rules, tested with captures of real clients and with hostile input.

mod bodies;
mod connection;
mod fuzz_corpus;
mod outgoing;
mod vectors;
