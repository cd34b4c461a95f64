//! Tests `troika inspect` with the data directory of the server's own test: intact, with damage in
//! each kind of file, repaired, and while a broker uses it.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use crate::ports;

/// A segment that is replayed, and the offset of the first entry after the checkpoint.
const SEGMENT: &str = "log/0000000003.log";
const FIRST_ENTRY: usize = 4632;
const CHECKPOINT: &str = "checkpoint-0000000000000002";

/// A copy of the fixture.
fn copy() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let fixture =
        PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../runtime/engine/tests/fixtures/v1/data");
    for part in ["", "log"] {
        fs::create_dir_all(dir.path().join(part)).unwrap();
        for entry in fs::read_dir(fixture.join(part)).unwrap() {
            let entry = entry.unwrap();
            if entry.file_type().unwrap().is_file() {
                let name = entry.file_name().into_string().unwrap();
                let name = name.replace(".segment", ".log");
                fs::copy(entry.path(), dir.path().join(part).join(name)).unwrap();
            }
        }
    }
    dir
}

fn inspect(data_dir: &Path, flags: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.current_dir(data_dir).arg("inspect").arg(data_dir);
    command.args(flags).stdin(Stdio::null()).output().unwrap()
}

fn said(output: &Output) -> String {
    let words = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    words.concat()
}

fn flip(file: &Path, byte: usize) {
    let mut bytes = fs::read(file).unwrap();
    bytes[byte] ^= 1;
    fs::write(file, bytes).unwrap();
}

fn broker(data_dir: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.current_dir(data_dir);
    command.args(["serve", "--data-dir"]).arg(data_dir);
    // The fixture has configured users.
    command.arg("--forget-settings");
    ports::choose(&mut command, 0);
    command
}

/// A broker that is killed at the end of the test.
struct InspectTestServer(Child);

impl InspectTestServer {
    fn start(data_dir: &Path) -> InspectTestServer {
        let mut command = broker(data_dir);
        command.stdout(Stdio::piped()).stderr(Stdio::null());
        let mut running = InspectTestServer(command.spawn().unwrap());
        let stdout = running.0.stdout.as_mut().expect("piped");
        let mut line = String::new();
        BufReader::new(stdout).read_line(&mut line).unwrap();
        assert!(line.starts_with("troika ready "), "{line:?}");
        running
    }
}

impl Drop for InspectTestServer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// The error of a broker that refuses to start.
fn refusal(data_dir: &Path) -> String {
    let output = broker(data_dir).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let words = String::from_utf8_lossy(&output.stderr).into_owned();
    let last = words.lines().last().expect("it says why");
    let reason = last.strip_prefix("troika: ");
    reason.unwrap_or_else(|| panic!("{words}")).to_owned()
}

#[test]
fn a_sound_directory_is_listed() {
    let dir = copy();
    let output = inspect(dir.path(), &[]);
    let words = said(&output);
    assert!(output.status.success(), "{words}");
    let line = |name: &str| {
        let mut lines = words
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>());
        lines
            .find(|cells| cells.first() == Some(&name))
            .unwrap_or_else(|| panic!("{name}: {words}"))
    };
    // The same values as in `contents.txt` beside the fixture.
    assert_eq!(line("plain")[1], "8");
    assert_eq!(line("many")[1], "3489");
    assert_eq!(line("TopicTest/0")[1..4], ["4", "0", "4"]);
    assert_eq!(line("plain")[5], "yes");
    let segment = line(SEGMENT);
    assert_eq!(
        (segment.len(), segment[1], segment[5]),
        (12, "ordinary", "no")
    );
    let [frames, messages] = [6, 7].map(|column: usize| segment[column].parse::<u64>().unwrap());
    assert!(
        frames > 0 && messages > 0 && segment[8] <= segment[9],
        "{segment:?}"
    );
    assert!(segment[8].ends_with('Z'), "{segment:?}");
    assert_eq!(line(CHECKPOINT)[2], "0");
    let [_, needed, contained, last] = line("0")[..] else {
        panic!("{words}");
    };
    let [needed, contained, last] = [needed, contained, last].map(|n| n.parse::<u64>().unwrap());
    assert!(needed <= contained && contained < last, "{words}");
    assert!(words.contains("synced up to position "), "{words}");
    assert!(words.contains("damaged places: 0"), "{words}");
    // Nothing was changed, and nothing must be repaired.
    assert!(said(&inspect(dir.path(), &["--repair"])).contains("nothing needs to be repaired"));
}

#[test]
fn a_refusal_is_reported_as_at_the_start() {
    for (file, byte) in [(SEGMENT, FIRST_ENTRY + 70), ("node", 20), ("pages", 3)] {
        let dir = copy();
        flip(&dir.path().join(file), byte);
        let output = inspect(dir.path(), &[]);
        let words = said(&output);
        assert_eq!(output.status.code(), Some(1), "{words}");
        let reason = refusal(dir.path());
        assert!(
            reason.starts_with(&format!(
                "{:?} is damaged at offset ",
                dir.path().join(file)
            )),
            "{reason}"
        );
        assert!(
            words.contains(&format!("\n  {reason}\n")),
            "{reason}\n{words}"
        );
        assert!(words.contains("what may be lost: "), "{words}");
        // Segments that were not read are listed as unknown; what needs no pages is listed without
        // them.
        let segment = words.lines().find(|line| line.starts_with("log/"));
        let segment = segment.expect("listed").split_whitespace().nth(5);
        assert_eq!(segment == Some("-"), file != "pages", "{words}");
        assert_eq!(words.contains("\nplain "), file == "pages", "{words}");
    }
}

