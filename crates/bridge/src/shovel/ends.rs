//! Makes the ends of a shovel, by their protocol.

use gateway::frontend::Context;

use super::definition::{EndDefinition, EndProtocol, vhost_of};
use super::plan::ShovelPlan;
use crate::end::{EndResult, Source, Target};
use crate::uris::EndPlace;

impl ShovelPlan {
    pub(super) fn new_source(
        &self,
        attempt: usize,
        cx: &Context<'_>,
    ) -> EndResult<Box<dyn Source>> {
        let end = &self.definition.source;
        match end.protocol {
            EndProtocol::Amqp | EndProtocol::Local => self.place(end, attempt).source(cx),
        }
    }

    pub(super) fn new_target(
        &self,
        attempt: usize,
        cx: &Context<'_>,
    ) -> EndResult<Box<dyn Target>> {
        let end = &self.definition.target;
        match end.protocol {
            EndProtocol::Amqp | EndProtocol::Local => {
                self.place(end, attempt).target(end.route(), cx)
            }
        }
    }

    fn place<'a>(&'a self, end: &'a EndDefinition, attempt: usize) -> EndPlace<'a> {
        let uri = end.uri(attempt);
        EndPlace {
            uri,
            vhost: vhost_of(uri),
            creator: self.parameter.creator.as_deref(),
            connection_name: &self.connection_name,
        }
    }
}
