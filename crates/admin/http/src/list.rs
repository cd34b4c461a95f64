//! Lists with RabbitMQ's parameters: `sort`, `sort_reverse`, `columns`, and with `page` also
//! `page_size`, `name` and `use_regex`.
//!
//! The rows of many objects are expensive, so only those of the page are made, unless the list is
//! sorted by a field that only rows have. Then the other rows are reduced to their sort keys.

use std::cmp::Ordering;

use api::json::to_json;
use api::rabbitmq::{RabbitPage, RabbitQueue};
use api::schema::RowList;
use api::{field, fields};
use broker::limits_met::Limit;
use broker::topology::{ListMatcher, NamePattern};
use control::mqtt::PageOfMqtt;
use control::queries::SLICE_MAX;
use serde::Serialize;
use serde_json::{Value, json};

use super::columns::Columns;
use super::reply::{ApiError, ApiReply, ApiResult, encode};
use super::request::ApiRequest;

const PAGE_SIZE: usize = 100;
const PAGE_SIZE_MAX: usize = 500;
/// Longer expressions are refused.
const PATTERN_BYTES_MAX: usize = 1024;

/// The fields by which all lists are sorted after the requested one.
const NAMES: [&str; 2] = fields!(RabbitQueue: vhost, name);
/// The field by which all lists are filtered.
const NAME: &str = field!(RabbitQueue, name);

/// Objects of which the rows are not made yet.
pub(super) struct Listed<'a, T, Row> {
    pub objects: Vec<T>,
    /// The virtual host and the name of an object.
    pub names: fn(&T) -> [&str; 2],
    /// Makes the rows of at most [`SLICE_MAX`] objects; `None` for one that no longer exists.
    pub rows: MakeRows<'a, T, Option<Row>>,
    /// Makes smaller rows that have at least the field by which the list is sorted.
    pub sort_rows: Option<MakeRows<'a, T, Value>>,
}

pub(super) type MakeRows<'a, T, Row> = &'a dyn Fn(&[&T]) -> Result<Vec<Row>, ApiError>;

/// Makes the rows of the objects with these indexes; `Null` for one that no longer exists.
type RowsAt<'a> = &'a dyn Fn(&[usize]) -> Result<Vec<Value>, ApiError>;

/// Answers with a list of rows that exist already.
pub(super) fn reply_rows<Row: Serialize>(
    request: &ApiRequest,
    rows: Vec<Row>,
) -> ApiResult<RowList<Row>> {
    reply_rows_by(request, rows, &NAMES)
}

/// The same with another default order.
pub(super) fn reply_rows_by<Row: Serialize>(
    request: &ApiRequest,
    rows: Vec<Row>,
    default_order: &[&str],
) -> ApiResult<RowList<Row>> {
    let rows = rows.into_iter().map(|row| to_json(&row)).collect();
    Ok(ApiReply::rows(encode_rows(request, rows, default_order)?))
}

/// Answers with one object.
pub(super) fn reply_one<Row: Serialize>(request: &ApiRequest, row: Row) -> ApiResult<Row> {
    Ok(ApiReply::selected(&row, &Columns::of(request)))
}

/// Answers with a list whose rows are made as they are needed.
pub(super) fn reply<T, Row: Serialize>(
    request: &ApiRequest,
    listed: Listed<'_, T, Row>,
) -> ApiResult<RowList<Row>> {
    let objects = &listed.objects;
    let at = |indexes: &[usize]| -> Vec<&T> { indexes.iter().map(|at| &objects[*at]).collect() };
    let names: Vec<_> = objects.iter().map(listed.names).collect();
    let rows = |indexes: &[usize]| Ok((listed.rows)(&at(indexes))?.iter().map(to_json).collect());
    let sort_rows = |indexes: &[usize]| match listed.sort_rows {
        Some(sort_rows) => sort_rows(&at(indexes)),
        None => rows(indexes),
    };
    let text = encode_listed(request, &names, &rows, &sort_rows)?;
    Ok(ApiReply::rows(text))
}

