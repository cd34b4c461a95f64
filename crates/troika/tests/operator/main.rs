//! What operators see first: restart after a kill, standby, unavailable ports and directories, the
//! log, and what a running server answers.

mod access;
mod activemq_api;
mod administration;
mod answers;
mod backup;
mod console;
mod control;
mod dead_letters;
mod deploy;
mod holding_consumer;
mod http;
mod log;
mod losses;
mod messages;
mod metrics;
mod password;
#[path = "../ports/mod.rs"]
mod ports;
mod rabbitmqctl;
mod reload;
mod routes;
mod server;
mod standby;
mod start;
mod surprises;
mod unread;
mod users;
mod verdict;