#[test]
fn without_a_sound_checkpoint_the_names_may_be_lost() {
    let dir = copy();
    for entry in fs::read_dir(dir.path()).unwrap() {
        let path = entry.unwrap().path();
        if path.to_string_lossy().contains("checkpoint-") {
            flip(&path, 200);
        }
    }
    // The log is complete from its first segment on, so no checkpoint is needed.
    let words = said(&inspect(dir.path(), &[]));
    assert!(!words.contains("what may be lost: "), "{words}");
    flip(&dir.path().join(SEGMENT), FIRST_ENTRY + 70);
    let words = said(&inspect(dir.path(), &[]));
    assert!(words.contains("what may be lost: messages in"), "{words}");
    assert!(words.contains("No checkpoint is valid"), "{words}");
}

#[test]
fn a_damaged_checkpoint_is_reported() {
    let dir = copy();
    flip(&dir.path().join(CHECKPOINT), 200);
    let output = inspect(dir.path(), &[]);
    let words = said(&output);
    assert_eq!(output.status.code(), Some(1), "{words}");
    assert!(
        words.contains(&format!("damage: {CHECKPOINT:?} ")),
        "{words}"
    );
    assert_eq!(words.matches("is damaged at offset").count(), 1, "{words}");
    let note = format!("at a start: {CHECKPOINT:?} is set aside as ");
    assert!(words.contains(&note), "{words}");
    let output = inspect(dir.path(), &["--quick"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(said(&output).contains("damage: "), "{}", said(&output));
    InspectTestServer::start(dir.path());
}

#[test]
fn damaged_pages_are_repaired_after_a_question() {
    for byte in [3, 4096 + 100] {
        let dir = copy();
        let pages = dir.path().join("pages");
        flip(&pages, byte);
        let damaged = fs::read(&pages).unwrap();
        let words = said(&inspect(dir.path(), &[]));
        assert!(words.contains("the index can be rebuilt"), "{words}");
        assert!(words.contains(" of queue "), "{words}");
        let starts = byte != 3;
        assert_eq!(words.contains("the server starts here"), starts, "{words}");
        // There is no terminal for the confirmation.
        let output = inspect(dir.path(), &["--repair"]);
        assert_eq!(output.status.code(), Some(1));
        assert!(said(&output).contains("use --yes"), "{}", said(&output));
        assert_eq!(fs::read(&pages).unwrap(), damaged);
        let output = inspect(dir.path(), &["--repair", "--yes"]);
        assert!(output.status.success(), "{}", said(&output));
        let exact = said(&output).contains("messages on the others: 0\n");
        assert!(exact, "{}", said(&output));
        assert_eq!(fs::read(dir.path().join("pages.damaged")).unwrap(), damaged);
        let output = inspect(dir.path(), &[]);
        let words = said(&output);
        assert!(output.status.success(), "{words}");
        assert!(words.contains("damaged places: 0"), "{words}");
        InspectTestServer::start(dir.path());
        // A second damaged file does not replace the first backup.
        fs::remove_file(&pages).unwrap();
        fs::write(&pages, "nonsense").unwrap();
        let output = inspect(dir.path(), &["--repair", "--yes"]);
        assert!(output.status.success(), "{}", said(&output));
        assert_eq!(fs::read(dir.path().join("pages.damaged")).unwrap(), damaged);
        let second = fs::read(dir.path().join("pages.damaged-2")).unwrap();
        assert_eq!(second, b"nonsense");
    }
}

#[test]
fn inspect_refuses_a_directory_in_use() {
    let dir = copy();
    let running = InspectTestServer::start(dir.path());
    for flags in [&[][..], &["--repair", "--yes"]] {
        let output = inspect(dir.path(), flags);
        assert_eq!(output.status.code(), Some(1));
        assert!(
            said(&output).contains("is in use by process "),
            "{}",
            said(&output)
        );
    }
    drop(running);
}

/// That of an installed server is secret.
#[test]
fn a_directory_that_is_named_needs_no_configuration() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("troika.toml"), "nonsense = 1").unwrap();
    let data_dir = dir.path().join("data");
    fs::create_dir(&data_dir).unwrap();
    InspectTestServer::start(&data_dir);
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.current_dir(dir.path()).arg("inspect");
    let refused = said(&command.output().unwrap());
    assert!(refused.contains("nonsense"), "{refused}");
    let output = command.arg("data").output().unwrap();
    assert!(output.status.success(), "{}", said(&output));
}

#[test]
fn a_missing_data_directory_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let output = inspect(dir.path(), &[]);
    assert_eq!(output.status.code(), Some(1));
    assert!(
        said(&output).contains("is not a data directory"),
        "{}",
        said(&output)
    );
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    let missing = dir.path().join("missing");
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.current_dir(dir.path()).arg("inspect").arg(&missing);
    let words = said(&command.output().unwrap());
    assert!(
        words.contains(&format!("cannot list {missing:?}: ")),
        "{words}"
    );
}
