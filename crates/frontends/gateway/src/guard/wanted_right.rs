//! A right that the guard needs from an outside backend, and its key in the tables of decisions.

use std::sync::Arc;

use crate::access::{Action, AskedRight, RightsQuestion};

/// A right without the copies of an [`AskedRight`].
#[derive(Clone, Copy)]
pub(super) enum WantedRight<'a> {
    Vhost,
    Queue(Action, &'a str),
    Exchange(Action, &'a str),
    Topic(Action, &'a str, &'a str),
}

impl<'a> WantedRight<'a> {
    pub fn of(asked: &'a AskedRight) -> WantedRight<'a> {
        match asked {
            AskedRight::Vhost => WantedRight::Vhost,
            AskedRight::Queue { name, action } => WantedRight::Queue(*action, name),
            AskedRight::Exchange { name, action } => WantedRight::Exchange(*action, name),
            AskedRight::Topic {
                exchange,
                key,
                action,
            } => WantedRight::Topic(*action, exchange, key),
        }
    }

    pub fn question(self, vhost: &Arc<str>, client_id: Option<Arc<str>>) -> RightsQuestion {
        let about = match self {
            WantedRight::Vhost => AskedRight::Vhost,
            WantedRight::Queue(action, name) => AskedRight::Queue {
                name: name.into(),
                action,
            },
            WantedRight::Exchange(action, name) => AskedRight::Exchange {
                name: name.into(),
                action,
            },
            WantedRight::Topic(action, exchange, key) => AskedRight::Topic {
                exchange: exchange.into(),
                key: key.into(),
                action,
            },
        };
        RightsQuestion {
            vhost: Arc::clone(vhost),
            client_id,
            about,
        }
    }

    pub fn is_to_read(self) -> bool {
        match self {
            WantedRight::Vhost => false,
            WantedRight::Queue(action, _)
            | WantedRight::Exchange(action, _)
            | WantedRight::Topic(action, ..) => action == Action::Read,
        }
    }

    pub fn table(self) -> usize {
        usize::from(matches!(self, WantedRight::Topic(..)))
    }

    pub fn write_key(self, out: &mut Vec<u8>) {
        /// No text has this byte.
        const SEPARATOR: u8 = 0xff;
        let (kind, action, name, key) = match self {
            WantedRight::Vhost => (0, Action::Read, "", ""),
            WantedRight::Queue(action, name) => (1, action, name, ""),
            WantedRight::Exchange(action, name) => (2, action, name, ""),
            WantedRight::Topic(action, exchange, key) => (3, action, exchange, key),
        };
        out.clear();
        out.extend([kind, action as u8]);
        out.extend_from_slice(name.as_bytes());
        out.push(SEPARATOR);
        out.extend_from_slice(key.as_bytes());
    }
}
