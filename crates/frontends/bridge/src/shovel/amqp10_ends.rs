//! The keys of AMQP 1.0 ends.

use declarations::rabbitmq::parameter::cluster_name;
use gateway::bridges::BridgeUri;
use gateway::frontend::Context;

use super::definition::{EndDefinition, EndProtocol};
use super::keys::Keys;
use super::plan::ShovelPlan;
use crate::end::{EndResult, LinkFault};
use crate::ends::{Amqp10Remote, Amqp10Source, Amqp10Target, ShovelAnnotations};
use crate::uris::restricted_creator;

/// RabbitMQ 4.2 takes these keys without effect. Only empty ones are accepted.
pub(super) fn refuse_replacements(
    target: &EndDefinition,
    keys: &mut Keys<'_>,
) -> Result<(), String> {
    if target.protocol != EndProtocol::Amqp10 {
        return Ok(());
    }
    for key in [
        "dest-properties",
        "dest-application-properties",
        "dest-message-annotations",
    ] {
        if !keys.table(key)?.is_empty() {
            return Err(format!("{key} is not supported"));
        }
    }
    Ok(())
}

impl EndDefinition {
    pub(super) fn check_address(&self, side: &str) -> Result<(), String> {
        for (key, is_given) in [
            ("queue", self.queue.is_some()),
            ("topic", self.topic.is_some()),
            ("exchange", self.exchange.is_some()),
            ("exchange-key", self.key.is_some()),
            ("queue-args", !self.queue_arguments.is_empty()),
            ("predeclared", self.is_predeclared),
        ] {
            if is_given {
                return Err(format!(
                    "{side}-{key} cannot be used with {side}-protocol amqp10"
                ));
            }
        }
        match self.address {
            Some(_) => Ok(()),
            None => Err(format!("Key \"{side}-address\" not found")),
        }
    }
}

impl ShovelPlan {
    pub(super) fn amqp10_source(
        &self,
        uri: &BridgeUri,
        cx: &Context<'_>,
    ) -> EndResult<Amqp10Source> {
        let address = self
            .definition
            .source
            .address
            .as_deref()
            .unwrap_or_default();
        Ok(Amqp10Source::new(self.amqp10_peer(uri, cx)?, address))
    }

    pub(super) fn amqp10_target(
        &self,
        uri: &BridgeUri,
        cx: &Context<'_>,
    ) -> EndResult<Amqp10Target> {
        let names = || {
            (
                cluster_name(cx.topology).to_string(),
                self.parameter.name.to_string(),
            )
        };
        let annotations = ShovelAnnotations {
            forwarded_by: self.definition.adds_forward_headers.then(names),
            has_timestamp: self.definition.adds_timestamp_header,
        };
        let address = self
            .definition
            .target
            .address
            .as_deref()
            .unwrap_or_default();
        Ok(Amqp10Target::new(
            self.amqp10_peer(uri, cx)?,
            address,
            annotations,
        ))
    }

    fn amqp10_peer(&self, uri: &BridgeUri, cx: &Context<'_>) -> EndResult<Amqp10Remote> {
        let mut peer = Amqp10Remote::of(uri, &self.connection_name).map_err(LinkFault::new)?;
        let creator = restricted_creator(self.parameter.creator.as_deref(), cx.topology);
        peer.endpoint = peer.endpoint.chosen_by(creator, uri);
        Ok(peer)
    }
}
