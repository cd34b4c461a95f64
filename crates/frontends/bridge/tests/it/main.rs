//! The parts of bridges that need no broker. Links run in the simulation of `engine`, and in `conformance`.

mod amqp_client;
mod fuzz_corpus;
mod shovel_definitions;