/// Answers with a page of a list that is in the order of virtual hosts and names already. `rows` returns the rows with
/// these indexes in one virtual host, and the number of all there. `None` if the request needs all rows.
pub(super) fn reply_plain_page<Row: Serialize>(
    request: &ApiRequest,
    rows: PageOfMqtt<Row>,
) -> Result<Option<ApiReply<RowList<Row>>>, ApiError> {
    let order = ListOrder::of(request);
    let is_plain = !order.is_reversed && order.field.is_none_or(|it| NAMES.contains(&it));
    let Some(page) = PageRequest::of(request)?.filter(|it| is_plain && it.name.is_none()) else {
        return Ok(None);
    };
    let (as_user, mut text, mut total) = (request.control().handle, RowWriter::new(request), 0);
    let (first, end) = (page.first(), page.first().saturating_add(page.size));
    for scope in request.scopes()? {
        let wanted = first.saturating_sub(total)..end.saturating_sub(total);
        let (found, count) = rows(&as_user, scope, wanted)?;
        found.iter().for_each(|row| text.add(to_json(row)));
        total += count;
    }
    let fields = page.fields(total, total)?;
    Ok(Some(ApiReply::rows(text.finish(Some(fields)))))
}

// The rest knows no type of rows, so that all lists share its code.

fn encode_rows(
    request: &ApiRequest,
    mut rows: Vec<Value>,
    default_order: &[&str],
) -> Result<Vec<u8>, ApiError> {
    let order = ListOrder::of(request);
    let mut fields: Vec<&str> = order.field.into_iter().collect();
    fields.extend(default_order);
    rows.sort_by_cached_key(|row| SortKeys::of(row, &fields));
    if order.is_reversed {
        rows.reverse();
    }
    let name = |row: &Value| row[NAME].as_str().unwrap_or_default().to_owned();
    let page = PageRequest::of(request)?;
    let is_filtered = page.as_ref().is_some_and(|page| page.name.is_some());
    if is_filtered && rows.first().is_some_and(|row| row.get(NAME).is_none()) {
        let warning = "parameter \"name\" finds nothing: the objects of this list have no name";
        request.warnings.add(warning.to_owned());
    }
    let page = page.map(|page| page.select(&mut rows, name)).transpose()?;
    let mut text = RowWriter::new(request);
    rows.into_iter().for_each(|row| text.add(row));
    Ok(text.finish(page))
}

/// `names` has the virtual host and the name of each object.
fn encode_listed(
    request: &ApiRequest,
    names: &[[&str; 2]],
    rows: RowsAt<'_>,
    sort_rows: RowsAt<'_>,
) -> Result<Vec<u8>, ApiError> {
    let order = ListOrder::of(request);
    let mut indexes: Vec<usize> = (0..names.len()).collect();
    match order.field.filter(|field| !NAMES.contains(field)) {
        None => indexes.sort_by_key(|at| {
            let [vhost, name] = names[*at];
            match order.field {
                Some(NAME) => (name, vhost),
                _ => (vhost, name),
            }
        }),
        Some(field) => {
            let fields = [field, NAMES[0], NAMES[1]];
            let mut keys = Vec::with_capacity(names.len());
            for slice in indexes.chunks(SLICE_MAX) {
                let rows = sort_rows(slice)?;
                keys.extend(rows.iter().map(|row| SortKeys::of(row, &fields)));
            }
            indexes.sort_by_key(|at| &keys[*at]);
        }
    }
    if order.is_reversed {
        indexes.reverse();
    }
    let page = PageRequest::of(request)?;
    let name = |at: &usize| names[*at][1].to_owned();
    let page = page.map(|page| page.select(&mut indexes, name));
    let page = page.transpose()?;
    let mut text = RowWriter::new(request);
    for slice in indexes.chunks(SLICE_MAX) {
        let rows = rows(slice)?.into_iter();
        rows.filter(|row| !row.is_null())
            .for_each(|row| text.add(row));
    }
    Ok(text.finish(page))
}

struct ListOrder<'a> {
    /// Dotted.
    field: Option<&'a str>,
    is_reversed: bool,
}

