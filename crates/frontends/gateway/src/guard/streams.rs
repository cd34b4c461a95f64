//! The rights of the stream protocol, as in RabbitMQ. It publishes to a queue, so it needs no right for an exchange.

use declarations::forbidden::Forbidden;
use declarations::resource::Resource;

use super::{Rights, SendPermit};
use crate::access::Action;
use crate::frontend::Context;

/// What a request does with a stream or a super stream.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StreamUse {
    Publish,
    /// Also for its statistics, stored offsets and sequences.
    Read,
    /// Asks for its address or its partitions, which publishers and consumers need.
    Locate,
    Configure,
}

impl Rights {
    /// The name need not exist, so that a refusal does not tell whether it does.
    pub fn check_stream(
        &self,
        usage: StreamUse,
        name: &str,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        self.check_stream_use(usage, Resource::Queue(name), cx)
    }

    /// For the exchange of a super stream, and those of its streams that the request reaches. To create or delete these
    /// also needs the rights for their bindings.
    pub fn check_super_stream<'s>(
        &self,
        usage: StreamUse,
        exchange: &str,
        streams: impl IntoIterator<Item = &'s str>,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        self.check_stream_use(usage, Resource::Address(exchange), cx)?;
        streams.into_iter().try_for_each(|stream| {
            if usage == StreamUse::Configure {
                self.check(Action::Read, Resource::Address(exchange), cx)?;
                self.check(Action::Write, Resource::Queue(stream), cx)?;
            }
            self.check_stream(usage, stream, cx)
        })
    }

    /// For messages whose envelope has the empty address, and the name of the stream as its key.
    #[inline]
    pub fn permit_stream_publish(
        &self,
        name: &str,
        cx: &Context<'_>,
    ) -> Result<SendPermit, Forbidden> {
        self.check(Action::Write, Resource::Queue(name), cx)?;
        Ok(self.send_permit("", Some(name), cx))
    }

    fn check_stream_use(
        &self,
        usage: StreamUse,
        resource: Resource<'_>,
        cx: &Context<'_>,
    ) -> Result<(), Forbidden> {
        let check = |action| self.check(action, resource, cx);
        match usage {
            StreamUse::Publish => check(Action::Write),
            StreamUse::Read => check(Action::Read),
            StreamUse::Locate => check(Action::Write).or_else(|_| check(Action::Read)),
            StreamUse::Configure => check(Action::Configure),
        }
    }
}
