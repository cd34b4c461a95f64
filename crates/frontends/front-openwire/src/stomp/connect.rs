//! Logs a client in, and agrees on the version and the heart-beats.

use declarations::activemq::error::OpenwireError;
use formats::convert::from_openwire::STOMP_CONNECTION;
use openwire::{ConnectionId, ConnectionInfo, JavaString, OpenwireCommand};
use stomp::{StompCommand, StompFrame, StompHeartBeats, StompVersion};

use super::StompConnection;
use super::answers::execute;
use super::headers::kept;
use crate::connection::OpenwireConnection;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

/// Each heart-beat costs a timer and a packet.
const HEART_BEAT_MS_MIN: u64 = 100;

impl StompConnection {
    pub(super) fn connect_frame(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut OpenwireConnection,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> CommandResult {
        if scope.client.is_authenticated() {
            return Err(OpenwireError::jms("Already connected."));
        }
        let accepted = frame.header("accept-version");
        let version = StompVersion::highest(accepted).ok_or_else(|| {
            let accepted = accepted.unwrap_or_default();
            OpenwireError::jms(format!(
                "Invalid Protocol version[{accepted}], supported versions are: [1.2, 1.1, 1.0]"
            ))
        })?;
        let connector = scope.connector();
        let [sends_ms, wants_ms] = connector.default_heart_beat.map(u64::from);
        let asked = match frame.header("heart-beat") {
            Some(asked) => StompHeartBeats::parse(asked)
                .ok_or_else(|| OpenwireError::jms(format!("Invalid heart-beat header:{asked}")))?,
            None => StompHeartBeats { sends_ms, wants_ms },
        };
        let beats = asked.answer(HEART_BEAT_MS_MIN);
        // ActiveMQ's clients send the name of the machine. One that names a virtual host expects to work there.
        let is_vhost = |host: &&str| *host != "/" && scope.cx.topology.namespace(host).is_some();
        scope.client.expected_vhost = frame.header("host").filter(is_vhost).map(Box::from);
        if self.id.is_empty() {
            self.id = format!("{STOMP_CONNECTION}{:016x}", (scope.cx.entropy)()).into();
        }
        let client_id = kept(frame, "client-id")?.filter(|id| !id.is_empty());
        let client_id = client_id.map_or_else(|| self.id.clone(), JavaString::from);
        let value = self.id.clone();
        let info = ConnectionInfo {
            connection_id: Some(ConnectionId { value }),
            client_id: Some(client_id.clone()),
            user_name: frame.header("login").map(JavaString::from),
            password: frame.header("passcode").map(JavaString::from),
            ..ConnectionInfo::default()
        };
        if execute(OpenwireCommand::ConnectionInfo(info), conn, scope)? == CommandProgress::Retry {
            return Ok(CommandProgress::Retry);
        }
        let settings = &scope.shared.settings;
        (self.decoder.version, scope.wire.stomp().version) = (version, version);
        self.decoder.limits.log_in(settings.accepted_frame_bytes());
        // Both sides get as much time again for the network.
        let grace_percent = u64::from(connector.heart_beat_grace_percent);
        let silence_ms = beats.wants_ms.saturating_mul(2 * grace_percent) / 100;
        let interval_ms = beats.sends_ms / 2;
        scope.wire.keep_alive.silence_ms_max = silence_ms;
        let now = scope.cx.steady_now();
        scope.wire.liveness.start(now, interval_ms, silence_ms);
        // Clients choose their own dialect by this header.
        let server = format!("ActiveMQ/{}", settings.provider_version);
        let request = frame.header("request-id").or(frame.header("receipt"));
        let mut connected = scope.start_frame(StompCommand::Connected);
        connected.header("version", version.name());
        connected.header("heart-beat", beats);
        connected.header("server", server);
        connected.header("session", client_id);
        connected.optional("response-id", request);
        connected.optional("receipt-id", request);
        connected.body(b"");
        Ok(CommandProgress::Done)
    }
}
