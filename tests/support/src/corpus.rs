//! The inputs of the fuzz targets. Tests replay them, so that past findings are checked without a fuzzer.
//!
//! `fuzz/corpus/TARGET.txt` has all inputs of one target, sorted by name:
//!
//! ```text
//! [binary]
//!   AMQP\0\0\x09\x01
//!
//! [two-lines]
//!   heartbeat = 60\n
//!   channel_max = 10\n
//! ```
//!
//! The lines of an input are indented by two spaces, and the breaks between them are not part of it. `\n`, `\0`,
//! `\\` and `\xHH` each stand for one byte, as in Rust: `\01` is two bytes. A written file has only printable ASCII
//! and no trailing spaces, so that editors and the conversion of line ends cannot change an input.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

const INDENT: &str = "  ";
/// A line is wrapped once it has this many characters.
const LINE_COLUMNS: usize = 110;

/// The inputs of one target by name.
pub type Corpus = BTreeMap<String, Vec<u8>>;

/// Runs a target on each of its inputs. If it fails, the last line before the panic names the input.
pub fn replay(target: &str, run: fn(&[u8])) {
    for (name, input) in inputs(target) {
        eprintln!("fuzz/corpus/{target}.txt [{name}]");
        run(&input);
    }
}

/// All inputs of a target. Panics if its file is missing, malformed or empty.
pub fn inputs(target: &str) -> Corpus {
    read(target).unwrap_or_else(|error| panic!("{error}"))
}

/// One input of a target. Panics if it is missing.
pub fn input(target: &str, name: &str) -> Vec<u8> {
    let input = inputs(target).remove(name);
    input.unwrap_or_else(|| panic!("the corpus of {target} has no input {name:?}"))
}

/// One input of a target as text. Panics if it is missing or not UTF-8.
pub fn text(target: &str, name: &str) -> String {
    String::from_utf8(input(target, name)).expect("the input is UTF-8")
}

/// The file with the inputs of a target.
pub fn path(target: &str) -> PathBuf {
    crate::root().join(format!("fuzz/corpus/{target}.txt"))
}

/// Reads the file of a target. A file without inputs is an error.
pub fn read(target: &str) -> Result<Corpus, String> {
    let path = path(target);
    let text = fs::read_to_string(&path).map_err(|error| error.to_string());
    let corpus = text.and_then(|text| decode(&text));
    corpus.map_err(|error| format!("{}: {error}", path.display()))
}

/// Replaces the file of a target.
pub fn write(target: &str, corpus: &Corpus) -> Result<(), String> {
    corpus.keys().try_for_each(|name| check_name(name))?;
    let path = path(target);
    fs::write(&path, encode(corpus)).map_err(|error| format!("{}: {error}", path.display()))
}

/// A name must be usable as a file name, because a fuzzer reads one file per input.
fn check_name(name: &str) -> Result<(), String> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.is_empty() || name.starts_with('.') || !name.bytes().all(is_plain) {
        return Err(format!("{name:?} is not a plain file name"));
    }
    Ok(())
}

fn decode(text: &str) -> Result<Corpus, String> {
    let mut corpus = Corpus::new();
    let mut current = "";
    for (number, line) in (1..).zip(text.lines()) {
        let error = |reason: &str| format!("line {number}: {reason}");
        if let Some(escaped) = line.strip_prefix(INDENT) {
            let input = corpus
                .get_mut(current)
                .ok_or_else(|| error("data before the first name"))?;
            unescape(escaped, input).ok_or_else(|| error("invalid escape"))?;
        } else if let Some(name) = line.strip_prefix('[').and_then(|it| it.strip_suffix(']')) {
            check_name(name).map_err(|reason| error(&reason))?;
            if corpus.insert(name.into(), Vec::new()).is_some() {
                return Err(error("duplicate name"));
            }
            current = name;
        } else if !line.is_empty() {
            return Err(error("expected [name] or indented data"));
        }
    }
    if corpus.is_empty() {
        return Err("no inputs".into());
    }
    Ok(corpus)
}

