//! Builds binaries that need nothing but a kernel.
//!
//! They use musl as C library. Zig has its sources for each processor and compiles the parts in C, so
//! that no cross compiler has to be installed.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::{VERSION, commit, run};
use crate::peers::install;
use crate::{cache, root, target};

/// On the Python package index, with Zig.
const BUILDER: &str = "cargo-zigbuild==0.24.1";
const ZIG: &str = "ziglang==0.17.1";

/// A kind of machine, in the words of each system.
pub struct Processor {
    pub name: &'static str,
    /// Rust's name of the target.
    target: &'static str,
    /// For packages and images.
    pub debian: &'static str,
}

pub const PROCESSORS: [Processor; 2] = [
    Processor {
        name: "x86_64",
        target: "x86_64-unknown-linux-musl",
        debian: "amd64",
    },
    Processor {
        name: "aarch64",
        target: "aarch64-unknown-linux-musl",
        debian: "arm64",
    },
];

impl Processor {
    /// The one of this machine.
    pub fn native() -> Result<&'static Processor, String> {
        let name = std::env::consts::ARCH;
        let found = PROCESSORS.iter().find(|processor| processor.name == name);
        found.ok_or_else(|| format!("there are no packages for {name}"))
    }

    /// The program that runs binaries for this processor; `None` if the machine itself does.
    pub fn emulator(&self) -> Option<String> {
        let is_native = self.name == std::env::consts::ARCH;
        (!is_native).then(|| format!("/usr/bin/qemu-{}-static", self.name))
    }
}

/// Returns the path of the binary. `profile` must be of the same sources and processor.
pub fn build(processor: &Processor, profile: Option<&Path>) -> Result<PathBuf, String> {
    println!("building for {}", processor.name);
    let flag = profile.map(|file| format!("-Cprofile-use={}", file.display()));
    compile(processor, flag.as_deref().as_slice())
}

/// The usual directory would put the build scripts among the packages.
fn builds() -> PathBuf {
    target().join("optimized")
}

pub fn built(processor: &Processor) -> PathBuf {
    builds().join(processor.target).join("dist/troika")
}

/// `flags` are for the compiler.
pub fn compile(processor: &Processor, flags: &[&str]) -> Result<PathBuf, String> {
    let tools = builder()?;
    run(Command::new("rustup").args(["target", "add", processor.target]))?;
    let path = std::env::var("PATH").unwrap_or_default();
    let status = Command::new("cargo")
        .args(["zigbuild", "--profile", "dist", "--package", "troika"])
        .args(["--target", processor.target, "--target-dir"])
        .arg(builds())
        .env("CARGO_ENCODED_RUSTFLAGS", flags.join("\x1f"))
        .env("PATH", format!("{}:{path}", tools.display()))
        .env("TROIKA_VERSION", format!("{VERSION} ({})", commit()?))
        .current_dir(root())
        .status();
    match status {
        Ok(status) if status.success() => Ok(built(processor)),
        Ok(status) => Err(format!("cargo zigbuild ended with {status}")),
        Err(error) => Err(format!("cargo zigbuild: {error}")),
    }
}

/// The folder with the programs of the builder, which is installed once.
fn builder() -> Result<PathBuf, String> {
    let home = cache().join("zig");
    let programs = home.join("bin");
    if !programs.join("cargo-zigbuild").exists() {
        install::python()?;
        run(Command::new("python3").args(["-m", "venv"]).arg(&home))?;
        let pip: &Path = &programs.join("pip");
        run(Command::new(pip).args(["install", "--quiet", BUILDER, ZIG]))?;
    }
    Ok(programs)
}
