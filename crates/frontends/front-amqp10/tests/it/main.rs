//! Tests of the front end, on the node of `testbed`. A [`peer`] sends frames, and shows the answers as lines.

mod access;
mod activemq;
mod activemq_rights;
mod connections;
mod fuzz_corpus;
mod management;
mod observation;
mod queues;
mod rabbitmq_keys;
mod rabbitmq_sources;
mod receiving;
mod sending;
mod transactions;
