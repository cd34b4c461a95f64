//! Runs the README's command for the tests as a newcomer would: in a new clone, with an empty home, and without root.

use std::path::Path;
use std::process::Command;
use std::{env, fs};

use conformance::process::output;

use super::in_path;
use crate::root;

/// The user and the group `nobody`.
const NOBODY: &str = "65534";
/// Variables that could name a filled cache, or the home of another user.
const FORGOTTEN: [&str; 5] = ["CARGO", "RUSTUP", "TROIKA", "XDG_", "LD_LIBRARY_PATH"];

/// A failed run keeps its files.
pub fn test() -> Result<(), String> {
    let home = env::temp_dir().join(format!("troika-newcomer-{}", std::process::id()));
    fs::create_dir(&home).map_err(in_path(&home))?;
    println!("the home is {}", home.display());
    let (clone, rust) = (home.join("troika"), home.join("rust"));
    let mut git = Command::new("git");
    output(
        git.args(["clone", "--no-hardlinks"])
            .args([&root(), &clone]),
    )?;
    // The installed compiler may be in a home that the user cannot read.
    let sysroot = output(Command::new("rustc").args(["--print", "sysroot"]))?;
    output(Command::new("cp").args(["-R", sysroot.trim()]).arg(&rust))?;
    let mut command = as_ordinary_user(&home)?;
    for (name, _) in env::vars_os() {
        if (FORGOTTEN.iter()).any(|it| name.to_string_lossy().starts_with(it)) {
            command.env_remove(name);
        }
    }
    let path = env::var("PATH").unwrap_or_default();
    let status = (command.args(["cargo", "xtask", "test"]))
        .env("PATH", format!("{}:{path}", rust.join("bin").display()))
        .env("HOME", &home)
        .current_dir(&clone)
        .status();
    let status = status.map_err(in_path(&clone))?;
    if !status.success() {
        return Err(format!("cargo xtask test ended with {status}"));
    }
    // Go's modules are read-only.
    output(Command::new("chmod").args(["-R", "u+w"]).arg(&home))?;
    fs::remove_dir_all(&home).map_err(in_path(&home))
}

/// The beginning of a command. Root gives `home` away.
fn as_ordinary_user(home: &Path) -> Result<Command, String> {
    if !rustix::process::geteuid().is_root() {
        return Ok(Command::new("env"));
    }
    // Java takes the home from the list of users, so the command sees its own list.
    let (users, shown) = (home.join("passwd"), home.display());
    let list = format!("root:x:0:0::/:/bin/sh\nnobody:x:{NOBODY}:{NOBODY}::{shown}:/bin/sh\n");
    fs::write(&users, list).map_err(in_path(&users))?;
    let owner = format!("{NOBODY}:{NOBODY}");
    output(Command::new("chown").args(["-R", &owner]).arg(home))?;
    let mut command = Command::new("unshare");
    let script = "mount --bind \"$0\" /etc/passwd && exec setpriv \"$@\"";
    command.args(["--mount", "sh", "-c", script]).arg(users);
    command.args(["--reuid", NOBODY, "--regid", NOBODY, "--clear-groups"]);
    command.env("USER", "nobody");
    Ok(command)
}
