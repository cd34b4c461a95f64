//! The names of the limits that several places check.

pub const REQUEST_SIZE: &str = "size of a gRPC request";
pub const PROPERTIES: &str = "properties of a gRPC message";
pub const SETTINGS: &str = "settings of a gRPC client";
pub const UNREAD_ANSWERS: &str = "bytes of unread gRPC answers";
pub const HEADER: &str = "bytes of a gRPC header";
