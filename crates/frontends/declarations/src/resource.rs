//! What a permission is about.

/// The name under which RabbitMQ's permissions apply to the default exchange.
pub const DEFAULT_EXCHANGE: &str = "amq.default";
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Resource<'a> {
    Address(&'a str),
    Queue(&'a str),
    Group(&'a str),
}

impl<'a> Resource<'a> {
    /// The name that permissions are compared with.
    pub fn name(self) -> &'a str {
        match self {
            Resource::Address("") => DEFAULT_EXCHANGE,
            Resource::Address(name) | Resource::Queue(name) | Resource::Group(name) => name,
        }
    }
}
