//! The scripts and folders with which the image stands in for those of the other brokers. Their sources are in
//! `deploy/container`.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::files::{copy, folder, link, names};
use crate::root;

/// A script in `bin`, and the names under which it is installed.
const SCRIPTS: [(&str, &str); 6] = [
    ("docker-entrypoint.sh", "docker-entrypoint.sh"),
    ("script", "rabbitmq-server activemq"),
    ("rocketmq-script", ROCKETMQ_SCRIPTS),
    ("curl", "curl"),
    ("nc", "nc"),
    ("netstat", "netstat"),
];
const ROCKETMQ_SCRIPTS: &str = "mqbroker mqcontroller mqnamesrv mqproxy mqshutdown mqadmin";
/// Troika answers to these names.
const TOOLS: &str = "rabbitmqctl rabbitmq-diagnostics rabbitmq-plugins rabbitmq-queues \
    rabbitmq-streams rabbitmq-upgrade";
/// Where the other images have a program, and the one in `/usr/bin` that takes its place.
const PLACES: [(&str, &str); 7] = [
    ("usr/local/bin/docker-entrypoint.sh", "docker-entrypoint.sh"),
    ("usr/local/bin/entrypoint.sh", "docker-entrypoint.sh"),
    (
        "opt/bitnami/scripts/rabbitmq/entrypoint.sh",
        "docker-entrypoint.sh",
    ),
    ("opt/rabbitmq/sbin", ""),
    ("opt/bitnami/rabbitmq/sbin", ""),
    // For `bin/activemq` in the root.
    ("bin/activemq", "activemq"),
    ("usr/bin/env", "../../bin/env"),
];
const ACTIVEMQ_HOMES: [&str; 2] = ["opt/activemq", "opt/apache-activemq"];
const ROCKETMQ_HOME: &str = "usr/share/troika/rocketmq";
/// Each line of releases, with its last number. A link for each makes all their paths the same.
const ROCKETMQ_RELEASES: [(&str, u8); 14] = [
    ("4.2", 0),
    ("4.3", 2),
    ("4.4", 0),
    ("4.5", 2),
    ("4.6", 1),
    ("4.7", 1),
    ("4.8", 0),
    ("4.9", 8),
    ("5.0", 0),
    ("5.1", 4),
    ("5.2", 0),
    ("5.3", 4),
    ("5.4", 2),
    ("5.5", 2),
];

/// Fills the folders `root` and `state` of the context.
pub fn add(context: &Path) -> Result<(), String> {
    let (files, sources) = (context.join("root"), root().join("deploy/container"));
    let bin = files.join("usr/bin");
    for (script, names) in SCRIPTS {
        for name in names.split(' ') {
            copy(&sources.join("bin").join(script), &bin.join(name), 0o755)?;
        }
    }
    for tool in TOOLS.split(' ') {
        link("troika", &bin.join(tool))?;
    }
    for (place, program) in PLACES {
        link(&format!("/usr/bin/{program}"), &files.join(place))?;
    }
    for name in ["passwd", "group"] {
        copy(
            &sources.join("files").join(name),
            &files.join("etc").join(name),
            0o644,
        )?;
    }
    let copy_all = |from: &str, to: &str| {
        let from = sources.join("files").join(from);
        let mut all = names(&from)?.into_iter();
        all.try_for_each(|name| copy(&from.join(&name), &files.join(to).join(&name), 0o644))
    };
    copy_all("activemq", "usr/share/troika/activemq")?;
    for home in ACTIVEMQ_HOMES {
        copy_all("activemq", &format!("{home}/conf"))?;
        link("/usr/bin/activemq", &files.join(home).join("bin/activemq"))?;
    }
    copy_all("rocketmq", &format!("{ROCKETMQ_HOME}/conf"))?;
    for name in ROCKETMQ_SCRIPTS.split(' ').chain(["docker-entrypoint.sh"]) {
        link(
            &format!("/usr/bin/{name}"),
            &files.join(ROCKETMQ_HOME).join("bin").join(name),
        )?;
    }
    for (line, last) in ROCKETMQ_RELEASES {
        for number in 0..=last {
            for (parent, up) in [("home/rocketmq", "../.."), ("opt", "..")] {
                let home = files.join(parent).join(format!("rocketmq-{line}.{number}"));
                link(&format!("{up}/{ROCKETMQ_HOME}"), &home)?;
            }
        }
    }
    for empty in ["etc/rabbitmq/conf.d", "root", "var/lib"] {
        folder(&files.join(empty))?;
    }
    // A container may run as any user.
    for shared in ["root/tmp", "state/troika", "state/rabbitmq"].map(|it| context.join(it)) {
        folder(&shared)?;
        let changed = fs::set_permissions(&shared, Permissions::from_mode(0o1777));
        changed.map_err(|error| format!("{}: {error}", shared.display()))?;
    }
    Ok(())
}
