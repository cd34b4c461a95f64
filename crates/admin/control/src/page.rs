//! One page of a list, and its sort. Without a sort only the rows of the page are made; to sort, only
//! the keys of the other rows are kept.

use api::json::to_json;
use api::request::ListRequest;
use serde::Serialize;
use serde_json::Value;

use super::queries::SLICE_MAX;
use crate::error::ControlError;

/// The rows of one slice have about this many bytes of arguments. As JSON values, they need up to 100 times as much.
const SLICE_BYTES_MAX: usize = 32 << 10;
/// Only the beginning of a text is kept to sort by.
const SORTED_BYTES_MAX: usize = 255;

/// Divides indexes into the slices whose rows are made together. `bytes` has the size of an object's arguments.
pub fn slices<'a>(
    mut indexes: &'a [usize],
    bytes: &'a dyn Fn(usize) -> usize,
) -> impl Iterator<Item = &'a [usize]> {
    std::iter::from_fn(move || {
        let (mut count, mut sum) = (0, 0);
        while count < indexes.len().min(SLICE_MAX) && sum < SLICE_BYTES_MAX {
            sum += bytes(indexes[count]);
            count += 1;
        }
        let slice;
        (slice, indexes) = indexes.split_at(count);
        (count > 0).then_some(slice)
    })
}

/// The part of a text by which its row is sorted.
pub fn sorted_part(text: &str) -> String {
    let end = (SORTED_BYTES_MAX..text.len()).find(|at| text.is_char_boundary(*at));
    text[..end.unwrap_or(text.len())].to_owned()
}

/// Receives the rows.
pub(crate) type EmitRow<'a> = &'a mut dyn FnMut(Value);

/// The page that a request asks for, and the receiver of its rows. Emitting it returns the number of
/// rows on all pages.
pub(crate) struct Page<'a> {
    pub request: &'a ListRequest,
    pub emit: EmitRow<'a>,
}

