//! The tools that come from the packages of the system: interpreters, compilers, and the libraries for
//! Ruby, PHP and C.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;

use super::{PrerequisiteError, captured, go, quiet};
use crate::{cache, paths};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct SystemTool {
    /// A program in `PATH`. If it has arguments, it must succeed with them.
    check: &'static [&'static str],
    /// Debian's packages.
    packages: &'static str,
}

pub const JAVA: SystemTool = tool(&["javac"], "default-jdk-headless");
pub const MAVEN: SystemTool = tool(&["mvn"], "maven");
pub const PYTHON: SystemTool = tool(
    &["python3", "-c", "import pip, ensurepip"],
    "python3-pip python3-venv",
);
pub const NODE: SystemTool = tool(&["node"], "nodejs");
pub const NPM: SystemTool = tool(&["npm"], "npm");
pub const CHROMIUM: SystemTool = tool(&["chromium"], "chromium");
pub const GO: SystemTool = tool(&["go"], "golang-go");
pub const IP: SystemTool = tool(&["ip"], "iproute2");
pub const NSENTER: SystemTool = tool(&["nsenter"], "util-linux");
pub const MOUNT: SystemTool = tool(&["mount"], "mount");
pub const HOSTNAME: SystemTool = tool(&["hostname"], "hostname");
pub const VALGRIND: SystemTool = tool(&["valgrind"], "valgrind");
pub const STRACE: SystemTool = tool(&["strace"], "strace");
pub const TIME: SystemTool = tool(&["time"], "time");
pub const CURL: SystemTool = tool(&["curl"], "curl");
pub const JQ: SystemTool = tool(&["jq"], "jq");
pub const BUNNY: SystemTool = tool(&["ruby", "-e", "require 'bunny'"], "ruby-bunny");
pub const RUBY_STOMP: SystemTool = tool(&["ruby", "-e", "require 'stomp'"], "ruby-stomp");
pub const PHP_AMQPLIB: SystemTool = tool(
    &["php", "-r", "require 'PhpAmqpLib/autoload.php';"],
    "php-cli php-amqplib",
);
pub const AMQP_TOOLS: SystemTool = tool(&["amqp-publish"], "amqp-tools");
pub const OPENSSL_COMMAND: SystemTool = tool(&["openssl"], "openssl");
pub const OPENSSL: SystemTool = tool(&["pkg-config", "--exists", "openssl"], "libssl-dev pkgconf");

const fn tool(check: &'static [&'static str], packages: &'static str) -> SystemTool {
    SystemTool { check, packages }
}

impl SystemTool {
    fn is_installed(self) -> bool {
        static FOUND: Mutex<BTreeSet<SystemTool>> = Mutex::new(BTreeSet::new());
        let mut found = FOUND.lock().expect("no panic while it is locked");
        let (program, words) = (self.check[0], &self.check[1..]);
        let works = || words.is_empty() || quiet(Command::new(program).args(words)).is_ok();
        found.contains(&self) || (is_in_path(program) && works() && found.insert(self))
    }
}

/// Installs the missing ones, or returns the command that the user must run.
pub fn install(tools: &[SystemTool]) -> Result<(), PrerequisiteError> {
    if missing_packages(tools).is_empty() {
        return Ok(());
    }
    let _lock = cache::lock(&paths::cache(), "apt")?;
    let missing = missing_packages(tools);
    if missing.is_empty() {
        return Ok(());
    }
    let install = format!("apt-get install -y --no-install-recommends {missing}");
    if !is_root() || !is_in_path("apt-get") {
        let remedy = format!("sudo {install}");
        return Err(PrerequisiteError::obstacle("tools are missing", remedy));
    }
    println!("tools are missing; {install}");
    // Other parts of a test run install packages, too.
    let waiting = format!("{install} -o DPkg::Lock::Timeout=1800");
    with_current_lists(|| quiet(Command::new("apt-get").args(waiting.split(' ').skip(1))))?;
    match missing_packages(tools).as_str() {
        "" => Ok(()),
        missing => Err(format!("still missing after {install}: {missing}").into()),
    }
}

/// Debian 12 has an older Go than the clients of AMQP 1.0, MQTT and streams need.
pub fn check_recent_go() -> Result<(), PrerequisiteError> {
    let words = ["list", "-f", "{{context.ReleaseTags}}", "errors"];
    let releases = captured(go().args(words).current_dir(paths::root()))?;
    match releases.contains("go1.25") {
        true => Ok(()),
        false => Err(PrerequisiteError::obstacle(
            "the clients of AMQP 1.0, MQTT and streams need Go 1.25",
            "install a current Go, and put it first in PATH",
        )),
    }
}

/// Install only what is missing: for example, `nodejs` from another origin conflicts with Debian's
/// `npm`.
fn missing_packages(tools: &[SystemTool]) -> String {
    let missing = tools.iter().filter(|tool| !tool.is_installed());
    let packages: Vec<&str> = missing.map(|tool| tool.packages).collect();
    packages.join(" ")
}

const UNPACK: &str = r#"unpack() {
    apt-get download "$@"
    for package in *.deb; do dpkg-deb --extract "$package" .; rm "$package"; done
}"#;

/// Runs a script that unpacks Debian packages with the function `unpack`. Installing them would start
/// their servers.
pub fn unpack(script: &str, into: &Path) -> Result<(), String> {
    let _lock = cache::lock(&paths::cache(), "apt")?;
    let mut shell = Command::new("sh");
    shell.args(["-ec", &format!("{UNPACK}\n{script}")]);
    with_current_lists(|| quiet(shell.current_dir(into)))
}

/// Classifies a failure of [`unpack`]. Only root can update the lists of packages, without which downloads fail.
pub fn unpack_error(reason: String) -> PrerequisiteError {
    if !is_in_path("apt-get") {
        let reason = "it uses Debian's packages, and this system has no apt-get";
        return PrerequisiteError::obstacle(reason, "docker run --privileged debian …");
    }
    match reason.lines().find_map(|line| line.strip_prefix("E: ")) {
        Some(complaint) if !is_root() => PrerequisiteError::obstacle(
            format!("apt-get download fails ({complaint})"),
            "sudo apt-get update",
        ),
        _ => PrerequisiteError::Failed(reason),
    }
}

/// If `work` fails, updates the lists of packages and repeats it.
fn with_current_lists(mut work: impl FnMut() -> Result<(), String>) -> Result<(), String> {
    match work() {
        Err(_) if is_root() => {
            quiet(Command::new("apt-get").arg("update"))?;
            work()
        }
        outcome => outcome,
    }
}

pub(super) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

fn is_in_path(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|dir| dir.join(program).is_file())
}
