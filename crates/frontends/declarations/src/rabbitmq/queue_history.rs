//! The arguments with which a queue keeps a history of its settled messages. RabbitMQ does not have them.

use amqp::TableRef;
use broker::topology::QueueOptions;

use super::error::{self, AmqpError};
use super::stream::age_ms;

pub(super) const HISTORY: &str = "x-history";
pub(super) const HISTORY_BYTES: &str = "x-history-bytes";

/// Parses an age as for streams. Days may also be `d`, as for `troika`.
pub fn history_ms(text: &[u8]) -> Option<u64> {
    match text.strip_suffix(b"d") {
        Some(days) => age_ms(&[days, b"D"].concat()),
        None => age_ms(text),
    }
}

pub(super) fn declared_ms(table: TableRef<'_>) -> Option<u64> {
    history_ms(table.find(HISTORY)?.as_long_string()?)
}

/// The history is in the log, which has no messages of other queues.
pub(super) fn check_durable(
    name: &str,
    options: &QueueOptions,
    is_durable: bool,
) -> Result<(), AmqpError> {
    if is_durable || !options.has_history() {
        return Ok(());
    }
    let key = options.history_ms.map_or(HISTORY_BYTES, |_| HISTORY);
    let detail = "\"only a durable queue that is not exclusive keeps a history\"";
    Err(AmqpError::invalid_argument(
        key,
        &error::queue(name),
        detail,
    ))
}

#[cfg(test)]
mod tests {
    use amqp::{AmqpValue, Table};
    use broker::topology::QueueType;

    use crate::rabbitmq::queue::QueueDeclaration;

    #[test]
    fn a_history_needs_a_valid_size_and_a_durable_queue() {
        let declare = |key, value: AmqpValue, durable, default_type| {
            let declaration = QueueDeclaration {
                name: "q".into(),
                durable,
                exclusive: false,
                auto_delete: false,
                arguments: Table::new().with(key, value).to_bytes().into(),
                default_type,
            };
            let options = declaration.spec().map_err(|it| it.text("/"))?.options;
            Ok::<_, String>((options.history_ms, options.history_bytes_max))
        };
        let (age, bytes, classic) = ("x-history", "x-history-bytes", QueueType::Classic);
        let days = declare(age, "2d".into(), true, QueueType::Quorum);
        assert_eq!(days, Ok((Some(172_800_000), None)));
        assert_eq!(declare(bytes, 9.into(), true, classic), Ok((None, Some(9))));
        for (declared, text) in [
            (declare(age, "1 hour".into(), true, classic), "such as 1h"),
            (declare(age, 60.into(), true, classic), "such as 1h"),
            (declare(bytes, 0.into(), true, classic), "value_zero"),
            (declare(age, "1h".into(), false, classic), "only a durable"),
            (
                declare(age, "1h".into(), true, QueueType::Stream),
                "of queue type rabbit_stream_queue",
            ),
        ] {
            assert!(
                declared.as_ref().is_err_and(|it| it.contains(text)),
                "{declared:?}"
            );
        }
    }
}
