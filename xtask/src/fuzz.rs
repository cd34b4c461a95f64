//! `cargo xtask fuzz`: runs `cargo-fuzz` on a packed corpus ([`support::corpus`]), and packs what it finds.
//!
//! libFuzzer needs one file per input, so a run uses three folders in `target/fuzz/TARGET`:
//!
//! - `corpus` is the unpacked corpus. Each run replaces it.
//! - `candidates` gets the fuzzer's new inputs. Only those that add coverage to `corpus` are packed.
//! - `failures` gets the inputs that crash the target or exceed a limit. All of them are packed.
//!
//! An interrupted run packs nothing, and leaves its inputs to the next run. One with [`FAILURES_ONLY`] leaves its
//! candidates, too.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{fs, io};

use conformance::cache::CacheEntry;
use support::corpus::{self, Corpus};

pub const USAGE: &str =
    "       cargo xtask fuzz run TARGET [FLAG]... | unpack TARGET | add TARGET FILE...";

pub const HELP: &str = "fuzz    works on fuzz/corpus/TARGET.txt
        run          fuzzes for a minute, and adds failures and inputs with new coverage; needs nightly Rust.
                     The flags are libFuzzer's, such as -max_total_time=3600. --sanitizer=address also
                     checks the unsafe code of libraries, in a slower build. --failures-only adds no other inputs
        unpack       writes one file per input to target/fuzz/TARGET/corpus
        add          adds files as inputs, and replaces inputs of the same name";

/// The user's flags follow these, and override them.
const MEMORY_LIMITS: [&str; 2] = ["-rss_limit_mb=1024", "-malloc_limit_mb=64"];
/// The limit of an allocation needs some sanitizer. That for addresses makes the build much slower, and
/// can only find faults in `unsafe` code, which none of our decoders has.
const SANITIZER: &str = "--sanitizer=leak";
const ADDRESS_SANITIZER: &str = "--sanitizer=address";
/// Two minutes on each target find over 10 MB of inputs with new coverage, which every test run would replay.
pub const FAILURES_ONLY: &str = "--failures-only";
const CARGO_FUZZ: &str = "cargo-fuzz@0.13.1";
const TIME_LIMIT: &str = "-max_total_time=60";

pub fn run(words: &[&str]) -> Result<(), String> {
    match words {
        ["run", target, flags @ ..] => update(target, |corpus| fuzz(target, flags, corpus)),
        ["unpack", target] => {
            let folder = folder(target, "corpus");
            unpack(&load(target)?, &folder).map_err(in_path(&folder))?;
            println!("{}", folder.display());
            Ok(())
        }
        ["add", target, files @ ..] if !files.is_empty() => update(target, |corpus| {
            let inputs = files.iter().map(|file| read_input(Path::new(file)));
            corpus.extend(inputs.collect::<Result<Corpus, _>>()?);
            Ok(())
        }),
        _ => Err(format!("usage: {}\n\n{HELP}", USAGE.trim_start())),
    }
}

/// The corpus of a target. That of a new target is empty.
fn load(target: &str) -> Result<Corpus, String> {
    let source = crate::root().join(format!("fuzz/fuzz_targets/{target}.rs"));
    if target.contains('/') || !source.exists() {
        return Err(format!("fuzz/fuzz_targets has no target {target:?}"));
    }
    if corpus::path(target).exists() {
        corpus::read(target)
    } else {
        Ok(Corpus::new())
    }
}

/// Saves the changes of a corpus even if `change` fails, as a fuzzer does when it finds a crash.
fn update(
    target: &str,
    change: impl FnOnce(&mut Corpus) -> Result<(), String>,
) -> Result<(), String> {
    let before = load(target)?;
    let mut after = before.clone();
    let outcome = change(&mut after);
    if after != before {
        corpus::write(target, &after)?;
    }
    let (total, added) = (after.len(), after.len() - before.len());
    println!("fuzz/corpus/{target}.txt: {total} inputs, {added} new");
    outcome
}