impl ListOrder<'_> {
    fn of(request: &ApiRequest) -> ListOrder<'_> {
        ListOrder {
            field: request.query("sort").filter(|field| !field.is_empty()),
            is_reversed: request.is_set("sort_reverse"),
        }
    }
}

/// The values by which a row is sorted. A missing one is 0.
struct SortKeys(Vec<Value>);

impl SortKeys {
    fn of(row: &Value, fields: &[&str]) -> SortKeys {
        let value = |field: &&str| {
            let mut parts = field.split('.');
            let found = parts.try_fold(row, |value, part| value.get(part));
            found.cloned().unwrap_or(json!(0))
        };
        SortKeys(fields.iter().map(value).collect())
    }
}

impl Ord for SortKeys {
    fn cmp(&self, other: &SortKeys) -> Ordering {
        let pairs = self.0.iter().zip(&other.0);
        let mut orders = pairs.map(|(one, other)| compare(one, other));
        orders
            .find(|order| order.is_ne())
            .unwrap_or(Ordering::Equal)
    }
}

impl PartialOrd for SortKeys {
    fn partial_cmp(&self, other: &SortKeys) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for SortKeys {
    fn eq(&self, other: &SortKeys) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for SortKeys {}

/// The order of Erlang's terms: numbers, atoms, maps, lists, texts.
fn compare(one: &Value, other: &Value) -> Ordering {
    let rank = |value: &Value| match value {
        Value::Number(_) => 0,
        Value::Bool(false) => 1,
        Value::Null => 2,
        Value::Bool(true) => 3,
        Value::Object(_) => 4,
        Value::Array(_) => 5,
        Value::String(_) => 6,
    };
    match (one, other) {
        (Value::Number(one), Value::Number(other)) => {
            let number = |value: &serde_json::Number| value.as_f64().unwrap_or(0.0);
            number(one).total_cmp(&number(other))
        }
        (Value::String(one), Value::String(other)) => one.cmp(other),
        (one, other) => rank(one).cmp(&rank(other)),
    }
}

struct PageRequest {
    number: usize,
    size: usize,
    name: Option<NameFilter>,
}

/// Ignores case.
enum NameFilter {
    /// In lower case.
    Part(String),
    Pattern(ListMatcher),
}

/// The fields of a page besides its items.
struct PageFields {
    total: usize,
    filtered: usize,
    number: usize,
    size: usize,
}

impl PageRequest {
    /// `None`: the whole list is wanted.
    fn of(request: &ApiRequest) -> Result<Option<PageRequest>, ApiError> {
        let number = |name| match request.query(name).map(str::parse::<i64>) {
            None => Ok(None),
            Some(Ok(number)) => Ok(Some(number)),
            Some(Err(_)) => Err(ApiError::bad_request("Pagination parameters are invalid")),
        };
        let (page, size) = (number("page")?, number("page_size")?);
        let Some(page) = page else {
            return Ok(None);
        };
        let positive = |number: i64| usize::try_from(number).ok().filter(|number| *number > 0);
        let used_size = size.map_or(Some(PAGE_SIZE), positive);
        let used_size = used_size.filter(|size| *size <= PAGE_SIZE_MAX);
        let (Some(number), Some(used_size)) = (positive(page), used_size) else {
            let is_large = size.is_some_and(|it| it > PAGE_SIZE_MAX as i64);
            let size = size.map_or("undefined".to_owned(), |size| size.to_string());
            let text =
                format!("Invalid pagination parameters: page number {page}, page size {size}");
            return Err(invalid(text).at_if(is_large, Limit::fixed("page_size of an HTTP list")));
        };
        Ok(Some(PageRequest {
            number,
            size: used_size,
            name: NameFilter::of(request)?,
        }))
    }

    /// Keeps only the objects of the page.
    fn select<T>(
        mut self,
        objects: &mut Vec<T>,
        name: impl Fn(&T) -> String,
    ) -> Result<PageFields, ApiError> {
        let total = objects.len();
        if let Some(filter) = &mut self.name {
            let verdicts = objects.iter().map(|object| filter.matches(&name(object)));
            let mut verdicts = verdicts.collect::<Result<Vec<bool>, _>>()?.into_iter();
            objects.retain(|_| verdicts.next() == Some(true));
        }
        let fields = self.fields(total, objects.len())?;
        objects.drain(..self.first());
        objects.truncate(self.size);
        Ok(fields)
    }

    fn first(&self) -> usize {
        (self.number - 1).saturating_mul(self.size)
    }

    fn fields(&self, total: usize, filtered: usize) -> Result<PageFields, ApiError> {
        let PageRequest { number, size, .. } = *self;
        if self.first() > filtered {
            let text =
                format!("Page out of range, page: {number} page size: {size}, len: {filtered}");
            return Err(ApiError::invalid("page_out_of_range", text));
        }
        Ok(PageFields {
            total,
            filtered,
            number,
            size,
        })
    }
}

fn invalid(text: String) -> ApiError {
    ApiError::invalid("invalid_pagination_parameters", text)
}

impl NameFilter {
    fn of(request: &ApiRequest) -> Result<Option<NameFilter>, ApiError> {
        let Some(name) = request.query("name").filter(|name| !name.is_empty()) else {
            return Ok(None);
        };
        if !request.is_set("use_regex") {
            return Ok(Some(NameFilter::Part(name.to_lowercase())));
        }
        if name.len() > PATTERN_BYTES_MAX {
            return Err(invalid("name filter regex is too long".to_owned()).at(Limit::PATTERN));
        }
        let pattern = NamePattern::ignoring_case(name);
        let pattern = pattern.map_err(|error| {
            invalid(format!("name filter regex is invalid: {error}"))
                .at_if(error.is_too_large(), Limit::PATTERN)
        })?;
        Ok(Some(NameFilter::Pattern(ListMatcher::new(pattern))))
    }

    fn matches(&mut self, name: &str) -> Result<bool, ApiError> {
        match self {
            NameFilter::Part(part) => Ok(name.to_lowercase().contains(&**part)),
            NameFilter::Pattern(pattern) => pattern.matches(name).map_err(|error| {
                invalid(format!("name filter regex: {error}"))
                    .at(Limit::fixed("steps of a list filter"))
            }),
        }
    }
}

/// Encodes rows at once, because they need much less memory as text.
struct RowWriter {
    columns: Columns,
    text: Vec<u8>,
    count: usize,
}

impl RowWriter {
    fn new(request: &ApiRequest) -> RowWriter {
        RowWriter {
            columns: Columns::of(request),
            text: vec![b'['],
            count: 0,
        }
    }

    fn add(&mut self, row: Value) {
        if self.count > 0 {
            self.text.push(b',');
        }
        self.count += 1;
        let row = self.columns.select(row);
        serde_json::to_writer(&mut self.text, &row).expect("a buffer accepts everything");
    }

    fn finish(mut self, page: Option<PageFields>) -> Vec<u8> {
        self.text.push(b']');
        let Some(PageFields {
            total,
            filtered,
            number,
            size,
        }) = page
        else {
            return self.text;
        };
        let head = RabbitPage {
            total_count: total,
            item_count: self.count,
            filtered_count: filtered,
            page: number,
            page_size: size,
            page_count: filtered.div_ceil(size),
        };
        let mut text = encode(&to_json(&head));
        text.pop();
        text.extend_from_slice(b",\"items\":");
        text.append(&mut self.text);
        text.push(b'}');
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_sorted_like_terms() {
        let mut rows = [
            json!({"a": {"b": "x"}}),
            json!({"a": {"b": 2.5}}),
            json!({"a": 1}),
            json!({"a": {"b": true}}),
            json!({"a": {"b": null}}),
            json!({"a": {"b": -1}}),
        ];
        rows.sort_by_cached_key(|row| SortKeys::of(row, &["a.b"]));
        let sorted: Vec<_> = rows.iter().map(|row| row["a"]["b"].clone()).collect();
        let expected = [
            json!(-1),
            json!(null),
            json!(2.5),
            json!(null),
            json!(true),
            json!("x"),
        ];
        assert_eq!(sorted, expected, "a missing field is 0, and null an atom");
    }
}
