//! The guard's refusal. Each front end gives it the code and the text of its protocol.

use std::fmt;
use std::sync::Arc;

use broker::topology::Action;

use crate::resource::Resource;

/// A user lacks a right.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Forbidden {
    /// Empty before a login.
    pub user: Arc<str>,
    pub action: Action,
    pub object: ForbiddenObject,
}

/// What a user may not use.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ForbiddenObject {
    Address(Box<str>),
    Queue(Box<str>),
    Group(Box<str>),
    /// A routing or binding key of an address.
    Key {
        address: Box<str>,
        key: Box<str>,
    },
    /// A message that was named by its number. Its place is not revealed.
    Message,
    /// Users, settings, or an object of another virtual host.
    Server,
}

impl From<Resource<'_>> for ForbiddenObject {
    fn from(resource: Resource<'_>) -> ForbiddenObject {
        match resource {
            Resource::Address(_) => ForbiddenObject::Address(resource.name().into()),
            Resource::Queue(name) => ForbiddenObject::Queue(name.into()),
            Resource::Group(name) => ForbiddenObject::Group(name.into()),
        }
    }
}

impl Forbidden {
    /// The name of the right, as RabbitMQ has it.
    pub fn right(&self) -> &'static str {
        match self.action {
            Action::Configure => "configure",
            Action::Write => "write",
            Action::Read => "read",
        }
    }
}

impl fmt::Display for Forbidden {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (user, right) = (&self.user, self.right());
        write!(f, "user \"{user}\" lacks the {right} permission for ")?;
        match &self.object {
            ForbiddenObject::Address(name)
            | ForbiddenObject::Queue(name)
            | ForbiddenObject::Group(name) => write!(f, "\"{name}\""),
            ForbiddenObject::Key { address, key } => {
                write!(f, "the key \"{key}\" of \"{address}\"")
            }
            ForbiddenObject::Message => f.write_str("the message"),
            ForbiddenObject::Server => f.write_str("the server"),
        }
    }
}
