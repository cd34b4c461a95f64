//! Forbidden messages and wills that do not cost a client its connection.
//!
//! Many clients have a will and a state topic that their user has not chosen: a bridge of Mosquitto uses
//! `$SYS/broker/connection/ID/state`. Refusing these would keep the client out, although its own topics are permitted.

use formats::mqtt::topics::is_reserved;
use mqtt::{MqttReason, MqttVersion};

use crate::connection::MqttConnection;
use crate::fault::MqttFault;
use crate::router::RoutingOutcome;
use crate::shared::MqttScope;

/// Characters of a refusal that are logged.
const TEXT_SHOWN_MAX: usize = 512;

#[inline]
pub(crate) fn check_not_reserved(topic: &str) -> Result<(), MqttFault> {
    if topic.starts_with('$') && is_reserved(topic, '/') {
        let text = "clients cannot publish to $SYS/broker and $share";
        return Err(MqttFault::forbidden(text));
    }
    Ok(())
}

impl MqttConnection {
    /// As in Mosquitto, a forbidden message of 3.x to `$SYS` is acknowledged and dropped.
    #[cold]
    pub fn excuse(
        &self,
        topic: &str,
        fault: MqttFault,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<RoutingOutcome, MqttFault> {
        if self.version() == MqttVersion::V5
            || fault.reason != MqttReason::NOT_AUTHORIZED
            || !topic.starts_with("$SYS/")
            || scope.shared.settings.mqtt.disconnect_on_unauthorized
        {
            return Err(fault);
        }
        scope.shared.counters.refused_publishes += 1;
        self.warn_of_dropped("dropped MQTT messages", "message to $SYS", &fault, scope);
        Ok(RoutingOutcome {
            has_route: false,
            is_submitted: false,
        })
    }

    /// Whether the client may leave a will with this topic. If not, it connects without one, and the log says so.
    pub fn may_keep_will(&self, topic: &str, scope: &mut MqttScope<'_, '_>) -> bool {
        let key = scope.shared.mapping.binding_key(topic);
        let fault = match (
            check_not_reserved(topic),
            self.rights.permit_mqtt_publish(&key, scope.cx),
        ) {
            (Err(fault), _) => fault,
            // A missing answer of a backend is no refusal. The client is told to try again.
            (Ok(()), Err(forbidden)) if !self.rights.lacks_answers(scope.cx) => forbidden.into(),
            (Ok(()), _) => return true,
        };
        self.warn_of_dropped("dropped MQTT wills", "will", &fault, scope);
        false
    }

    fn warn_of_dropped(
        &self,
        subject: &'static str,
        what: &str,
        fault: &MqttFault,
        scope: &mut MqttScope<'_, '_>,
    ) {
        scope.shell.warn(subject, scope.cx, || {
            let [client_id, text] = [&*self.client_id, &*fault.text]
                .map(|it| String::from_iter(it.chars().take(TEXT_SHOWN_MAX)));
            format!("a {what} of MQTT client {client_id:?} is dropped: {text:?}")
        });
    }
}
