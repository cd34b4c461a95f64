//! What operators ask about messages, and do with them.
//!
//! - [`browse`]: reads messages without consuming them, and [`delayed`] those that are in no queue
//!   yet. A [`selection`] says which ones are meant, and [`reading_turns`] how many requests read at a time.
//! - [`show`]: the messages of a queue or topic, or those that match, wherever they are.
//! - [`scheduled`]: lists and cancels messages that are not due yet. [`jobs`]: only those of ActiveMQ's scheduler.
//! - [`follow`]: messages while they pass. [`hashes`]: those of a partition, for a comparison.
//! - [`delayed_copies`]: stores the delayed messages of a migration.
//! - `tail`: copies of the messages that arrive at a `source`. [`receivers`] consume them.
//! - [`timelines`]: what has happened to a message.
//! - [`history`]: the settled messages of a queue. [`replays`] store them again.
//! - [`dead_letters`]: how many there are, where and why. [`unselected`]: those that no consumer's selector matches.
//! - [`transfer`]: moves, retries and deletes messages. [`transferred`]: how many, and why others stay.
//!   [`resend`]: the same for dead letters of RocketMQ's groups.
//!   [`count`]: how many they would meet. Its [`store_ends`] keep later messages out.
//! - [`send`]: sends a [`described_message`], or a copy of a stored one. [`explain`]: where it would go, and what an
//!   [`explained_queue`] would do to it. A [`dead_letter_path`] shows where it would end then, and
//!   [`network_notes`] which brokers would get it. [`queue_writing`]: which clients may send it to a queue.
//!
//! The requests are in [`api::message_request`].

pub(crate) mod browse;
pub(super) mod count;
pub(super) mod dead_letter_path;
pub(super) mod dead_letters;
pub(crate) mod delayed;
pub(crate) mod delayed_copies;
mod described_message;
pub(crate) mod explain;
mod explained_queue;
mod feeders;
pub(super) mod follow;
pub(super) mod hashes;
pub(crate) mod history;
mod jms;
pub mod jobs;
mod network_notes;
mod queue_writing;
pub mod reading_turns;
mod receiver;
pub mod receivers;
pub(super) mod replays;
mod resend;
mod rocketmq;
pub(super) mod scheduled;
pub(crate) mod selection;
pub(super) mod send;
pub(crate) mod show;
mod source;
mod store_ends;
pub(super) mod tail;
pub(super) mod timelines;
mod topic_range;
pub(super) mod transfer;
pub mod transferred;
pub(crate) mod unselected;
