//! Makes the container image with podman: the binary, what [`image_files`] adds for the compose files of other brokers,
//! and Bash and BusyBox for their commands and health checks.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::files::{copy, link};
use super::static_binary::Processor;
use super::{VERSION, image_files, run, work};
use crate::root;

/// What health checks and start scripts use.
const APPLETS: &str = "awk base64 basename cat chmod chown cp cut date dirname echo env false find grep head hostname \
    id kill ln ls mkdir mv pidof ps rm sed seq sleep tail tee test timeout touch tr true wc wget which";

/// Gets an architecture, a folder and a package. Its lists of packages are its own, so that the machine need not
/// know the architecture.
const DOWNLOAD: &str = r#"
    rm -rf "$2.new"; mkdir -p "$2.new/lists/partial"; cd "$2.new"
    apt="apt-get -o Dir::State::Lists=$PWD/lists -o Dir::Cache=$PWD -o APT::Architectures=$1"
    $apt -o APT::Architecture="$1" update
    $apt -o APT::Architecture="$1" download "$3"
    dpkg-deb --extract "$3"_*.deb files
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
    image_files::add(&context)?;
    add_static("busybox", "busybox", processor, &files)?;
    for name in APPLETS.split(' ') {
        link("busybox", &files.join("bin").join(name))?;
    }
    // Unlike BusyBox's shell, it has `/dev/tcp`, and looks for `sh mqbroker` on the PATH.
    add_static("bash", "bash-static", processor, &files)?;
    link("bash", &files.join("bin/sh"))?;
    copy(
        &sources.join("Containerfile"),
        &context.join("Containerfile"),
        0o644,
    )?;
    Ok(context)
}

/// Adds Debian's static build of a program, with its licence. `file` is its name in the package.
fn add_static(name: &str, file: &str, processor: &Processor, files: &Path) -> Result<(), String> {
    let (package, unpacked) = (
        format!("{name}-static"),
        work().join(format!("{name}-{}", processor.debian)),
    );
    if !unpacked.exists() {
        let mut download = Command::new("sh");
        download.args(["-ec", DOWNLOAD, "sh", processor.debian]);
        run(download.arg(&unpacked).arg(&package))?;
    }
    let places = ["bin", "usr/bin"].map(|place| unpacked.join(place).join(file));
    let binary = places.iter().find(|place| place.exists());
    let binary = binary.ok_or_else(|| format!("{package} has no {file}"))?;
    copy(binary, &files.join("bin").join(name), 0o755)?;
    let licence = format!("usr/share/doc/{package}/copyright");
    copy(&unpacked.join(&licence), &files.join(licence), 0o644)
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
