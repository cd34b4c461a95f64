//! Tests the peers of a definition before it is set. A test is a link that makes one attempt to log in: it dials by
//! the rules of every link, and declares, consumes and sends nothing.
//!
//! Caveat: RocketMQ has no login. Its test reaches the name server and the masters, which check keys only later.

use std::sync::Arc;

use broker::topology::Topology;
use gateway::bridges::{LinkStatus, PeerTest};
use gateway::frontend::Context;

use crate::end::{EndResult, LinkFault, Source, Target};
use crate::ends::{
    Amqp10Remote, Amqp10Target, IdleEnd, OpenwireTarget, RemotePeer, RocketmqTarget,
};
use crate::plan::{LinkAckMode, LinkOptions, LinkPlan};
use crate::remote::{AmqpLogin, AmqpPeer, AmqpTarget};
use crate::route::TargetRoute;
use crate::uris::endpoint;

/// What the peer shows to its operators.
const CONNECTION_NAME: &str = "Test of a bridge";

pub(crate) struct PeerTestPlan(pub PeerTest);

impl PeerTestPlan {
    pub fn options(&self) -> LinkOptions {
        LinkOptions {
            label: format!("test of {}", self.0.uri.without_login()),
            ack_mode: LinkAckMode::OnConfirm,
            prefetch: 1,
            reconnect_delay_ms: 0,
        }
    }

    fn login(&self) -> Result<Box<dyn Target>, String> {
        let PeerTest { uri, place, .. } = &self.0;
        let user = self.0.restricted_user.as_deref();
        let peer = RemotePeer {
            endpoint: endpoint(uri)?.chosen_by(user, uri),
            user: uri.user().map(str::to_owned),
            password: uri.password().cloned(),
        };
        Ok(match self.0.protocol {
            "openwire" => Box::new(OpenwireTarget::for_login(peer)),
            "rocketmq" => Box::new(RocketmqTarget::new(vec![peer], place)),
            "amqp10" => {
                let mut remote = Amqp10Remote::of(uri, CONNECTION_NAME)?;
                remote.endpoint = remote.endpoint.chosen_by(user, uri);
                Box::new(Amqp10Target::for_login(remote))
            }
            _ => {
                let peer = AmqpPeer {
                    endpoint: peer.endpoint,
                    login: AmqpLogin::of(uri, place, CONNECTION_NAME)?,
                };
                Box::new(AmqpTarget::new(peer, TargetRoute::default()))
            }
        })
    }
}

impl LinkPlan for PeerTestPlan {
    fn creator(&self) -> Option<&Arc<str>> {
        None
    }

    /// It has no local end.
    fn check_rights(&self, _: &Topology) -> Result<(), String> {
        Ok(())
    }

    fn source(&mut self, _: usize, _: &Context<'_>) -> EndResult<Box<dyn Source>> {
        Ok(Box::new(IdleEnd))
    }

    fn target(&mut self, _: usize, _: &Context<'_>) -> EndResult<Box<dyn Target>> {
        self.login().map_err(LinkFault::new)
    }

    fn describe(&self, _: &mut LinkStatus) {}

    fn is_listed(&self) -> bool {
        false
    }
}
