//! The names of the queues behind STOMP subscriptions to exchanges.

/// All of them begin with it, as in RabbitMQ.
pub const STOMP_SUBSCRIPTION: &str = "stomp-subscription-";

/// The same name for the same destination and id. ActiveMQ's dialect gives it to new queues; RabbitMQ's finds
/// existing ones by it.
pub fn stomp_subscription_queue(destination: &str, id: &str) -> String {
    // FNV-1a. Stored names depend on it.
    let bytes = destination.bytes().chain([0]).chain(id.bytes());
    let hash = bytes.fold(
        0x6c62_272e_07bb_0142_62b8_2175_6295_c58d_u128,
        |hash, byte| (hash ^ u128::from(byte)).wrapping_mul((1 << 88) + 0x13b),
    );
    format!("{STOMP_SUBSCRIPTION}{hash:032x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_queue_of_a_durable_subscription_keeps_its_name() {
        let name = stomp_subscription_queue("/topic/a", "1");
        assert_eq!(name, "stomp-subscription-af2afbc80334560fc462b74bc917822e");
    }
}
