//! The parameter `columns`: the wanted fields of an object, as `name,message_stats.publish`.

use std::collections::BTreeMap;

use serde_json::Value;

use super::request::ApiRequest;

/// Parts of a dotted name. No object is nested deeper, and each level is a nested call.
const DEPTH_MAX: usize = 16;

/// Wanted fields with their own wanted fields. `None`: everything.
#[derive(Default, PartialEq, Eq, Debug)]
pub(super) struct Columns(Option<BTreeMap<String, Columns>>);

impl Columns {
    pub fn of(request: &ApiRequest) -> Columns {
        request
            .query("columns")
            .map_or_else(Columns::default, Columns::parse)
    }

    fn parse(text: &str) -> Columns {
        let mut columns = Columns(Some(BTreeMap::new()));
        let is_possible = |column: &&str| column.split('.').count() <= DEPTH_MAX;
        let given = text.split(',').filter(|column| !column.is_empty());
        for column in given.filter(is_possible) {
            columns.add(column);
        }
        columns
    }

    fn add(&mut self, column: &str) {
        // A field that is wanted as a whole stays so.
        let Some(fields) = &mut self.0 else {
            return;
        };
        match column.split_once('.') {
            None => {
                fields.insert(column.to_owned(), Columns(None));
            }
            Some((field, rest)) => {
                let field = fields.entry(field.to_owned());
                field
                    .or_insert_with(|| Columns(Some(BTreeMap::new())))
                    .add(rest);
            }
        }
    }

    pub fn has_all(&self) -> bool {
        self.0.is_none()
    }

    pub fn select(&self, value: Value) -> Value {
        let Some(wanted) = &self.0 else {
            return value;
        };
        match value {
            Value::Object(fields) => {
                let fields = fields.into_iter().filter_map(|(name, value)| {
                    let selected = wanted.get(&name)?.select(value);
                    Some((name, selected))
                });
                Value::Object(fields.collect())
            }
            Value::Array(items) => items.into_iter().map(|item| self.select(item)).collect(),
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_wanted_fields_are_left() {
        let row = json!({"name": "q", "a": {"b": 1, "c": 2}, "list": [{"x": 1, "y": 2}]});
        for (columns, expected) in [
            ("name", json!({"name": "q"})),
            ("a.b,list.y", json!({"a": {"b": 1}, "list": [{"y": 2}]})),
            ("a,a.b", json!({"a": {"b": 1, "c": 2}})),
            ("a.b,a", json!({"a": {"b": 1, "c": 2}})),
            ("other", json!({})),
        ] {
            assert_eq!(
                Columns::parse(columns).select(row.clone()),
                expected,
                "{columns}"
            );
        }
    }

    #[test]
    fn a_deep_column_does_not_exhaust_the_stack() {
        let deep = "a.".repeat(30_000);
        assert_eq!(Columns::parse(&deep), Columns::parse(""));
    }
}