impl Page<'_> {
    /// Whether an object with these names belongs to the list.
    pub fn matches(&self, names: &[&str]) -> bool {
        self.request.matches(names)
    }

    /// Emits the page of a list whose rows are all made already.
    pub fn emit_rows(self, rows: &[impl Serialize]) -> Result<usize, ControlError> {
        self.emit(rows, |row| row)
    }

    /// Emits the page of a list. `row` makes the row of an object.
    pub fn emit<'t, T, Row: Serialize>(
        self,
        objects: &'t [T],
        row: impl Fn(&'t T) -> Row,
    ) -> Result<usize, ControlError> {
        // No query is spared by making several rows together.
        self.emit_weighed(
            objects,
            |_| SLICE_BYTES_MAX,
            |slice| Ok(slice.iter().copied().map(&row).collect()),
        )
    }

    /// Emits the page of a list whose rows need a query. `rows` makes the rows of a slice, in order;
    /// `None` for an object that no longer exists.
    pub fn emit_slices<'t, T, Row: Serialize>(
        self,
        objects: &'t [T],
        rows: impl FnMut(&[&'t T]) -> Result<Vec<Row>, ControlError>,
    ) -> Result<usize, ControlError> {
        self.emit_weighed(objects, |_| 0, rows)
    }

    /// Like [`Page::emit_slices`], for objects with arguments. `bytes` has their size.
    pub fn emit_weighed<'t, T, Row: Serialize>(
        self,
        objects: &'t [T],
        bytes: fn(&T) -> usize,
        mut rows: impl FnMut(&[&'t T]) -> Result<Vec<Row>, ControlError>,
    ) -> Result<usize, ControlError> {
        emit_indexed(
            self,
            objects.len(),
            &|at| bytes(&objects[at]),
            &mut |indexes| {
                let slice: Vec<&T> = indexes.iter().map(|index| &objects[*index]).collect();
                Ok(rows(&slice)?.iter().map(to_json).collect())
            },
        )
    }
}

/// Makes the rows of the objects with these indexes.
type IndexedRows<'a> = &'a mut dyn FnMut(&[usize]) -> Result<Vec<Value>, ControlError>;

/// Not generic, so that all lists share its code.
fn emit_indexed(
    page: Page<'_>,
    total: usize,
    bytes: &dyn Fn(usize) -> usize,
    rows: IndexedRows<'_>,
) -> Result<usize, ControlError> {
    let Page { request, emit } = page;
    let mut order: Vec<usize> = (0..total).collect();
    if let Some(sort) = &request.sort {
        let (field, is_descending) = match sort.strip_prefix('-') {
            Some(field) => (field, true),
            None => (sort.as_str(), false),
        };
        let mut keys = Vec::with_capacity(total);
        for slice in slices(&order, bytes) {
            for row in rows(slice)? {
                keys.push(SortKey::of(&row, field)?);
            }
        }
        order = sorted_indexes(&keys, is_descending);
    }
    let from = request.offset.min(order.len());
    let limit = request.limit.unwrap_or(usize::MAX);
    let page = &order[from..order.len().min(from.saturating_add(limit))];
    for slice in slices(page, bytes) {
        let rows = rows(slice)?.into_iter();
        rows.filter(|row| !row.is_null()).for_each(&mut *emit);
    }
    Ok(total)
}

/// The indexes of the keys in their order; equal keys keep theirs.
fn sorted_indexes(keys: &[SortKey], is_descending: bool) -> Vec<usize> {
    let mut indexes: Vec<usize> = (0..keys.len()).collect();
    indexes.sort_by(|one, other| match is_descending {
        true => keys[*other].cmp(&keys[*one]),
        false => keys[*one].cmp(&keys[*other]),
    });
    indexes
}

/// Unknown values come first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
enum SortKey {
    Unknown,
    Number(u64),
    Text(String),
}

impl SortKey {
    fn of(row: &Value, field: &str) -> Result<SortKey, ControlError> {
        let Value::Object(fields) = row else {
            return Ok(SortKey::Unknown);
        };
        match fields.get(field) {
            Some(Value::Null) => Ok(SortKey::Unknown),
            Some(Value::Bool(is_set)) => Ok(SortKey::Number(u64::from(*is_set))),
            Some(Value::Number(number)) => Ok(SortKey::Number(number.as_u64().unwrap_or(0))),
            Some(Value::String(text)) => Ok(SortKey::Text(sorted_part(text))),
            Some(list @ (Value::Array(_) | Value::Object(_))) => {
                Ok(SortKey::Text(sorted_part(&list.to_string())))
            }
            None => {
                let known: Vec<&str> = fields.keys().map(String::as_str).collect();
                let known = known.join(", ");
                let text = format!("no field \"{field}\" to sort by; there are {known}");
                Err(ControlError::Invalid(text))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use api::request::ListedObjects;

    fn request(sort: Option<&str>, offset: usize, limit: Option<usize>) -> ListRequest {
        ListRequest {
            sort: sort.map(str::to_owned),
            offset,
            limit,
            ..ListRequest::all(ListedObjects::Queues)
        }
    }

    /// Lists the numbers from 0 to 1999, whose field `rest` is the number modulo 7. 13 is gone.
    /// Returns the page and the number of rows that were made.
    fn page(request: &ListRequest) -> (Result<usize, ControlError>, Vec<u64>, usize) {
        let numbers: Vec<u64> = (0..2000).collect();
        let (mut found, mut made) = (Vec::new(), 0);
        let emit = &mut |row: Value| found.push(row["number"].as_u64().unwrap());
        let total = Page { request, emit }.emit_slices(&numbers, |slice| {
            assert!(slice.len() <= SLICE_MAX);
            made += slice.len();
            let row = |number: &&u64| match **number {
                13 => Value::Null,
                number => json!({ "number": number, "rest": number % 7 }),
            };
            Ok(slice.iter().map(row).collect())
        });
        (total, found, made)
    }

    #[test]
    fn without_a_sort_only_the_page_is_read() {
        let (total, found, made) = page(&request(None, 12, Some(3)));
        assert_eq!((total, found, made), (Ok(2000), vec![12, 14], 3));
        let (_, found, _) = page(&request(None, 1998, None));
        assert_eq!(found, [1998, 1999]);
        assert_eq!(page(&request(None, 5000, Some(1))).1, [0; 0]);
        assert_eq!(page(&request(None, 0, None)).1.len(), 1999);
    }

    #[test]
    fn large_arguments_end_a_slice() {
        let indexes = Vec::from_iter(0..600);
        let bytes = |at| if at == 2 || at == 3 { 120_000 } else { 10 };
        let lengths = Vec::from_iter(slices(&indexes, &bytes).map(<[usize]>::len));
        assert_eq!(lengths, [3, 1, SLICE_MAX, 84]);
        assert_eq!(sorted_part(&"é".repeat(1000)).len(), 256);
    }

    #[test]
    fn sorting_keeps_the_order_of_equal_rows() {
        assert_eq!(page(&request(Some("rest"), 1, Some(3))).1, [0, 7, 14]);
        assert_eq!(page(&request(Some("-rest"), 0, Some(2))).1, [6, 20]);
        assert_eq!(page(&request(Some("-number"), 0, Some(1))).1, [1999]);
        let unknown = "no field \"size\" to sort by; there are number, rest";
        let unknown = Err(ControlError::Invalid(unknown.to_owned()));
        assert_eq!(page(&request(Some("size"), 0, None)).0, unknown);
    }
}
