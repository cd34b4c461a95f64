//! Each setting is declared once, in a [`section!`]: its name, type, default, range, unit and description.
//!
//! ```text
//!              ┌─ a struct with its defaults ── the code that uses the setting
//! section! ────┤
//!              └─ a list of `Key`s ──────────── `config`: variables, checks, reloads, the settings in effect,
//!                                               and docs/reference/configuration.md
//! ```
//!
//! This crate has the sections of the protocols, which front ends take as they are. It reads no file and no variable:
//! `config` does that, and declares the other sections.
//!
//! Invariant: a cluster stores its shared sections as they are serialized, so their fields keep names and order.
//!
//! Caveat: `config` checks the ranges when it reads a configuration. A section that a program builds, such as a test,
//! can have any value of its types.

mod key;
mod section;

mod credentials;
pub mod list;
pub mod networks;

mod amqp;
mod interceptors;
mod mqtt;
pub mod openwire;
pub mod rocketmq;
mod stomp;
mod stream;

pub use amqp::{AmqpConfig, RABBITMQ_VERSION};
pub use credentials::{CertLoginFrom, CertLoginSanType, StorePassword};
pub use interceptors::{InterceptorConfig, InterceptorMode};
pub use key::{Key, Kind};
pub use mqtt::MqttConfig;
pub use openwire::OpenwireConfig;
pub use rocketmq::{DelayLevels, NameServerTls, RocketmqConfig};
pub use section::Setting;
pub use stomp::StompConfig;
pub use stream::StreamConfig;

/// The end of a range whose setting has a wider type.
const U32_MAX: u64 = u32::MAX as u64;
