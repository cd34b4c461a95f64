//! Tests across protocols: conversions, rights, limits, and the corpus of the fuzz targets.

mod amqp_interop;
mod clock;
mod connection_events;
mod copies;
mod exhaustions;
mod floods;
mod fuzz_corpus;
mod hold;
mod large_bodies;
mod openwire_interop;
mod outside_outages;
mod outside_users;
mod permissions;
mod prices;
mod resource_limits;
mod rocketmq_and_amqp;
mod serving_nodes;
mod shared_tables;
mod traffic;
mod vouched;
