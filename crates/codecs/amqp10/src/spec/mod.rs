//! The types of the specification, under its names.

#[macro_use]
mod composite;

pub mod condition;
pub mod descriptor;
mod field;
mod filter;
mod frame;
mod message;
mod outcome;
mod performative;
mod sasl;
mod terminus;
mod transaction;
mod value;

pub use field::{Symbol, Symbols, Timestamp};
pub use filter::*;
pub use frame::*;
pub use message::*;
pub use outcome::*;
pub use performative::*;
pub use sasl::*;
pub use terminus::*;
pub use transaction::*;
pub use value::*;
