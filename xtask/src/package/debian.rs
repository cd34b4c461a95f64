//! Makes the Debian package. Its scripts and the unit of the service are in `deploy/debian`.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::files::{copy, written};
use super::{VERSION, commit_time, documents, run, work};
use crate::root;

/// Installed files from `deploy/debian`, with their modes.
const FILES: [(&str, &str); 3] = [
    ("troika.service", "usr/lib/systemd/system/troika.service"),
    ("troika.toml", "etc/troika/troika.toml"),
    ("troika.1", "usr/share/man/man1/troika.1"),
];
/// They let the server answer to RabbitMQ's service name.
const HELPERS: [&str; 2] = ["rabbitmq-name", "rabbitmq-init"];
/// Run by dpkg.
const SCRIPTS: [&str; 3] = ["postinst", "prerm", "postrm"];

#[derive(Clone, Copy)]
pub enum DebianCompression {
    Usual,
    /// For a package that stays on this machine: compressing takes longer than all its tests.
    None,
}

/// Returns the path of the package.
pub fn package(
    binary: &Path,
    architecture: &str,
    compression: DebianCompression,
    out: &Path,
) -> Result<PathBuf, String> {
    let name = format!("troika_{VERSION}_{architecture}");
    let stage = work().join("stage").join(&name);
    let _ = fs::remove_dir_all(&stage);
    copy(binary, &stage.join("usr/bin/troika"), 0o755)?;
    let sources = root().join("deploy").join("debian");
    for (file, place) in FILES {
        copy(&sources.join(file), &stage.join(place), 0o644)?;
    }
    for helper in HELPERS {
        copy(
            &sources.join(helper),
            &stage.join("usr/share/troika").join(helper),
            0o755,
        )?;
    }
    // Not on the PATH, where they would hide those of an installed RocketMQ.
    super::rocketmq_scripts(&stage.join("usr/share/troika/bin"))?;
    run(Command::new("gzip")
        .arg("-n9")
        .arg(stage.join("usr/share/man/man1/troika.1")))?;
    let docs = stage.join("usr/share/doc/troika");
    documents(&docs)?;
    written(&docs.join("copyright"), COPYRIGHT, 0o644)?;
    let control = stage.join("DEBIAN");
    for script in SCRIPTS {
        copy(&sources.join(script), &control.join(script), 0o755)?;
    }
    copy(&sources.join("triggers"), &control.join("triggers"), 0o644)?;
    written(
        &control.join("conffiles"),
        "/etc/troika/troika.toml\n",
        0o644,
    )?;
    let kilobytes = run(Command::new("du").args(["-sk"]).arg(stage.join("usr")))?;
    let kilobytes = kilobytes
        .split_whitespace()
        .next()
        .unwrap_or("0")
        .to_owned();
    written(
        &control.join("control"),
        &fields(architecture, &kilobytes),
        0o644,
    )?;
    let file = out.join(format!("{name}.deb"));
    let compression = match compression {
        DebianCompression::Usual => None,
        DebianCompression::None => Some("-Znone"),
    };
    run(Command::new("dpkg-deb")
        .args(compression)
        .args(["--root-owner-group", "--build"])
        .args([&stage, &file])
        .env("SOURCE_DATE_EPOCH", commit_time()?))?;
    Ok(file)
}

const COPYRIGHT: &str = "\
Format: https://www.debian.org/doc/packaging-manuals/copyright-format/1.0/
Upstream-Name: Troika

Files: *
Copyright: The Troika authors
License: Apache-2.0
 On Debian systems, the text is in /usr/share/common-licenses/Apache-2.0.
 The licences of other parts of the binary are in THIRD-PARTY, in this folder.
";

fn fields(architecture: &str, kilobytes: &str) -> String {
    format!(
        "\
Package: troika
Version: {VERSION}
Architecture: {architecture}
Maintainer: The Troika authors <troika@localhost>
Installed-Size: {kilobytes}
Depends: init-system-helpers, passwd, procps
Section: net
Priority: optional
Description: message broker for clients of RabbitMQ, ActiveMQ and RocketMQ
 Troika serves AMQP 0-9-1, OpenWire (JMS) and RocketMQ's protocol from one durable log. Clients
 connect unmodified and can exchange messages with each other.
"
    )
}