fn unescape(line: &str, input: &mut Vec<u8>) -> Option<()> {
    let digit = |byte: u8| char::from(byte).to_digit(16);
    let mut bytes = line.bytes();
    while let Some(byte) = bytes.next() {
        input.push(match byte {
            b'\\' => match bytes.next()? {
                b'n' => b'\n',
                b'0' => 0,
                b'\\' => b'\\',
                b'x' => (16 * digit(bytes.next()?)? + digit(bytes.next()?)?) as u8,
                _ => return None,
            },
            plain => plain,
        });
    }
    Some(())
}

fn encode(corpus: &Corpus) -> String {
    let entries = corpus
        .iter()
        .map(|(name, input)| format!("[{name}]\n{}", escape(input)));
    Vec::from_iter(entries).join("\n")
}

fn escape(input: &[u8]) -> String {
    let (mut text, mut line) = (String::new(), String::new());
    for (at, &byte) in input.iter().enumerate() {
        let ends_line = byte == b'\n' || line.len() >= LINE_COLUMNS || at + 1 == input.len();
        match byte {
            b'\n' => line += r"\n",
            0 => line += r"\0",
            b'\\' => line += r"\\",
            b' ' if !ends_line => line.push(' '),
            b'!'..=b'~' => line.push(byte.into()),
            _ => line += &format!(r"\x{byte:02x}"),
        }
        if ends_line {
            text.extend([INDENT, &line, "\n"]);
            line.clear();
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::Rng;

    #[test]
    fn text_stays_readable() {
        let corpus = Corpus::from([
            ("a".into(), b"x = 1\n[b]\\\0\xff ".into()),
            ("empty".into(), Vec::new()),
        ]);
        let text = "[a]\n  x = 1\\n\n  [b]\\\\\\0\\xff\\x20\n\n[empty]\n";
        assert_eq!(encode(&corpus), text);
        assert_eq!(decode(text), Ok(corpus));
    }

    #[test]
    fn any_bytes_survive_trimmed_lines_and_other_line_ends() {
        let mut rng = Rng::new(1);
        let mut corpus = Corpus::from([
            ("all".into(), Vec::from_iter(0..=255)),
            ("spaces".into(), vec![b' '; 500]),
        ]);
        for length in 0..300 {
            let input = (0..length).map(|_| rng.choose(b" \t\r\n\0\\[]nx0\xff"));
            corpus.insert(length.to_string(), input.collect());
        }
        let text = encode(&corpus);
        assert!(text.is_ascii() && text.lines().all(|line| line.len() <= 120));
        let edited = Vec::from_iter(text.lines().map(str::trim_end)).join("\r\n");
        assert_eq!(decode(&edited), Ok(corpus));
    }

    #[test]
    fn a_malformed_or_empty_file_is_refused() {
        for (text, error) in [
            ("\n", "no inputs"),
            ("  x", "line 1: data before the first name"),
            ("[a]\nx", "line 2: expected [name] or indented data"),
            ("[a]\n[a]", "line 2: duplicate name"),
            ("[a]\n  \\", "line 2: invalid escape"),
            ("[a]\n  \\q", "line 2: invalid escape"),
            ("[a]\n  \\x1", "line 2: invalid escape"),
            ("[a/b]", "line 1: \"a/b\" is not a plain file name"),
        ] {
            assert_eq!(decode(text), Err(error.into()));
        }
    }

    #[test]
    #[should_panic(expected = "fuzz/corpus/missing.txt")]
    fn a_missing_corpus_fails_its_test() {
        replay("missing", |_| {});
    }

    #[test]
    fn each_target_has_a_corpus_and_each_corpus_a_target() {
        let names = |folder: &str, extension: &str| {
            let files = fs::read_dir(crate::root().join(folder)).unwrap();
            let names = files.map(|file| file.unwrap().file_name().into_string().unwrap());
            BTreeSet::from_iter(
                names.filter_map(|name| name.strip_suffix(extension).map(String::from)),
            )
        };
        let targets = names("fuzz/fuzz_targets", ".rs");
        assert!(!targets.is_empty());
        assert_eq!(targets, names("fuzz/corpus", ".txt"));
        for target in targets {
            read(&target).unwrap();
        }
    }
}
