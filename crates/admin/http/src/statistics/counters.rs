//! The fields of answers that have rates, in the order in which samples have them.

use api::rabbitmq::{
    ChurnRates, MessageStats, QueueTotals, RabbitConnection, RabbitNode, RabbitQueue, RateDetails,
};

use super::rates::rounded;

/// A number in an answer, and the field for its rate.
pub(super) type RatedCounter<'a> = (&'a mut u64, &'a mut Option<RateDetails>);

/// All messages of queues, the ready ones, and the unacknowledged ones.
pub(super) const LENGTHS: usize = 3;
/// The [`LENGTHS`] of a queue, then its [`messages`].
pub(super) const QUEUE_COUNTERS: usize = LENGTHS + 9;
/// The [`messages`] of clients.
pub(super) const CLIENT_COUNTERS: usize = 12;

pub(super) fn lengths(row: &mut RabbitQueue) -> [RatedCounter<'_>; LENGTHS] {
    [
        (&mut row.messages, &mut row.messages_details),
        (&mut row.messages_ready, &mut row.messages_ready_details),
        (
            &mut row.messages_unacknowledged,
            &mut row.messages_unacknowledged_details,
        ),
    ]
}

pub(super) fn total_lengths(row: &mut QueueTotals) -> [RatedCounter<'_>; LENGTHS] {
    [
        (&mut row.messages, &mut row.messages_details),
        (&mut row.messages_ready, &mut row.messages_ready_details),
        (
            &mut row.messages_unacknowledged,
            &mut row.messages_unacknowledged_details,
        ),
    ]
}

/// The counters that only clients have come last.
pub(super) fn messages(row: &mut MessageStats) -> Vec<RatedCounter<'_>> {
    let mut counters = vec![
        (&mut row.publish, &mut row.publish_details),
        (&mut row.deliver_get, &mut row.deliver_get_details),
        (&mut row.deliver, &mut row.deliver_details),
        (&mut row.deliver_no_ack, &mut row.deliver_no_ack_details),
        (&mut row.get, &mut row.get_details),
        (&mut row.get_no_ack, &mut row.get_no_ack_details),
        (&mut row.get_empty, &mut row.get_empty_details),
        (&mut row.redeliver, &mut row.redeliver_details),
        (&mut row.ack, &mut row.ack_details),
    ];
    for (counter, details) in [
        (&mut row.confirm, &mut row.confirm_details),
        (
            &mut row.return_unroutable,
            &mut row.return_unroutable_details,
        ),
        (&mut row.drop_unroutable, &mut row.drop_unroutable_details),
    ] {
        counters.extend(counter.as_mut().map(|counter| (counter, details)));
    }
    counters
}

pub(super) fn transferred(row: &mut RabbitConnection) -> [RatedCounter<'_>; 2] {
    [
        (&mut row.recv_oct, &mut row.recv_oct_details),
        (&mut row.send_oct, &mut row.send_oct_details),
    ]
}

pub(super) fn resources(row: &mut RabbitNode) -> [RatedCounter<'_>; 5] {
    [
        (&mut row.mem_used, &mut row.mem_used_details),
        (&mut row.disk_free, &mut row.disk_free_details),
        (&mut row.fd_used, &mut row.fd_used_details),
        (&mut row.sockets_used, &mut row.sockets_used_details),
        (&mut row.proc_used, &mut row.proc_used_details),
    ]
}

pub(super) fn churn(row: &mut ChurnRates) -> [RatedCounter<'_>; 7] {
    [
        (
            &mut row.connection_created,
            &mut row.connection_created_details,
        ),
        (
            &mut row.connection_closed,
            &mut row.connection_closed_details,
        ),
        (&mut row.channel_created, &mut row.channel_created_details),
        (&mut row.channel_closed, &mut row.channel_closed_details),
        (&mut row.queue_declared, &mut row.queue_declared_details),
        (&mut row.queue_created, &mut row.queue_created_details),
        (&mut row.queue_deleted, &mut row.queue_deleted_details),
    ]
}

/// The numbers of exactly `N` counters.
pub(super) fn values<const N: usize>(counters: &[RatedCounter<'_>]) -> [u64; N] {
    assert_eq!(counters.len(), N, "a sample has all counters");
    std::array::from_fn(|number| *counters[number].0)
}

pub(super) fn set_values(counters: &mut [RatedCounter<'_>], values: &[u64]) {
    for ((counter, _), value) in counters.iter_mut().zip(values) {
        **counter = *value;
    }
}

pub(super) fn set_rates(counters: &mut [RatedCounter<'_>], rates: &[f32]) {
    for ((_, details), rate) in counters.iter_mut().zip(rates) {
        **details = Some(RateDetails::of(rounded(*rate)));
    }
}

#[cfg(test)]
mod tests {
    use api::json::to_json;
    use broker::counters::ClientCounters;
    use control::rabbitmq::stats;
    use serde_json::Value;

    use super::*;

    /// Each counter `x` has its own rate in `x_details`.
    fn check<Row: serde::Serialize>(
        mut row: Row,
        counters: fn(&mut Row) -> Vec<RatedCounter<'_>>,
    ) -> usize {
        let count = counters(&mut row).len();
        let numbers: Vec<u64> = (1..=count as u64).collect();
        let rates: Vec<f32> = numbers.iter().map(|number| *number as f32).collect();
        set_values(&mut counters(&mut row), &numbers);
        set_rates(&mut counters(&mut row), &rates);
        let Value::Object(fields) = to_json(&row) else {
            panic!("no object");
        };
        assert_eq!(fields.len(), 2 * count);
        for (name, value) in fields.iter().filter(|(_, value)| value.is_u64()) {
            let rate = &fields[&format!("{name}_details")]["rate"];
            assert_eq!(rate.as_f64(), value.as_f64(), "{name}");
        }
        count
    }

    #[test]
    fn every_counter_has_its_rate_beside_it() {
        assert_eq!(
            check(MessageStats::default(), messages),
            QUEUE_COUNTERS - LENGTHS
        );
        let clients = stats::of_clients(&ClientCounters::default());
        assert_eq!(check(clients, messages), CLIENT_COUNTERS);
        check(QueueTotals::default(), |row| total_lengths(row).into());
        check(ChurnRates::default(), |row| churn(row).into());
    }
}
