//! Runs a package manager, and runs it again after a broken connection.
//!
//! npm, Maven and Go give up when a connection breaks in the middle of an answer. A refusal by the registry
//! is an answer, and is not repeated.

use std::process::Command;

use super::captured;

const ATTEMPTS_MAX: usize = 3;

/// What the package managers print then, in lower case.
const BROKEN_CONNECTION: [&str; 8] = [
    "econnreset",
    "etimedout",
    "connection reset",
    "connection broken",
    "timed out",
    "handshake",
    "unexpected eof",
    "premature end",
];

/// Returns the standard output of the command.
pub fn download(command: &mut Command) -> Result<String, String> {
    for _ in 1..ATTEMPTS_MAX {
        match captured(command) {
            Err(said) if is_broken_connection(&said) => {
                println!("{}: the connection broke", command.get_program().display());
            }
            outcome => return outcome,
        }
    }
    captured(command)
}

fn is_broken_connection(said: &str) -> bool {
    let said = said.to_lowercase();
    BROKEN_CONNECTION.iter().any(|text| said.contains(text))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Whether a command passes that fails `failures` times with this complaint, and how often it has run.
    fn attempts(complaint: &str, failures: usize) -> (bool, usize) {
        let file = std::env::temp_dir().join(format!("troika-download-{}", std::process::id()));
        let script = r#"echo >> "$RUNS"; [ $(wc -l < "$RUNS") -gt $0 ] || ! echo "$SAID" >&2"#;
        let mut command = Command::new("sh");
        command.args(["-c", script, &failures.to_string()]);
        let has_passed = download(command.env("RUNS", &file).env("SAID", complaint)).is_ok();
        let runs = fs::read(&file).unwrap().len();
        fs::remove_file(file).unwrap();
        (has_passed, runs)
    }

    #[test]
    fn only_a_broken_connection_is_tried_again() {
        assert_eq!(attempts("npm error code ECONNRESET", 0), (true, 1));
        assert_eq!(attempts("npm error code ECONNRESET", 2), (true, 3));
        assert_eq!(attempts("npm error code ECONNRESET", 3), (false, 3));
        assert_eq!(attempts("npm error 403 Forbidden", 1), (false, 1));
    }
}
