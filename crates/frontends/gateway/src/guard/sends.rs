//! Proofs for messages.

use broker::id::NamespaceId;
use broker::record::Envelope;
use broker::topology::{Address, Router};
use declarations::activemq::object::JmsObject;
use declarations::forbidden::Forbidden;
use declarations::resource::Resource;
use declarations::rocketmq::acl_decision::by_patterns;
use declarations::rocketmq::reserved_topics::REPLY_SUFFIX;

use super::Rights;
use crate::access::Action;
use crate::frontend::Context;

/// The proof that a user may send to one address, or with one key of it. It is small and has no lifetime, because a
/// transaction keeps one with each message. So it has hashes of the names: they catch the mistake of a front end,
/// and no client chooses which permit goes with a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]

pub struct SendPermit {
    /// 0 for every address.
    address: u32,
    /// 0 for every key.
    key: u32,
}

impl SendPermit {
    /// For a message that is only looked at. No fingerprint is even.
    pub const NOWHERE: SendPermit = SendPermit { address: 2, key: 0 };
    pub(super) const ANYWHERE: SendPermit = SendPermit { address: 0, key: 0 };

    fn to(namespace: NamespaceId, address: &str, key: Option<&str>) -> SendPermit {
        SendPermit {
            address: fingerprint(namespace, address),
            key: key.map_or(0, |key| fingerprint(namespace, key)),
        }
    }

    #[inline]
    pub(super) fn assert_covers(self, envelope: &Envelope<'_>) {
        if self.address != 0 {
            assert!(
                envelope.shared_parts().next().is_none(),
                "each part needs a permit"
            );
            self.assert_is_for(envelope.namespace, envelope.address, envelope.key);
        }
    }

    #[inline]
    pub(super) fn assert_is_for(self, namespace: NamespaceId, address: &str, key: &str) {
        if self.address != 0 {
            let needed = SendPermit::to(namespace, address, (self.key != 0).then_some(key));
            assert!(self == needed, "a message has the permit of another");
        }
    }
}

/// FNV-1a, made odd.
fn fingerprint(namespace: NamespaceId, name: &str) -> u32 {
    let step = |hash: u32, byte: u8| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    name.bytes().fold(0x811c_9dc5 ^ namespace.0 as u32, step) | 1
}

impl Rights {
    /// For a message to an exchange. Topic permissions apply to its key and to the keys of its copies.
    #[inline]
    pub fn permit_publish(
        &self,
        address: &Address,
        envelope: &Envelope<'_>,
        cx: &Context<'_>,
    ) -> Result<SendPermit, Forbidden> {
        match self.sends_anywhere(cx) {
            true => Ok(SendPermit::ANYWHERE),
            false => self.permit_publish_by_rules(address, envelope, cx),
        }
    }

    #[inline(never)]
    fn permit_publish_by_rules(
        &self,
        address: &Address,
        envelope: &Envelope<'_>,
        cx: &Context<'_>,
    ) -> Result<SendPermit, Forbidden> {
        let name = &*address.spec.name;
        if !self.is_unrestricted(cx) {
            self.check(Action::Write, Resource::Address(name), cx)?;
            if address.spec.router == Router::Pattern {
                let copies = (envelope.copy_keys.cc.iter()).chain(&envelope.copy_keys.bcc);
                self.check_key(Action::Write, name, envelope.key, cx)?;
                for key in copies {
                    self.check_key(Action::Write, name, key, cx)?;
                }
            }
        }
        Ok(self.send_permit(name, Some(envelope.key), cx))
    }

    /// For the [record of another Troika](formats::peer_record), which names any address and any sender. Its carrier
    /// needs a permit of its own.
    pub fn permit_record(&self, cx: &Context<'_>) -> Option<SendPermit> {
        self.is_administrator(cx).then_some(SendPermit::ANYWHERE)
    }

    /// For a message to a destination of JMS or STOMP.
    #[inline]
    pub fn permit_jms_send(
        &self,
        object: &JmsObject<'_>,
        cx: &Context<'_>,
    ) -> Result<SendPermit, Forbidden> {
        if !self.is_unrestricted(cx) {
            self.check_jms(Action::Write, object, cx)?;
        }
        let (address, key) = object.route();
        Ok(self.send_permit(address, Some(key), cx))
    }

    /// For messages to a RocketMQ topic, with any tag.
    #[inline]
    pub fn permit_topic_send(
        &self,
        topic: &str,
        cx: &Context<'_>,
    ) -> Result<SendPermit, Forbidden> {
        self.check(Action::Write, Resource::Address(topic), cx)?;
        Ok(self.send_permit(topic, None, cx))
    }

    /// For a reply to a request. ACL 1.0 checks no topic for it, so no account lists the topic of `cluster` for
    /// replies. Any other topic needs its right.
    pub fn permit_reply(
        &self,
        topic: &str,
        cluster: &str,
        cx: &Context<'_>,
    ) -> Result<SendPermit, Forbidden> {
        if self.is_account(cx) && topic.strip_suffix(REPLY_SUFFIX) == Some(cluster) {
            return Ok(self.send_permit(topic, None, cx));
        }
        self.permit_topic_send(topic, cx)
    }

    /// For a message that a consumer gives up. It goes to the topic for the retries or the dead letters of its group.
    pub fn permit_return(&self, topic: &str, cx: &Context<'_>) -> Result<SendPermit, Forbidden> {
        let (action, resource) = by_patterns(Action::Write, Resource::Address(topic));
        self.check(action, resource, cx)?;
        Ok(self.send_permit(topic, None, cx))
    }

    /// Tests run without optimization, and mostly with such users: there, every permit is compared.
    #[inline]
    fn sends_anywhere(&self, cx: &Context<'_>) -> bool {
        self.is_unrestricted(cx) && !cfg!(debug_assertions)
    }

    #[inline]
    pub(super) fn send_permit(
        &self,
        address: &str,
        key: Option<&str>,
        cx: &Context<'_>,
    ) -> SendPermit {
        match self.sends_anywhere(cx) {
            true => SendPermit::ANYWHERE,
            false => SendPermit::to(cx.names.namespace(), address, key),
        }
    }
}