fn fuzz(target: &str, flags: &[&str], corpus: &mut Corpus) -> Result<(), String> {
    let [unpacked, candidates, failures] =
        ["corpus", "candidates", "failures"].map(|name| folder(target, name));
    unpack(corpus, &unpacked).map_err(in_path(&unpacked))?;
    for folder in [&candidates, &failures] {
        fs::create_dir_all(folder).map_err(in_path(folder))?;
    }
    let program = cargo_fuzz()?;
    let artifacts = format!("-artifact_prefix={}/", failures.display());
    let is_own = |flag: &&str| [ADDRESS_SANITIZER, FAILURES_ONLY].contains(flag);
    let (own, flags): (Vec<&str>, Vec<&str>) = flags.iter().copied().partition(is_own);
    let sanitizer = match own.contains(&ADDRESS_SANITIZER) {
        true => ADDRESS_SANITIZER,
        false => SANITIZER,
    };
    // libFuzzer reads both folders, and writes to the first.
    let fuzzer = |folders: [&Path; 2], mode: &str| {
        let [first, second] = folders.map(Path::to_string_lossy);
        let mut command = Command::new("rustup");
        command.args(["run", "nightly"]).arg(&program);
        command.args(["run", sanitizer, target, &first, &second]);
        command.args(["--", &artifacts, mode]);
        command.args(MEMORY_LIMITS).args(&flags);
        match command.current_dir(crate::root()).status() {
            Ok(status) if status.success() => Ok(()),
            Ok(status) => Err(format!("cargo-fuzz ended with {status}")),
            Err(error) => Err(format!("rustup: {error}")),
        }
    };
    let merges = !own.contains(&FAILURES_ONLY);
    let mut outcome = fuzzer([&candidates, &unpacked], TIME_LIMIT);
    if merges && outcome.is_ok() {
        outcome = fuzzer([&unpacked, &candidates], "-merge=1");
    }
    add_new(corpus, &unpacked)?;
    add_new(corpus, &failures)?;
    outcome?;
    for folder in merges.then_some(&candidates).into_iter().chain([&failures]) {
        fs::remove_dir_all(folder).map_err(in_path(folder))?;
    }
    Ok(())
}

fn cargo_fuzz() -> Result<PathBuf, String> {
    let home = CacheEntry::foreign("cargo-fuzz", CARGO_FUZZ).fill(|dir| {
        crate::cargo(&[
            "install",
            "--locked",
            "--debug",
            CARGO_FUZZ,
            "--root",
            &dir.to_string_lossy(),
        ])
    })?;
    Ok(home.join("bin").join("cargo-fuzz"))
}

fn folder(target: &str, name: &str) -> PathBuf {
    crate::root().join("target/fuzz").join(target).join(name)
}

fn unpack(corpus: &Corpus, folder: &Path) -> io::Result<()> {
    if folder.exists() {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)?;
    corpus
        .iter()
        .try_for_each(|(name, input)| fs::write(folder.join(name), input))
}

/// Adds the files of a folder whose contents the corpus lacks.
fn add_new(corpus: &mut Corpus, folder: &Path) -> Result<(), String> {
    for file in fs::read_dir(folder).map_err(in_path(folder))? {
        let (name, input) = read_input(&file.map_err(in_path(folder))?.path())?;
        if !corpus.values().any(|known| *known == input) {
            corpus.insert(name, input);
        }
    }
    Ok(())
}

fn read_input(file: &Path) -> Result<(String, Vec<u8>), String> {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    Ok((name.into(), fs::read(file).map_err(in_path(file))?))
}

fn in_path(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_inputs_are_packed_and_stale_files_are_not() {
        let folder = std::env::temp_dir().join(format!("troika-fuzz-{}", std::process::id()));
        let mut corpus = Corpus::from([("known".into(), vec![0])]);
        unpack(&Corpus::from([("stale".into(), vec![1])]), &folder).unwrap();
        unpack(&corpus, &folder).unwrap();
        fs::copy(folder.join("known"), folder.join("copy")).unwrap();
        fs::write(folder.join("new"), [2]).unwrap();
        add_new(&mut corpus, &folder).unwrap();
        fs::remove_dir_all(folder).unwrap();
        assert_eq!(
            Vec::from_iter(corpus),
            [("known".into(), vec![0]), ("new".into(), vec![2])]
        );
    }
}
