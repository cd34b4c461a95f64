//! MQTT in the conversations of [`crate::ways`]. The will goes to the client's own topic.

use mqtt::{
    MqttConnect, MqttNotice, MqttPacket, MqttProperties, MqttPublish, MqttReason,
    MqttSubscriptionOptions, MqttVersion, MqttWill, Qos,
};

use super::{LASTING, MqttActor};
use crate::attempt::MAIN_VHOST;
use crate::tested_server::TestedServer;
use crate::ways::{Identity, Speaker, WILL, marked};

pub fn open(server: &TestedServer, me: &Identity) -> MqttActor {
    let (will, mut buffer) = (marked(WILL, 0), Vec::new());
    let version = [MqttVersion::V311, MqttVersion::V5][me.sent % 2];
    let lasting = (version == MqttVersion::V5).then_some(LASTING);
    let connect = MqttConnect {
        clean_start: false,
        properties: MqttProperties::write(lasting, &mut buffer),
        will: Some(MqttWill {
            topic: &me.name,
            payload: will.as_bytes(),
            qos: Qos::AtLeastOnce,
            retain: false,
            properties: MqttProperties::EMPTY,
        }),
        ..MqttConnect::new(version, &me.name)
    };
    MqttActor::open(server, me.user, MAIN_VHOST, connect)
}

impl Speaker for MqttActor {
    fn begin(&mut self, me: &Identity) -> bool {
        let options = MqttSubscriptionOptions::new(Qos::AtLeastOnce);
        match me.connections {
            1 => self.subscribe(std::slice::from_ref(&me.name), options),
            _ => self.is_resumed,
        }
    }

    fn post(&mut self, me: &Identity, body: &str) {
        let sent = self.client.publish(MqttPublish {
            qos: Qos::AtLeastOnce,
            ..MqttPublish::new(&me.name, body.as_bytes())
        });
        sent.expect("a burst fits the server's window");
        self.flush();
    }

    fn deliveries(&self) -> usize {
        self.unsettled.len()
    }

    fn acknowledge(&mut self, _me: &Identity) {
        for (qos, id) in std::mem::take(&mut self.unsettled) {
            self.client.acknowledge(qos, id);
        }
        self.flush();
    }

    fn take_leave(&mut self) {
        let notice = MqttNotice::new(MqttReason::SUCCESS);
        self.client.send(&MqttPacket::Disconnect(notice));
        self.flush();
    }
}
