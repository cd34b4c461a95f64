//! The messages of the package `apache.rocketmq.v2`, with the names of its specification.
//!
//! Only what Troika reads or writes is here; decoding skips other fields. An enumeration is an `i32`, and the members
//! of a `oneof` are optional fields: both have the same encoding. The scenario `GrpcTypes` compares these files with
//! Apache's descriptors.

mod definition;
mod enums;
mod service;

pub use definition::*;
pub use enums::*;
pub use service::*;

/// Timestamps and durations from a peer can have any value, so the arithmetic saturates.
fn millis(seconds: i64, nanos: i32) -> i64 {
    let fraction = i64::from(nanos / 1_000_000);
    seconds.saturating_mul(1000).saturating_add(fraction)
}

impl Timestamp {
    pub fn of_millis(ms: i64) -> Timestamp {
        Timestamp {
            seconds: ms.div_euclid(1000),
            nanos: ms.rem_euclid(1000) as i32 * 1_000_000,
        }
    }

    pub fn millis(&self) -> i64 {
        millis(self.seconds, self.nanos)
    }
}

impl Duration {
    pub fn of_millis(ms: i64) -> Duration {
        Duration {
            seconds: ms / 1000,
            nanos: (ms % 1000) as i32 * 1_000_000,
        }
    }

    pub fn millis(&self) -> i64 {
        millis(self.seconds, self.nanos)
    }
}

impl Resource {
    pub fn named(name: &str) -> Resource {
        Resource {
            resource_namespace: String::new(),
            name: name.to_owned(),
        }
    }
}

impl Status {
    pub fn new(code: i32, message: impl Into<String>) -> Status {
        let message = message.into();
        Status {
            code,
            message,
            limit: None,
        }
    }

    /// Names the limit that has caused it.
    pub fn at(self, limit: &'static str) -> Status {
        self.at_if(true, limit)
    }

    /// The same for a refusal that has other causes, too.
    pub fn at_if(self, is_exceeded: bool, limit: &'static str) -> Status {
        let limit = is_exceeded.then_some(limit);
        Status { limit, ..self }
    }

    pub fn ok() -> Status {
        Status::new(code::OK, "OK")
    }
}
