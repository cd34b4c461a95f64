//! The types of values that the configuration shares with front ends.

mod credentials;
pub mod list;
pub mod networks;

pub use credentials::{CertLoginFrom, CertLoginSanType, StorePassword};
