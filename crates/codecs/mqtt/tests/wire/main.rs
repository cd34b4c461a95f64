//! Tests of the codec and the client: examples, seeded properties, and the corpus of the fuzz target.

mod client;
mod examples;
#[path = "../../../../../fuzz/targets/mqtt_packets.rs"]
mod mqtt_packets;
mod properties;
mod random;

#[test]
fn mqtt_packets_corpus() {
    support::corpus::replay("mqtt_packets", mqtt_packets::run);
}
