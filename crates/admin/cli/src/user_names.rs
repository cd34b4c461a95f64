//! A file with user names, as an editor or a spreadsheet saves it.
//!
//! Only a file with a heading may have several columns. Otherwise a name such as `CN=a,O=b` would be cut silently.

use std::io::{Read, stdin};
use std::path::Path;

use config::text_file;

const SEPARATORS: [char; 3] = [',', ';', '\t'];
const HEADINGS: [&str; 2] = ["name", "username"];

/// Reads at least one name. The file `-` is standard input.
pub fn read(file: &Path) -> Result<Vec<String>, String> {
    let text = if file == Path::new("-") {
        let mut bytes = Vec::new();
        stdin()
            .read_to_end(&mut bytes)
            .and_then(|_| text_file::decode(&bytes))
    } else {
        text_file::read(file)
    };
    parse(&text.map_err(|error| error.to_string())?)
}

/// A name as a cell of CSV.
pub fn cell(name: &str) -> String {
    if name.contains(SEPARATORS) || name.contains(['"', '#', ' ']) {
        format!("\"{}\"", name.replace('"', "\"\""))
    } else {
        name.to_owned()
    }
}

fn parse(text: &str) -> Result<Vec<String>, String> {
    let text = text.replace("\r\n", "\n");
    let is_blank = |line: &str| {
        line.chars()
            .all(|it| it.is_whitespace() || SEPARATORS.contains(&it))
    };
    let lines = (1..).zip(text.split(['\n', '\r']));
    let lines = lines.filter(|(_, line)| !is_blank(line) && !line.trim_start().starts_with('#'));
    let (mut names, mut separator) = (Vec::new(), None);
    for (row, (number, line)) in lines.enumerate() {
        let separators = if separator.is_some() {
            separator.as_slice()
        } else {
            &SEPARATORS
        };
        let (name, rest) = first_cell(line, separators)
            .ok_or_else(|| format!("line {number} has an unclosed quotation mark"))?;
        let next = rest.trim_end().chars().next();
        if row == 0 && HEADINGS.iter().any(|it| name.eq_ignore_ascii_case(it)) {
            separator = next;
        } else if name.is_empty() {
            return Err(format!("line {number} does not begin with a name"));
        } else if next.is_some() && next != separator {
            return Err(format!(
                "line {number} has several columns: give the first one the heading \"name\", or quote the name"
            ));
        } else {
            names.push(name);
        }
    }
    if names.is_empty() {
        return Err("it has no names".into());
    }
    Ok(names)
}

/// Also returns the rest of the line. `None` if a quoted cell does not end in this line.
fn first_cell<'l>(line: &'l str, separators: &[char]) -> Option<(String, &'l str)> {
    if line.matches('"').count() % 2 == 1 {
        return None;
    }
    let Some(mut rest) = line.trim_start_matches(' ').strip_prefix('"') else {
        let (cell, rest) = line.split_at(line.find(separators).unwrap_or(line.len()));
        return Some((cell.trim().to_owned(), rest));
    };
    let mut parts = Vec::new();
    loop {
        let (part, behind) = rest.split_once('"')?;
        parts.push(part);
        match behind.strip_prefix('"') {
            Some(more) => rest = more,
            None => return Some((parts.join("\""), behind.trim_start_matches(' '))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_and_tables_are_read() {
        let odd = "#a,\"b\" ";
        for (text, names) in [
            ("# hall 1\r\n a \t\r\n\r\nb", ["a", "b"]),
            ("a\rname\r", ["a", "name"]),
            ("Name;Room\na,1;x\n;\nb\n", ["a,1", "b"]),
            ("\"username\"\n\"a\"\n\"b\"\n", ["a", "b"]),
            (&format!("name,password\n{},1\nb,2", cell(odd)), [odd, "b"]),
        ] {
            assert_eq!(parse(text).unwrap(), names, "{text}");
        }
    }

    #[test]
    fn a_doubtful_line_is_named() {
        for (text, error) in [
            ("a\r\nCN=b,O=c", "line 2 has several"),
            ("name,note\na,\"two\nlines\"", "line 2 has an unclosed"),
            ("name\troom\n\thall", "line 2 does not begin"),
            ("name\n\n", "it has no names"),
        ] {
            assert!(parse(text).unwrap_err().starts_with(error), "{text}");
        }
    }
}
