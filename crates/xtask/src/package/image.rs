//! Makes the container image with podman: the binary, the names of RabbitMQ's tools, and BusyBox as a
//! shell for health checks.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::files::{copy, folder, written};
use super::static_binary::Processor;
use super::{VERSION, run, work};
use crate::root;

/// In `deploy/container`.
const SCRIPTS: [&str; 2] = ["docker-entrypoint.sh", "rabbitmq-server"];
/// Troika answers to these names.
const TOOLS: [&str; 6] = [
    "rabbitmqctl",
    "rabbitmq-diagnostics",
    "rabbitmq-plugins",
    "rabbitmq-queues",
    "rabbitmq-streams",
    "rabbitmq-upgrade",
];
/// What health checks and start scripts use.
const APPLETS: &str =
    "sh cat cp echo env false grep head hostname ls mkdir nc sed sleep tail test true wget";

/// Gets an architecture and a folder. Its lists of packages are its own, so that the machine need not
/// know the architecture.
const DOWNLOAD_BUSYBOX: &str = r#"
    rm -rf "$2.new"; mkdir -p "$2.new/lists/partial"; cd "$2.new"
    apt="apt-get -o Dir::State::Lists=$PWD/lists -o Dir::Cache=$PWD -o APT::Architectures=$1"
    $apt -o APT::Architecture="$1" update
    $apt -o APT::Architecture="$1" download busybox-static
    dpkg-deb --extract busybox-static_*.deb files
    mv files "$2"; rm -rf "$2.new""#;

/// Writes the image as an archive for `podman load` or `docker load`.
pub fn save(binary: &Path, processor: &Processor, out: &Path) -> Result<(), String> {
    // The full name of `troika`. Podman would call it `localhost/troika`, which Docker does not find.
    let tag = format!("docker.io/library/troika:{VERSION}");
    let context = context(binary, processor, processor.name)?;
    build(&context, processor, &tag)?;
    let file = out.join(format!("troika-{VERSION}-image-{}.tar", processor.name));
    let _ = fs::remove_file(&file);
    run(podman(&["save", "--format", "docker-archive", "--output"])
        .arg(&file)
        .arg(&tag))?;
    run(&mut podman(&["rmi", "--force", &tag])).map(drop)
}

/// Builds the image from its folder.
pub fn build(context: &Path, processor: &Processor, tag: &str) -> Result<(), String> {
    let platform = format!("linux/{}", processor.debian);
    // Images in podman's own format have no health check.
    let options = ["--format", "docker", "--platform", &platform, "--tag", tag];
    run(podman(&["build"]).args(options).arg(context)).map(drop)
}

/// The folder from which the image is built.
pub fn context(binary: &Path, processor: &Processor, name: &str) -> Result<PathBuf, String> {
    let context = work().join("stage").join(format!("image-{name}"));
    let _ = fs::remove_dir_all(&context);
    let files = context.join("root");
    copy(binary, &files.join("usr/bin/troika"), 0o755)?;
    for library in libraries(binary) {
        let place = files.join(library.trim_start_matches('/'));
        copy(Path::new(&library), &place, 0o755)?;
    }
    let sources = root().join("deploy").join("container");
    for script in SCRIPTS {
        copy(
            &sources.join(script),
            &files.join("usr/bin").join(script),
            0o755,
        )?;
    }
    for tool in TOOLS {
        link("troika", &files.join("usr/bin").join(tool))?;
    }
    super::rocketmq_scripts(&files.join("usr/bin"))?;
    add_shell(processor, &files)?;
    folder(&files.join("etc/rabbitmq/conf.d"))?;
    // The mount point of the volume.
    folder(&context.join("state"))?;
    copy(
        &sources.join("Containerfile"),
        &context.join("Containerfile"),
        0o644,
    )?;
    Ok(context)
}

/// Adds Debian's static BusyBox with its licence.
fn add_shell(processor: &Processor, files: &Path) -> Result<(), String> {
    let unpacked = work().join(format!("busybox-{}", processor.debian));
    if !unpacked.exists() {
        let mut download = Command::new("sh");
        download.args(["-ec", DOWNLOAD_BUSYBOX, "sh", processor.debian]);
        run(download.arg(&unpacked))?;
    }
    let places = ["bin/busybox", "usr/bin/busybox"].map(|place| unpacked.join(place));
    let binary = places.iter().find(|place| place.exists());
    copy(
        binary.ok_or("the package has no BusyBox")?,
        &files.join("bin/busybox"),
        0o755,
    )?;
    let licence = "usr/share/doc/busybox-static/copyright";
    copy(&unpacked.join(licence), &files.join(licence), 0o644)?;
    for name in APPLETS.split(' ') {
        link("busybox", &files.join("bin").join(name))?;
    }
    // Compose files name it for commands that every shell runs.
    written(
        &files.join("bin/bash"),
        "#!/bin/sh\nexec /bin/sh \"$@\"\n",
        0o755,
    )
}

fn link(to: &str, path: &Path) -> Result<(), String> {
    symlink(to, path).map_err(|error| format!("{}: {error}", path.display()))
}

/// The shared libraries of a binary. A static one, and one for another processor, has none.
fn libraries(binary: &Path) -> Vec<String> {
    let said = run(Command::new("ldd").arg(binary)).unwrap_or_default();
    let paths = said.split_whitespace().filter(|word| word.starts_with('/'));
    paths.map(str::to_owned).collect()
}

/// Podman with images and containers of its own, so that those of the machine stay as they are.
pub fn podman(words: &[&str]) -> Command {
    let home = work().join("podman");
    let mut command = Command::new("podman");
    command.arg("--root").arg(home.join("images"));
    command.arg("--runroot").arg(home.join("run"));
    command.args(["--runtime", "runc"]).args(words);
    command
}
