//! Describes what is wrong in a TOML file without quoting it. The parser's own text contains the
//! line, which can be one with a password, and errors are logged.

use toml::de::Error;

/// `text` is that of the file.
pub fn toml_mistake(text: &str, error: &Error) -> String {
    let message = without_value(error.message());
    let Some(span) = error.span() else {
        return message;
    };
    let before = text.get(..span.start).unwrap_or(text);
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
    format!("line {line}, column {column}: {message}")
}

/// The text for a value of the wrong type begins with the value.
pub(super) fn without_value(message: &str) -> String {
    let starts = ["invalid type: ", "invalid value: "];
    match message.rsplit_once(", expected ") {
        Some((found, expected)) if starts.iter().any(|start| found.starts_with(start)) => {
            format!("expected {expected}")
        }
        _ => message.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use toml::Table;

    use super::*;

    #[test]
    fn a_mistake_is_located() {
        let text = "a = 1\nbb = ü x\n";
        let error = toml::from_str::<Table>(text).unwrap_err();
        let found = toml_mistake(text, &error);
        assert!(found.starts_with("line 2, column "), "{found}");
        assert_eq!(
            without_value("invalid type: string \"a, expected b\", expected u64\nin `c`"),
            "expected u64\nin `c`"
        );
    }
}
