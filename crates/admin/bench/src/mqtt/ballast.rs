//! What the broker holds beside the measured load: idle connections, subscriptions and retained messages.

use std::time::Instant;

use ::mqtt::{MqttPacket, MqttPublish, Qos};
use terminal::say::say;

use super::connection::{MqttSetup, explained};
use super::{MqttDialer, MqttSessionLife};

/// Troika allows a session 1,024.
const SUBSCRIPTIONS_PER_SESSION: usize = 1000;
const FILTERS_PER_PACKET: usize = 100;
/// Mosquitto's default for unacknowledged messages, which it cannot announce in 3.x.
const RETAINED_WINDOW: usize = 20;

/// Returns the connections, which must stay open.
pub fn add(dialer: &MqttDialer) -> Result<Vec<MqttSetup>, String> {
    let (options, start) = (&dialer.options, Instant::now());
    let counts = [
        options.mqtt.idle,
        options.mqtt.subscriptions,
        options.mqtt.retained,
    ];
    let [idle, subscriptions, retained] = counts.map(|it| it.unwrap_or(0) as usize);
    let (name, qos) = (&options.queue, options.mqtt.qos());
    let mut held = Vec::new();
    for number in 0..idle {
        let mut setup = dialer.open(&dialer.client_id('i', number), MqttSessionLife::Clean)?;
        setup.subscribe(&[format!("{name}/i{number}/+")], qos)?;
        held.push(setup);
    }
    for first in (0..subscriptions).step_by(SUBSCRIPTIONS_PER_SESSION) {
        let mut setup = dialer.open(&dialer.client_id('b', first), MqttSessionLife::Clean)?;
        let numbers = (first..subscriptions).take(SUBSCRIPTIONS_PER_SESSION);
        let filters = Vec::from_iter(numbers.map(|number| format!("{name}/b{number}/+")));
        for some in filters.chunks(FILTERS_PER_PACKET) {
            setup.subscribe(some, qos)?;
        }
        held.push(setup);
    }
    retain(dialer, &crate::payload::body(options.size))?;
    if idle + subscriptions + retained > 0 {
        say!(
            "ballast ready after {:.1} s: {idle} idle connections, {subscriptions} subscriptions, {retained} retained",
            start.elapsed().as_secs_f64()
        );
    }
    Ok(held)
}

pub fn retained_topic(name: &str, number: u32) -> String {
    format!("{name}-retained/{number}")
}

/// Publishes to all retained topics. An empty payload clears them.
pub fn retain(dialer: &MqttDialer, payload: &[u8]) -> Result<(), String> {
    let Some(count) = dialer.options.mqtt.retained else {
        return Ok(());
    };
    let mut setup = dialer.open(&dialer.client_id('r', 0), MqttSessionLife::Clean)?;
    let mut topics = (0..count).map(|number| retained_topic(&dialer.options.queue, number));
    loop {
        while setup.client.has_room()
            && setup.client.in_flight() < RETAINED_WINDOW
            && let Some(topic) = topics.next()
        {
            setup.client.publish(MqttPublish {
                qos: Qos::AtLeastOnce,
                retain: true,
                ..MqttPublish::new(&topic, payload)
            });
        }
        if setup.client.in_flight() == 0 {
            setup.close();
            return Ok(());
        }
        setup.request("a retained PUBLISH", |packet, client| match packet {
            MqttPacket::PubAck(ack) if ack.reason.is_error() => {
                Err(explained(ack.reason, ack.properties))
            }
            _ => Ok(client.in_flight() == 0),
        })?;
    }
}
