//! The filters of a source: where a stream begins, its filter values, selectors and filter expressions. A message
//! must match all of them.
//!
//! The attach that answers has only the filters in effect. As in RabbitMQ, an invalid expression on a stream is left
//! out. On another queue it refuses the link, which would remove the messages of other consumers.

use amqp::Table;
use amqp10::{Filter, Map, STREAM_FILTER, STREAM_MATCH_UNFILTERED, STREAM_OFFSET_SPEC, Value};
use broker::filter::{FilterLimits, Predicate};
use broker::limits_met::Limit;
use broker::properties::Value as PropertyValue;
use broker::topology::QueueType;
use broker::work::WorkAccount;
use formats::selector::{self, Unparsable};
use gateway::report::LinkFilterReport;

use super::arguments;
use crate::error::Amqp10Error;

/// What a link from a queue offers.
pub(crate) const CAPABILITIES: &[&str] = &["AMQP_FILTEX_PROP_V1_0", "AMQP_FILTEX_SQL_V1_0"];
/// The filters of one source.
const FILTERS_MAX: usize = 16;
const VALUES: &str = "x-stream-filter";
const MATCH_UNFILTERED: &str = "x-stream-match-unfiltered";

#[derive(Default)]
pub(crate) struct FiltersInEffect<'a> {
    /// For the attach that answers. Clients compare it with what they have asked for.
    pub echoed: Vec<(Value<'a>, Value<'a>)>,
    pub reports: Vec<LinkFilterReport>,
    pub selector: Option<Box<str>>,
    /// The filters for streams, as the arguments of a consumer of AMQP 0-9-1.
    pub arguments: Table,
    /// A filter of a stream is not in effect because of it.
    pub met_limit: Option<Limit>,
    predicates: Vec<Predicate>,
}

impl<'a> FiltersInEffect<'a> {
    pub fn read(
        filters: Map<'a>,
        queue_type: QueueType,
        work: &WorkAccount,
    ) -> Result<FiltersInEffect<'a>, Amqp10Error> {
        if filters.len() > FILTERS_MAX {
            return Err(Amqp10Error::limit(
                Limit::fixed("filters of a link"),
                format!("a source must not have more than {FILTERS_MAX} filters"),
            ));
        }
        let mut in_effect = FiltersInEffect::default();
        for (key, value) in filters {
            let name = key.as_str().unwrap_or_default();
            let filter = match value {
                Value::Described(_) => Filter::from_value(value)?,
                plain => named_by_key(name, plain),
            };
            if let Some((descriptor, shown)) = in_effect.add(filter, queue_type, work)? {
                in_effect.echoed.push((key, value));
                let name = format!("{name:.255}").into();
                in_effect.reports.push(LinkFilterReport {
                    name,
                    descriptor: descriptor.into(),
                    value: text_of(shown).into(),
                });
            }
        }
        Ok(in_effect)
    }

    /// The selectors and expressions, together with `other`.
    pub fn take_predicate(
        &mut self,
        other: Option<Predicate>,
    ) -> Result<Option<Predicate>, Amqp10Error> {
        let all = other
            .into_iter()
            .chain(self.predicates.drain(..))
            .reduce(Predicate::and);
        if let Some(all) = &all {
            let checked = all.check(FilterLimits::STORED);
            checked.map_err(|refusal| Amqp10Error::from(refusal).at(Limit::SELECTOR))?;
        }
        Ok(all)
    }

    /// Returns its descriptor and its value if the filter is in effect.
    fn add(
        &mut self,
        filter: Filter<'a>,
        queue_type: QueueType,
        work: &WorkAccount,
    ) -> Result<Option<(&'static str, Value<'a>)>, Amqp10Error> {
        let (descriptor, value, parsed) = match filter {
            Filter::StreamOffset(value) => {
                return self.add_argument("x-stream-offset", STREAM_OFFSET_SPEC, value);
            }
            Filter::StreamValues(value) if is_texts(value) => {
                return self.add_argument(VALUES, STREAM_FILTER, value);
            }
            Filter::StreamMatchUnfiltered(matches) => {
                return self.add_argument(
                    MATCH_UNFILTERED,
                    STREAM_MATCH_UNFILTERED,
                    Value::Bool(matches),
                );
            }
            Filter::Selector(text) => {
                self.predicates.extend(
                    selector::parse(text, work).map_err(|error| invalid("selector", &error))?,
                );
                self.selector = Some(text.into());
                return Ok(Some((
                    "apache.org:selector-filter:string",
                    Value::String(text),
                )));
            }
            Filter::Sql(text) => (
                "amqp:sql-filter",
                Value::String(text),
                selector::parse_amqp_sql(text, work),
            ),
            Filter::Properties(map) => (
                "amqp:properties-filter",
                Value::Map(map),
                parse_map(map, selector::properties_filter),
            ),
            Filter::ApplicationProperties(map) => {
                let parsed = parse_map(map, selector::application_properties_filter);
                (
                    "amqp:application-properties-filter",
                    Value::Map(map),
                    parsed,
                )
            }
            Filter::StreamValues(_)
            | Filter::NoLocal
            | Filter::DirectBinding(_)
            | Filter::TopicBinding(_)
            | Filter::HeadersBinding(_)
            | Filter::Unknown => return Ok(None),
        };
        match parsed {
            Ok(predicate) => self.predicates.push(predicate),
            Err(error) if queue_type == QueueType::Stream => {
                self.met_limit = self.met_limit.or(error.limit());
                return Ok(None);
            }
            Err(error) => return Err(invalid(descriptor, &error)),
        }
        Ok(Some((descriptor, value)))
    }

    /// Only the first filter of each kind is in effect.
    fn add_argument(
        &mut self,
        argument: &'static str,
        descriptor: &'static str,
        value: Value<'a>,
    ) -> Result<Option<(&'static str, Value<'a>)>, Amqp10Error> {
        if self.arguments.find(argument).is_some() {
            return Ok(None);
        }
        let field = arguments::field(value)
            .ok_or_else(|| Amqp10Error::invalid_field(format!("invalid {descriptor}")))?;
        self.arguments = std::mem::take(&mut self.arguments).with(argument, field);
        Ok(Some((descriptor, value)))
    }
}

