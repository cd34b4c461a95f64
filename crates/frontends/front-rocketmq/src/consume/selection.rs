//! The message filter of a subscription: all messages, some tags, or a SQL92 expression.
//!
//! Clients filter by tag again themselves, but do not evaluate SQL92: the application gets
//! everything that a pull returns.

use std::sync::Arc;

use broker::filter::Predicate;
use broker::work::{WorkAccount, cost};
use declarations::rocketmq::error::RocketmqError;
use formats::selector;
use remoting::ResponseCode;
use remoting::body::SubscriptionData;
use remoting::java::subscribed_tags;

#[derive(Clone, Debug)]
pub enum Selection {
    All,
    /// Messages with one of these tag hashes, which are sorted.
    Tags(Arc<[u32]>),
    Filter(Arc<Predicate>),
}

/// Whether an expression is a tag expression, which is the default.
pub fn is_of_tags(expression_type: Option<&str>) -> bool {
    matches!(expression_type, None | Some("" | "TAG"))
}

impl Selection {
    /// Parses an expression of the given type.
    pub fn parse(
        expression_type: Option<&str>,
        text: &str,
        work: &WorkAccount,
    ) -> Result<Selection, RocketmqError> {
        match expression_type {
            tags if is_of_tags(tags) => Selection::of_tags(text, work),
            Some("SQL92") => match selector::parse_sql92(text, work) {
                Ok(filter) => Ok(Selection::Filter(Arc::new(filter))),
                Err(why) => Err(why.explain(unparsable(&format!(": {why}")), RocketmqError::at)),
            },
            other => Err(RocketmqError::no_filter(other.unwrap_or_default())),
        }
    }

    /// The filter in a heartbeat, which contains the hashes of its tags.
    pub fn from_heartbeat(
        data: &SubscriptionData,
        work: &WorkAccount,
    ) -> Result<Selection, RocketmqError> {
        if !is_of_tags(data.expression_type.as_deref()) {
            return Selection::parse(data.expression_type.as_deref(), &data.sub_string, work);
        }
        if data.sub_string == "*" || data.code_set.is_empty() {
            return Ok(Selection::All);
        }
        let codes = data.code_set.iter().map(|code| *code as u32);
        Ok(Selection::Tags(sorted(codes)))
    }

    fn of_tags(text: &str, work: &WorkAccount) -> Result<Selection, RocketmqError> {
        if text.is_empty() || text == "*" {
            return Ok(Selection::All);
        }
        work.charge(text.len() as u64 * cost::TEXT_BYTE);
        let hashes = sorted(subscribed_tags(text).map(formats::partition::tag_hash));
        if hashes.is_empty() {
            return Err(unparsable(""));
        }
        Ok(Selection::Tags(hashes))
    }
}

fn sorted(hashes: impl Iterator<Item = u32>) -> Arc<[u32]> {
    let mut hashes: Vec<u32> = hashes.collect();
    hashes.sort_unstable();
    hashes.dedup();
    hashes.into()
}

fn unparsable(reason: &str) -> RocketmqError {
    let remark = format!("parse the consumer's subscription failed{reason}");
    RocketmqError::new(ResponseCode::SubscriptionParseFailed, remark)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expressions_are_read_by_their_type() {
        let work = &WorkAccount::default();
        let tags = |text| match Selection::parse(Some("TAG"), text, work) {
            Ok(Selection::Tags(tags)) => tags.to_vec(),
            other => panic!("{text}: {other:?}"),
        };
        assert_eq!(tags("TagA || TagB"), [2_598_919, 2_598_920]);
        assert_eq!(tags("TagB || TagA || TagB"), [2_598_919, 2_598_920]);
        assert_eq!(tags("\tA\u{3000} || \u{2028}"), [0x2028, 65 * 31 + 0x3000]);
        for all in ["*", ""] {
            assert!(matches!(
                Selection::parse(None, all, work),
                Ok(Selection::All)
            ));
        }
        let filter = Selection::parse(Some("SQL92"), "a > 1", work);
        assert!(matches!(filter, Ok(Selection::Filter(_))));
        for (expression_type, text, code) in [
            ("TAG", "||", ResponseCode::SubscriptionParseFailed),
            ("SQL92", "a >", ResponseCode::SubscriptionParseFailed),
            ("SQL92", "", ResponseCode::SubscriptionParseFailed),
            ("XPATH", "a", ResponseCode::SystemError),
        ] {
            let refused = Selection::parse(Some(expression_type), text, work).unwrap_err();
            assert_eq!(refused.code, code, "{expression_type} {text}");
        }
    }
}
