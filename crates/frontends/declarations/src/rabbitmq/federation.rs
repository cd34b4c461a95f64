//! What a downstream broker needs of its upstream: the exchange type `x-federation-upstream`, and the
//! path of a message, which is in its header `x-received-from`.

use std::sync::Arc;

use amqp::{AmqpValueRef, TableRef};
use broker::filter::{Comparison, Literal, Operand, Predicate};
use formats::amqp::path::{HOPS, VISITED};

use super::error::AmqpError;

pub const UPSTREAM_TYPE: &str = "x-federation-upstream";
pub const MAX_HOPS: &str = "x-max-hops";
pub const DOWNSTREAM_NAME: &str = "x-downstream-name";
pub const DOWNSTREAM_VHOST: &str = "x-downstream-vhost";
/// How the name begins that a downstream gives its connection.
pub const LINK_CONNECTION: &str = "Federation link";

pub(super) fn max_hops(arguments: TableRef<'_>) -> Result<i64, AmqpError> {
    match arguments.find(MAX_HOPS) {
        Some(AmqpValueRef::I64(hops)) => Ok(hops),
        Some(_) => Err(AmqpError::precondition(format!(
            "Argument {MAX_HOPS} must be of type long"
        ))),
        None => Err(AmqpError::precondition(format!(
            "Argument {MAX_HOPS} missing"
        ))),
    }
}

/// The filter of each binding of an exchange with these arguments. A message passes unless it has made
/// all its hops, or has been at the downstream.
pub(super) fn path_filter(arguments: TableRef<'_>) -> Result<Arc<Predicate>, AmqpError> {
    let limit = Operand::Literal(Literal::Long(max_hops(arguments)?));
    let has_hops_left = Predicate::compare(Operand::property(HOPS), Comparison::Less, limit);
    let mut filter = Predicate::IsUnknown(Operand::property(HOPS)).or(has_hops_left);
    let text = |key| str::from_utf8(arguments.find(key)?.as_long_string()?).ok();
    if let Some((cluster, vhost)) = text(DOWNSTREAM_NAME).zip(text(DOWNSTREAM_VHOST)) {
        let visited = format!("{VISITED}{}:{cluster}{vhost}", cluster.len());
        filter = filter.and(Predicate::IsUnknown(Operand::property(&visited)));
    }
    Ok(Arc::new(filter))
}

#[cfg(test)]
mod tests {
    use amqp::{AmqpValue, BasicProperties, PropertiesRef, Table};
    use broker::id::Millis;
    use broker::record::Envelope;
    use formats::amqp::path::RECEIVED_FROM;

    use super::*;
    use formats::amqp::view::AmqpView;
    use formats::language::StoredLanguage;

    #[test]
    fn a_message_passes_until_its_last_hop_and_never_returns() {
        let arguments = Table::new()
            .with(MAX_HOPS, 2_i64)
            .with(DOWNSTREAM_NAME, "b")
            .with(DOWNSTREAM_VHOST, "/v")
            .to_bytes();
        let filter = path_filter(TableRef::parse(&arguments).unwrap()).unwrap();
        let at = |cluster: &str, vhost: &str| {
            let entry = Table::new().with("cluster-name", cluster);
            AmqpValue::from(entry.with("vhost", vhost))
        };
        for (path, passes) in [
            (None, true),
            (Some("no list".into()), true),
            (Some(vec![at("a", "/v")].into()), true),
            (Some(vec![at("b", "/")].into()), true),
            (Some(vec![at("b/", "v")].into()), true),
            (Some(vec![AmqpValue::I32(7)].into()), true),
            (Some(vec![at("b", "/v")].into()), false),
            (Some(vec![at("a", "/"), at("c", "/")].into()), false),
        ] {
            let path: Option<AmqpValue> = path;
            let headers = path.clone().map(|it| Table::new().with(RECEIVED_FROM, it));
            let headers = headers.unwrap_or_default().to_bytes();
            let properties = BasicProperties {
                headers: TableRef::parse(&headers).ok(),
                ..BasicProperties::default()
            };
            let bytes = properties.to_bytes().unwrap();
            let envelope = Envelope::new(StoredLanguage::Amqp.id(), "x", "k", Millis(0));
            let view = AmqpView::new(PropertiesRef::trusted(&bytes), &envelope);
            assert_eq!(filter.try_matches(&view).ok(), Some(passes), "{path:?}");
        }
    }
}
