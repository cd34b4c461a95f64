//! `rabbitmq-env.conf`: a shell script that assigns RabbitMQ's variables, usually without their prefix.
//!
//! Caveat: it is not executed. Conditions are ignored, and `$NAME` stays as it is written.

/// The line, the name and the value of each assignment.
pub(super) fn assignments(text: &str) -> Vec<(usize, &str, String)> {
    let (mut found, mut rest, mut line) = (Vec::new(), text, 1);
    while !rest.is_empty() {
        let statement = rest.trim_start_matches([' ', '\t']);
        let statement = statement.strip_prefix("export ").unwrap_or(statement);
        let after_name =
            statement.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
        let name = &statement[..statement.len() - after_name.len()];
        let mut next = after_name.split_once('\n').map_or("", |(_, next)| next);
        if let Some(assigned) = after_name.strip_prefix('=').filter(|_| !name.is_empty()) {
            let (value, after) = word(assigned);
            // Another assignment may follow in the same line.
            next = after.trim_start_matches([' ', '\t', ';']);
            found.push((line, name, value));
        }
        line += rest[..rest.len() - next.len()].matches('\n').count();
        rest = next;
    }
    found
}

/// The first word without its quotes, and what follows it.
fn word(text: &str) -> (String, &str) {
    let (mut word, mut quote) = (String::new(), None);
    let mut letters = text.char_indices();
    while let Some((at, letter)) = letters.next() {
        match (quote, letter) {
            // An option follows, as in `$(hostname -s)`.
            (None, ' ') if word.ends_with("$(hostname") || word.ends_with("`hostname") => {
                word.push(letter)
            }
            (None, '"' | '\'') => quote = Some(letter),
            (None, _) if letter.is_whitespace() || letter == ';' => return (word, &text[at..]),
            (Some(open), _) if open == letter => quote = None,
            (None | Some('"'), '\\') => {
                word.extend(letters.next().map(|(_, it)| it).filter(|it| *it != '\n'))
            }
            _ => word.push(letter),
        }
    }
    (word, "")
}

#[test]
fn a_line_may_have_several_assignments() {
    let found = assignments("export A=1 B='2 3'; C=4 # D=5\r\nE=6");
    let found = Vec::from_iter(
        found
            .iter()
            .map(|(line, name, value)| format!("{line}{name}{value}")),
    );
    assert_eq!(found, ["1A1", "1B2 3", "1C4", "2E6"]);
}
