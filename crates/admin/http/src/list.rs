//! Lists with RabbitMQ's parameters: `sort`, `sort_reverse`, `columns`, and with `page` also
//! `page_size`, `name` and `use_regex`.
//!
//! The rows of many objects are expensive, so only those of the page are made, unless the list is
//! sorted by a field that only rows have. Then the other rows are reduced to their sort keys.
//! Rows are made a few at a time, and go to an [`AnswerWriter`]. A row becomes a [`Value`] only if the request sorts,
//! filters or selects by its fields.

mod sort_keys;

use std::borrow::Borrow;

use api::json::to_json;
use api::rabbitmq::{RabbitPage, RabbitQueue};
use api::schema::RowList;
use api::{field, fields};
use broker::limits_met::Limit;
use broker::topology::{ListMatcher, NamePattern};
use control::mqtt::PageOfMqtt;
use control::page::slices;
use serde::Serialize;
use serde_json::Value;

use super::answer_writer::AnswerWriter;
use super::columns::Columns;
use super::reply::{ApiError, ApiReply, ApiResult, EncodedRows, encode};
use super::request::ApiRequest;
use sort_keys::ChargedKeys;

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
    /// Makes the rows of one of the [`slices`]; `None` for one that no longer exists.
    pub rows: MakeRows<'a, T, Option<Row>>,
    /// Makes smaller rows that have at least the field by which the list is sorted, or only the number in that field.
    pub sort_rows: Option<MakeRows<'a, T, Value>>,
}

pub(super) type MakeRows<'a, T, Row> = &'a dyn Fn(&[&T]) -> Result<Vec<Row>, ApiError>;

/// A row of any type.
trait AnyRow {
    fn to_value(&self) -> Value;
    fn write(&self, text: &mut AnswerWriter<'_, EncodedRows>) -> Result<(), ApiError>;
}

impl<Row: Serialize> AnyRow for Row {
    fn to_value(&self) -> Value {
        to_json(self)
    }