/// Whether the filters of a source say where to begin in a stream.
pub(crate) fn has_stream_offset(filters: Map<'_>) -> bool {
    filters.iter().take(FILTERS_MAX).any(|(key, value)| {
        let filter = match value {
            Value::Described(_) => Filter::from_value(value).ok(),
            plain => Some(named_by_key(key.as_str().unwrap_or_default(), plain)),
        };
        matches!(filter, Some(Filter::StreamOffset(_)))
    })
}

/// RabbitMQ 3 took a filter for streams by its key, without a descriptor.
fn named_by_key<'a>(key: &str, value: Value<'a>) -> Filter<'a> {
    match (key, value) {
        (_, Value::Null) => Filter::Unknown,
        (STREAM_OFFSET_SPEC, _) => Filter::StreamOffset(value),
        (STREAM_FILTER, _) => Filter::StreamValues(value),
        (STREAM_MATCH_UNFILTERED, Value::Bool(matches)) => Filter::StreamMatchUnfiltered(matches),
        _ => Filter::Unknown,
    }
}

fn is_texts(value: Value<'_>) -> bool {
    match value {
        Value::List(list) => list.iter().all(|item| item.as_str().is_some()),
        Value::Array(array) => array.iter().all(|item| item.as_str().is_some()),
        other => other.as_str().is_some(),
    }
}

fn invalid(what: &str, error: &Unparsable) -> Amqp10Error {
    let refusal = Amqp10Error::invalid_field(format!("invalid {what}: {error}"));
    error.explain(refusal, Amqp10Error::at)
}

type MapFilterParser = fn(&[(&str, PropertyValue<'_>)]) -> Result<Predicate, Unparsable>;

fn parse_map(map: Map<'_>, parse: MapFilterParser) -> Result<Predicate, Unparsable> {
    let pairs = Vec::from_iter(map);
    let entries = pairs
        .iter()
        .map(|(key, value)| Some((key.as_str()?, compared_value(value))));
    let entries: Option<Vec<_>> = entries.collect();
    parse(&entries.ok_or(Unparsable {
        at: 0,
        reason: "a key is no string or symbol",
    })?)
}

/// Only a string can have a modifier such as `&p:`, so a symbol is bytes.
fn compared_value<'v>(value: &'v Value<'_>) -> PropertyValue<'v> {
    match value {
        Value::Null => PropertyValue::Null,
        Value::Bool(truth) => PropertyValue::Bool(*truth),
        Value::String(text) => PropertyValue::Text(text),
        Value::Symbol(text) => PropertyValue::Bytes(text.as_bytes()),
        Value::Binary(bytes) => PropertyValue::Bytes(bytes),
        Value::Uuid(bytes) => PropertyValue::Bytes(bytes),
        Value::Float(number) => PropertyValue::Float((*number).into()),
        Value::Double(number) => PropertyValue::Double(*number),
        Value::Char(letter) => PropertyValue::Int(u32::from(*letter).into()),
        Value::Timestamp(ms) => PropertyValue::Long(*ms),
        Value::Ulong(number) => i64::try_from(*number)
            .map_or(PropertyValue::Double(*number as f64), PropertyValue::Long),
        other => other
            .as_integer()
            .map_or(PropertyValue::Other, PropertyValue::Long),
    }
}

/// For operators.
fn text_of(value: Value<'_>) -> String {
    let joined = |parts: Vec<String>| parts.join(", ");
    match value {
        Value::String(text) | Value::Symbol(text) => text.to_owned(),
        Value::Bool(truth) => truth.to_string(),
        Value::List(list) => joined(list.iter().map(text_of).collect()),
        Value::Array(array) => joined(array.iter().map(text_of).collect()),
        Value::Map(map) => joined(
            map.iter()
                .map(|(key, value)| format!("{} = {}", text_of(key), text_of(value)))
                .collect(),
        ),
        other => other
            .as_integer::<i128>()
            .map_or_else(|| format!("{other:?}"), |number| number.to_string()),
    }
}
