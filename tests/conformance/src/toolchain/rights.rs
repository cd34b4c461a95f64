//! The rights that simulated machines need: to create namespaces, and devices and mounts in them.
//!
//! An ordinary user has these rights inside a user namespace. The harness keeps its user id there, so that programs
//! find their home directory, and passes its capabilities on to all that it starts.

use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::process::Command;

use super::PrerequisiteError;
use super::system::is_root;
use crate::process;

/// Runs `cargo` as root, with the user's toolchains.
const SUDO_CARGO: &str = "sudo -E env \"PATH=$PATH\" cargo";

const IN_USER_NAMESPACE: [&str; 4] = ["unshare", "--user", "--map-current-user", "--keep-caps"];

/// The kernel settings that forbid user namespaces: name, the value that forbids them, and one that permits them.
const SETTINGS: [(&str, &str, &str); 3] = [
    ("kernel.apparmor_restrict_unprivileged_userns", "1", "0"),
    ("kernel.unprivileged_userns_clone", "0", "1"),
    ("user.max_user_namespaces", "0", "10000"),
];

const TAP_DEVICES: &str = "/dev/net/tun";

/// Replaces this process with the same command in a user namespace, if it needs one and the machine permits it.
pub fn acquire() -> Result<(), String> {
    if is_root() || process::output(&mut probe()).is_ok() || probe_in_user_namespace().is_err() {
        return Ok(());
    }
    let program = std::env::current_exe().map_err(|error| format!("this program: {error}"))?;
    let mut again = Command::new(program);
    again.args(std::env::args_os().skip(1));
    let error = process::through(&IN_USER_NAMESPACE, &again).exec();
    Err(format!("unshare: {error}"))
}

/// Whether this process is root's. `filter` chooses the tests that need that.
pub fn check_root(filter: &str) -> Result<(), PrerequisiteError> {
    if is_root() {
        return Ok(());
    }
    let remedy = format!("{SUDO_CARGO} xtask test --filter \"{filter}\"");
    Err(PrerequisiteError::obstacle("it needs root", remedy))
}

/// Whether this process can create namespaces.
pub fn check_namespaces() -> Result<(), PrerequisiteError> {
    let Err(refusal) = process::output(&mut probe()) else {
        return Ok(());
    };
    if is_root() {
        return Err(PrerequisiteError::obstacle(
            format!(
                "root cannot create namespaces in this container ({})",
                refusal.trim_end()
            ),
            "docker run --privileged …",
        ));
    }
    let refusal = probe_in_user_namespace().err().unwrap_or(refusal);
    let read = |name: &str| fs::read_to_string(format!("/proc/sys/{}", name.replace('.', "/")));
    Err(PrerequisiteError::obstacle(
        format!("user namespaces are not permitted ({})", refusal.trim_end()),
        remedy(|name| read(name).unwrap_or_default()),
    ))
}

/// Whether this process can create tap devices. A user namespace gives no access to their file.
pub fn check_tap_devices() -> Result<(), PrerequisiteError> {
    let opened = File::options().read(true).write(true).open(TAP_DEVICES);
    opened.map(drop).map_err(|error| {
        let remedy = format!("sudo modprobe tun; sudo chmod 666 {TAP_DEVICES}");
        PrerequisiteError::obstacle(format!("{TAP_DEVICES}: {error}"), remedy)
    })
}

fn probe() -> Command {
    let mut probe = Command::new("unshare");
    probe.args(["--net", "--mount", "--uts", "true"]);
    probe
}

fn probe_in_user_namespace() -> Result<String, String> {
    process::output(&mut process::through(&IN_USER_NAMESPACE, &probe()))
}

/// The command that gives namespaces to the user of a machine with these kernel settings.
fn remedy(setting: impl Fn(&str) -> String) -> String {
    let mut settings = SETTINGS.iter();
    match settings.find(|(name, forbids, _)| setting(name).trim_end() == *forbids) {
        Some((name, _, permits)) => format!("sudo sysctl {name}={permits}"),
        None => format!("{SUDO_CARGO} xtask test"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remedy_changes_the_setting_that_forbids() {
        let all_are = |value: &'static str| remedy(|_| value.into());
        assert_eq!(
            all_are("1\n"),
            "sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0"
        );
        assert_eq!(
            all_are("0\n"),
            "sudo sysctl kernel.unprivileged_userns_clone=1"
        );
        assert!(all_are("").starts_with(SUDO_CARGO));
    }
}