    fn write(&self, text: &mut AnswerWriter<'_, EncodedRows>) -> Result<(), ApiError> {
        text.put_json(self)
    }
}

/// Makes the row of the object with this index.
type RowAt<'a, 't> = &'a dyn Fn(usize) -> Box<dyn AnyRow + 't>;
/// Writes the rows of the objects with these indexes, if they still exist.
type WriteRows<'a> = &'a dyn Fn(&[usize], &mut RowWriter<'_>) -> Result<(), ApiError>;
/// Makes the [rows to sort by](Listed::sort_rows); `Null` for an object that no longer exists.
type SortRowsAt<'a> = &'a dyn Fn(&[usize]) -> Result<Vec<Value>, ApiError>;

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
    reply_each(request, &rows, |row| row, default_order)
}

/// Answers with a list whose rows need no query. Only one of them exists at a time. Without a `default_order`, the
/// objects keep theirs.
pub(super) fn reply_each<'t, T, Made: Serialize + Borrow<Row> + 't, Row>(
    request: &ApiRequest,
    objects: &'t [T],
    row: impl Fn(&'t T) -> Made,
    default_order: &[&str],
) -> ApiResult<RowList<Row>> {
    let row = |at: usize| -> Box<dyn AnyRow + 't> { Box::new(row(&objects[at])) };
    encode_rows(request, objects.len(), &row, default_order).map(ApiReply::into_rows)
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
    reply_weighed(request, listed, |_| 0)
}

/// Like [`reply`], for objects with arguments. `bytes` has their size.
pub(super) fn reply_weighed<T, Row: Serialize>(
    request: &ApiRequest,
    listed: Listed<'_, T, Row>,
    bytes: fn(&T) -> usize,
) -> ApiResult<RowList<Row>> {
    let objects = &listed.objects;
    let at = |indexes: &[usize]| -> Vec<&T> { indexes.iter().map(|at| &objects[*at]).collect() };
    let names: Vec<_> = objects.iter().map(listed.names).collect();
    let rows = |indexes: &[usize], text: &mut RowWriter<'_>| -> Result<(), ApiError> {
        let rows = (listed.rows)(&at(indexes))?;
        rows.iter().flatten().try_for_each(|row| text.add(row))
    };
    let sort_rows = |indexes: &[usize]| match listed.sort_rows {
        Some(sort_rows) => sort_rows(&at(indexes)),
        None => Ok((listed.rows)(&at(indexes))?.iter().map(to_json).collect()),
    };
    let bytes = |at: usize| bytes(&objects[at]);
    encode_listed(request, &names, &bytes, &rows, &sort_rows).map(ApiReply::into_rows)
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
    let (as_user, mut all, mut total) = (request.control().handle, Vec::new(), 0);
    let (first, end) = (page.first(), page.first().saturating_add(page.size));
    for scope in request.scopes()? {
        let wanted = first.saturating_sub(total)..end.saturating_sub(total);
        let (found, count) = rows(&as_user, scope, wanted)?;
        all.extend(found);
        total += count;
    }
    let mut text = RowWriter::new(request, Some(page.fields(total, total)?))?;
    all.iter().try_for_each(|row| text.add(row))?;
    Ok(Some(text.finish()?.into_rows()))
}

// The rest knows no type of rows, so that all lists share its code.

fn encode_rows(
    request: &ApiRequest,
    count: usize,
    row: RowAt<'_, '_>,
    default_order: &[&str],
) -> ApiResult<EncodedRows> {
    let order = ListOrder::of(request);
    let mut fields: Vec<&str> = order.field.into_iter().collect();
    fields.extend(default_order);
    let mut indexes: Vec<usize> = (0..count).collect();
    if !fields.is_empty() {
        let mut keys = ChargedKeys::new(&request.memory, &fields);
        (0..count).try_for_each(|at| keys.add(&row(at).to_value()))?;
        keys.sort(&mut indexes);
    }
    if order.is_reversed {
        indexes.reverse();
    }
    let name = |at: &usize| {
        row(*at).to_value()[NAME]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    };
    let page = PageRequest::of(request)?;
    let is_filtered = page.as_ref().is_some_and(|page| page.name.is_some());
    if is_filtered && count > 0 && row(0).to_value().get(NAME).is_none() {
        let warning = "parameter \"name\" finds nothing: the objects of this list have no name";
        request.warnings.add(warning.to_owned());
    }
    let page = page
        .map(|page| page.select(&mut indexes, name))
        .transpose()?;
    let mut text = RowWriter::new(request, page)?;
    indexes.into_iter().try_for_each(|at| text.add(&*row(at)))?;
    text.finish()
}

/// `names` has the virtual host and the name of each object, and `bytes` the size of its arguments.
fn encode_listed(
    request: &ApiRequest,
    names: &[[&str; 2]],
    bytes: &dyn Fn(usize) -> usize,
    rows: WriteRows<'_>,
    sort_rows: SortRowsAt<'_>,
) -> ApiResult<EncodedRows> {
    let order = ListOrder::of(request);
    let mut indexes: Vec<usize> = (0..names.len()).collect();
    let by_names = |one: &usize, other: &usize| match order.field {
        Some(NAME) => names[*one].iter().rev().cmp(names[*other].iter().rev()),
        _ => names[*one].cmp(&names[*other]),
    };
    let keys = match order.field.filter(|field| !NAMES.contains(field)) {
        None => None,
        Some(field) => {
            let mut keys = ChargedKeys::new(&request.memory, &[field]);
            for slice in slices(&indexes, bytes) {
                sort_rows(slice)?.iter().try_for_each(|row| keys.add(row))?;
            }
            Some(keys)
        }
    };
    indexes.sort_by(by_names);
    if let Some(keys) = keys {
        keys.sort(&mut indexes);
    }
    if order.is_reversed {
        indexes.reverse();
    }
    let page = PageRequest::of(request)?;
    let name = |at: &usize| names[*at][1].to_owned();
    let page = page.map(|page| page.select(&mut indexes, name));
    let page = page.transpose()?;
    let mut text = RowWriter::new(request, page)?;
    for slice in slices(&indexes, bytes) {
        rows(slice, &mut text)?;
    }
    text.finish()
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
struct RowWriter<'r> {
    columns: Columns,
    page: Option<PageFields>,
    text: AnswerWriter<'r, EncodedRows>,
    count: usize,
}

impl<'r> RowWriter<'r> {
    fn new(request: &'r ApiRequest, page: Option<PageFields>) -> Result<RowWriter<'r>, ApiError> {
        let mut text = AnswerWriter::new(request, ApiReply::json_head());
        if page.is_some() {
            text.put(b"{\"items\":")?;
        }
        text.put(b"[")?;
        Ok(RowWriter {
            columns: Columns::of(request),
            page,
            text,
            count: 0,
        })
    }

    fn add(&mut self, row: &dyn AnyRow) -> Result<(), ApiError> {
        if self.count > 0 {
            self.text.put(b",")?;
        }
        self.count += 1;
        if self.columns.has_all() {
            return row.write(&mut self.text);
        }
        self.text.put_json(&self.columns.select(row.to_value()))
    }

    fn finish(mut self) -> ApiResult<EncodedRows> {
        self.text.put(b"]")?;
        if let Some(page) = &self.page {
            let mut fields = encode(&to_json(&RabbitPage {
                total_count: page.total,
                item_count: self.count,
                filtered_count: page.filtered,
                page: page.number,
                page_size: page.size,
                page_count: page.filtered.div_ceil(page.size),
            }));
            // They continue the object that has the items.
            fields[0] = b',';
            self.text.put(&fields)?;
        }
        self.text.finish()
    }
}
