//! Prints tables.

use unicode_width::UnicodeWidthStr;

use crate::say::{printable, say};

/// A wider cell does not widen its column. It shifts the rest of its own row.
const COLUMN_WIDTH_MAX: usize = 120;

pub fn row(cells: &[&str]) -> Vec<String> {
    cells.iter().map(|cell| (*cell).to_owned()).collect()
}

/// The columns that a text takes in a terminal.
pub fn width(text: &str) -> usize {
    text.width()
}

/// The width to which the cells of a column are padded. Very long cells exceed it.
pub fn column_width<'a>(cells: impl Iterator<Item = &'a String>) -> usize {
    let widths = cells.map(|cell| cell.width());
    widths
        .filter(|it| *it <= COLUMN_WIDTH_MAX)
        .max()
        .unwrap_or(0)
}

/// Prints a table below other output, after an empty line.
pub fn table_below(rows: &[Vec<String>]) {
    if rows.len() > 1 {
        say!();
        table(rows);
    }
}

/// Columns are as wide as necessary, and numbers are aligned. Prints nothing if there is only the
/// header.
pub fn table(rows: &[Vec<String>]) {
    if rows.len() > 1 {
        lines(rows).iter().for_each(|line| say!("{line}"));
    }
}

fn lines(rows: &[Vec<String>]) -> Vec<String> {
    let shown = |row: &Vec<String>| row.iter().map(|cell| printable(cell, &[])).collect();
    let rows: Vec<Vec<String>> = rows.iter().map(shown).collect();
    let width = |column: usize| column_width(rows.iter().filter_map(|row| row.get(column)));
    let widths: Vec<usize> = (0..rows[0].len()).map(width).collect();
    let numeric: Vec<bool> = (0..rows[0].len())
        .map(|column| rows[1..].iter().all(|row| is_number(row.get(column))))
        .collect();
    let padded = |(column, cell): (usize, &String)| {
        let Some(width) = widths.get(column) else {
            return cell.clone();
        };
        let padding = " ".repeat(width.saturating_sub(cell.width()));
        match numeric[column] {
            true => padding + cell,
            false => format!("{cell}{padding}"),
        }
    };
    let line = |row: &Vec<String>| {
        let cells: Vec<String> = row.iter().enumerate().map(padded).collect();
        cells.join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// Also a cell without a value, and a number with a unit.
fn is_number(cell: Option<&String>) -> bool {
    let cell = cell.map_or("", String::as_str);
    let number = cell.split(' ').next().unwrap_or_default();
    matches!(cell, "" | "-") || number.trim_end_matches(['+', '%']).parse::<f64>().is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_aligned_as_a_terminal_shows_them() {
        let rows = [
            row(&["name", "ready", "type"]),
            row(&["订单队列", "7", "quorum"]),
            row(&["cafe\u{301}", "120", "classic"]),
        ];
        let expected = [
            "name      ready  type",
            "订单队列      7  quorum",
            "cafe\u{301}        120  classic",
        ];
        assert_eq!(lines(&rows), expected);
    }

    #[test]
    fn addresses_and_times_are_no_numbers() {
        for (cell, expected) in [
            ("17", true),
            ("17+", true),
            ("1.5 MB", true),
            ("-", true),
            ("127.0.0.1", false),
            ("2026-12-24", false),
            ("order.*", false),
        ] {
            assert_eq!(is_number(Some(&cell.to_owned())), expected, "{cell}");
        }
    }

    #[test]
    fn a_very_long_cell_widens_no_other_row() {
        let long = "x".repeat(4_000);
        let rows = [row(&["topic", "qos"]), row(&[&long, "1"]), row(&["a", "0"])];
        let long_line = format!("{long}    1");
        assert_eq!(
            lines(&rows),
            ["topic  qos", long_line.as_str(), "a        0"]
        );
    }
}
