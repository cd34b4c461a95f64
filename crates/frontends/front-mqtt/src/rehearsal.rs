//! The [rehearsals](Rehearsal) of packets, and of the opening of a session.

use std::sync::Arc;

use broker::topology::Binding;
use declarations::mqtt_queues::session_queue;
use gateway::access::{Action, User};
use gateway::guard::{MqttSessionUse, Rehearsal};
use mqtt::MqttPacket;

use crate::connection::MqttConnection;
use crate::groups::SharedPlace;
use crate::limits::{FILTER_SLICE, TOPIC_BYTES_MAX};
use crate::login::MqttClaim;
use crate::shared::MqttScope;
use crate::subscriptions::MqttSubscription;

impl MqttConnection {
    #[inline(never)]
    pub fn packet_must_wait(&self, packet: &MqttPacket<'_>, scope: &mut MqttScope<'_, '_>) -> bool {
        let (cx, shared) = (&*scope.cx, &mut *scope.shared);
        self.rights.must_wait(cx, |rehearsal| match packet {
            MqttPacket::Publish(publish) => {
                let topic = self.incoming.topic_of(publish);
                if let Some(topic) = topic.filter(|topic| topic.len() <= TOPIC_BYTES_MAX) {
                    let key = shared.mapping.key(topic, &mut shared.key);
                    let _ = self.rights.permit_mqtt_publish(key, cx);
                }
            }
            MqttPacket::Subscribe(subscribe) => {
                let filters = subscribe
                    .filters
                    .skip(self.handled_filters())
                    .take(FILTER_SLICE);
                for (filter, _) in filters.filter(|(it, _)| it.len() <= TOPIC_BYTES_MAX) {
                    let _ = match SharedPlace::of(filter, shared.mapping) {
                        Some(place) => self.rights.check_filter(&place.key, cx),
                        None => (self.rights).check_filter(&shared.mapping.binding_key(filter), cx),
                    };
                }
            }
            MqttPacket::Unsubscribe(_) => {
                if let Some(queue) = self.queue {
                    rehearsal.needs_queue(Action::Write, queue);
                }
            }
            MqttPacket::PubAck(_)
            | MqttPacket::PubRec(_)
            | MqttPacket::PubRel(_)
            | MqttPacket::PubComp(_)
            | MqttPacket::Connect(_)
            | MqttPacket::Disconnect(_)
            | MqttPacket::PingReq
            | MqttPacket::Auth(_)
            | MqttPacket::ConnAck(_)
            | MqttPacket::SubAck(_)
            | MqttPacket::UnsubAck(_)
            | MqttPacket::PingResp => {}
        })
    }

    /// For a message that is set aside. It holds no input.
    pub fn deferred_must_wait(&self, topic: &str, scope: &mut MqttScope<'_, '_>) -> bool {
        let (cx, shared) = (&*scope.cx, &mut *scope.shared);
        let key = shared.mapping.key(topic, &mut shared.key);
        self.rights.news_must_wait(cx, |_| {
            let _ = self.rights.permit_mqtt_publish(key, cx);
        })
    }

    /// For all that decides whether a client is let in, so that a refused one ends no other connection.
    pub fn login_must_wait(
        &self,
        user: &User,
        claim: &MqttClaim,
        will_topic: Option<&str>,
        scope: &mut MqttScope<'_, '_>,
    ) -> bool {
        let namespace = scope.cx.topology.namespace(claim.vhost());
        let (Some(namespace), false) = (namespace, user.has_stored_rights()) else {
            return false;
        };
        let (session, client_id) = (self.session, &*self.client_id);
        if (scope.cx).must_wait_to_enter(session, user, Some(namespace), Some(client_id)) {
            return true;
        }
        scope.cx.names = scope.cx.topology.scope(namespace.id);
        let (shared, cx) = (&*scope.shared, &*scope.cx);
        let rights = (shared.logins).rights(user.clone(), session, client_id, &shared.jms);
        rights.must_wait(cx, |rehearsal| {
            if !rights.is_admitted(cx) {
                return;
            }
            let client = (namespace.id, client_id.into());
            if shared
                .directory
                .is_held_by_other(&client, user.id().clone())
            {
                rights.may_keep_session(cx);
            }
            self.rehearse_session(rehearsal);
            if let Some(topic) = will_topic {
                rehearsal.keep_following();
                let _ =
                    rights.permit_mqtt_publish(shared.mapping.key(topic, &mut String::new()), cx);
            }
        })
    }

    /// The earlier connection of the client id may have changed the session since the login.
    pub fn opening_must_wait(&self, scope: &MqttScope<'_, '_>) -> bool {
        (self.rights).must_wait(scope.cx, |rehearsal| self.rehearse_session(rehearsal))
    }

    fn rehearse_session(&self, rehearsal: &Rehearsal<'_, '_>) {
        let Rehearsal { rights, cx } = *rehearsal;
        if self.terms.expiry_s > 0 {
            rights.may_keep_session(cx);
        }
        let Some(queue) = cx.names.queue(&session_queue(&self.client_id)) else {
            return;
        };
        let _ = rights.check_session(MqttSessionUse::Discard, cx);
        if !self.terms.clean_start {
            rehearsal.needs_queue(Action::Read, queue.id);
        }
    }

    /// For a slice of the subscriptions of a resumed session.
    pub fn bindings_must_wait(&self, bindings: &[Arc<Binding>], scope: &MqttScope<'_, '_>) -> bool {
        self.rights.must_wait(scope.cx, |_| {
            for binding in bindings {
                MqttSubscription::of(&binding.spec, &self.rights, scope);
            }
        })
    }

    /// For the consumers of the shared subscriptions with these keys.
    pub fn shares_must_wait(&self, keys: &[Arc<str>], scope: &MqttScope<'_, '_>) -> bool {
        self.rights.must_wait(scope.cx, |_| {
            for subscription in keys.iter().flat_map(|key| self.filters.with_key(key)) {
                subscription.check(&self.rights, scope);
            }
        })
    }
}
