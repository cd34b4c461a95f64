//! Prints the lists of `rabbitmqadmin` in the original's formats.

use std::collections::BTreeSet;

use serde_json::Value;
use terminal::say::{printable, printable_json, say};

use super::options::AdminOptions;

/// These columns precede the others, which are sorted by name.
const LEADING: [&str; 7] = [
    "vhost",
    "name",
    "type",
    "source",
    "destination",
    "destination_type",
    "routing_key",
];
/// Other objects are no columns, unless they are named.
const SHOWN_OBJECTS: [&str; 2] = ["definition", "value"];

/// `answer` is a list of objects, or one object. Without `columns`, it shows all.
pub(super) fn print(answer: &str, columns: &[&str], options: &AdminOptions) -> Result<(), String> {
    let items = match serde_json::from_str::<Value>(answer) {
        Ok(Value::Array(items)) => items,
        Ok(one) => vec![one],
        Err(error) => return Err(format!("the answer is not JSON: {error}")),
    };
    let columns = match columns {
        [] => all_columns(&items),
        named => named.to_vec(),
    };
    let row = |item: &Value| Vec::from_iter(columns.iter().map(|column| cell(item, column)));
    let rows = Vec::from_iter(items.iter().map(row));
    match options.format() {
        "raw_json" => say!(
            "{}",
            printable_json(&Value::from(items.clone()).to_string())
        ),
        "pretty_json" => {
            let text = format!("{:#}", Value::from(items.clone()));
            text.lines().for_each(|it| say!("{}", printable_json(it)));
        }
        "table" | "tsv" | "bash" if rows.is_empty() => {
            if !options.is_on("quiet") {
                say!("No items");
            }
        }
        "table" => say!("{}", table(&columns, &rows)),
        "tsv" => {
            if !options.is_on("quiet") {
                say!("{}", columns.join("\t"));
            }
            rows.iter().for_each(|row| say!("{}", row.join("\t")));
        }
        "bash" => {
            let names = Vec::from_iter(items.iter().map(|item| cell(item, "name")));
            say!("{}", names.join(" "));
        }
        other => return Err(format!("Troika's rabbitmqadmin has no format {other:?}")),
    }
    Ok(())
}

/// A list of version 2. Each column has a label and a field.
pub(super) fn print_labelled(items: &[Value], columns: &[(&str, &str)], options: &AdminOptions) {
    let shown = |item: &Value, field: &str| match item[field].as_bool() {
        Some(truth) => truth.to_string(),
        None => cell(item, field),
    };
    let row = |item: &Value| Vec::from_iter(columns.iter().map(|it| shown(item, it.1)));
    let rows = Vec::from_iter(items.iter().map(row));
    let labels = Vec::from_iter(columns.iter().map(|it| it.0));
    if options.is_on("non_interactive") {
        rows.iter().for_each(|row| say!("{}", row.join("\t")));
    } else if options
        .value("table_style")
        .is_some_and(|it| it == "borderless")
        || rows.is_empty()
    {
        say!("{}", labels.join("\t"));
        rows.iter().for_each(|row| say!("{}", row.join("\t")));
    } else {
        say!("{}", table(&labels, &rows));
    }
}

fn all_columns(items: &[Value]) -> Vec<&str> {
    let fields = items.iter().filter_map(Value::as_object).flatten();
    let shown =
        fields.filter(|(name, value)| !value.is_object() || SHOWN_OBJECTS.contains(&name.as_str()));
    let names = BTreeSet::from_iter(shown.map(|(name, _)| name.as_str()));
    let mut columns = Vec::from_iter(names);
    columns.sort_by_key(|name| {
        let place = LEADING.iter().position(|leading| leading == name);
        place.unwrap_or(LEADING.len())
    });
    columns
}

/// Dots in `column` lead into objects.
fn cell(item: &Value, column: &str) -> String {
    let text = match column.split('.').fold(item, |outer, name| &outer[name]) {
        Value::Null => String::new(),
        Value::Bool(true) => "True".to_owned(),
        Value::Bool(false) => "False".to_owned(),
        Value::String(text) => text.clone(),
        Value::Array(all) if all.iter().all(Value::is_string) => {
            Vec::from_iter(all.iter().filter_map(Value::as_str)).join(" ")
        }
        other => other.to_string(),
    };
    printable(&text, &[])
}

fn table(columns: &[&str], rows: &[Vec<String>]) -> String {
    let mut lines = vec![String::from("|"); 1 + rows.len()];
    let mut bar = String::from("+");
    for (at, name) in columns.iter().enumerate() {
        let widths = rows.iter().map(|row| row[at].chars().count());
        let width = widths.fold(name.chars().count(), usize::max);
        bar += &format!("-{}-+", "-".repeat(width));
        // A width in a format string ends at 65,535, and a payload may be longer.
        let padded = |text: &str, left: usize| {
            let right = width - left - text.chars().count();
            format!(" {}{text}{} |", " ".repeat(left), " ".repeat(right))
        };
        lines[0] += &padded(name, (width - name.chars().count()) / 2);
        for (line, row) in lines[1..].iter_mut().zip(rows) {
            *line += &padded(&row[at], 0);
        }
    }
    let (head, body) = (&lines[0], lines[1..].join("\n"));
    format!("{bar}\n{head}\n{bar}\n{body}\n{bar}")
}
