//! The tests inside published client packages, unmodified.
//!
//! They are written for a broker on the default ports of the same machine. So each suite runs in
//! the network namespace of its server.

mod install;
pub mod memory_dir;

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::network::NamespacePair;
use crate::paths;
use crate::process;
use crate::program::RunningProgram;
use crate::tier::Tier;
use crate::toolchain::{self, ScenarioNeed, system};
use install::InstalledSuite;
use memory_dir::MemoryDir;

/// The server's configuration for the suites: their users, all mechanisms that they test, and the
/// virtual hosts that some of them expect.
const CONFIGURATION: &str = r#"
[amqp]
auth_mechanisms = ["PLAIN", "AMQPLAIN", "RABBIT-CR-DEMO"]

[[vhosts]]
name = "rust/http/api/client"

[[vhosts]]
name = "rust/rabbitmqadmin"

[[users]]
name = "guest"
password = "guest"
tags = ["administrator"]

[[users]]
name = "rust3"
password = "rust3"

[[users]]
name = "user"
password = "bitnami"
"#;

/// What the tests of RabbitMQ's client for AMQP 1.0 expect. `$PACKAGE` is its directory, and `$SETTINGS` our
/// folder `settings`.
const RABBITMQ_AMQP10_CONFIGURATION: &str = r#"
[tls]
certificate = "$PACKAGE/.ci/certs/server_localhost_certificate.pem"
key = "$PACKAGE/.ci/certs/server_localhost_key.pem"
client_ca = "$PACKAGE/.ci/certs/ca_certificate.pem"

[listeners]
amqps = 5671

[amqp]
auth_mechanisms = ["PLAIN", "ANONYMOUS", "EXTERNAL"]

[logins.oauth]
audience = "rabbitmq"
keys = { token-key = "$SETTINGS/suite_token_key.json" }

[[vhosts]]
name = "tls"

[[vhosts]]
name = "vhost_user_1"

[[users]]
name = "guest"
password = "guest"
tags = ["administrator"]

[[users]]
name = "O=client,CN=localhost"

[[users]]
name = "user_1"
password = "user_1"
permissions = [{ vhost = "vhost_user_1", configure = ".*", write = ".*", read = ".*" }]
"#;

/// go-amqp's tests give a login one second. On a busy machine, the first check of an Argon2id hash takes longer.
const GO_AMQP_CONFIGURATION: &str = r#"
[[users]]
name = "guest"
password_hash = "sha256$c2FsdA$NHAy7DiSA1mGbRwRjHWbg0BHoEJ2mXEN0VucONtEgqo"
tags = ["administrator"]
"#;

/// The tests of the stream client look their connections up by this host name, as their own RabbitMQ advertises it.
const RABBITMQ_STREAM_CONFIGURATION: &str = r#"
[stream]
advertised_host = "localhost"

[[users]]
name = "guest"
password = "guest"
tags = ["administrator"]
"#;

const GO_AMQP: &str = "github.com/Azure/go-amqp";
const RABBITMQ_AMQP10: &str = "github.com/rabbitmq/rabbitmq-amqp-go-client";
const RABBITMQ_STREAM: &str = "github.com/rabbitmq/rabbitmq-stream-go-client";

/// Specs of Ginkgo's suites that fail by chance, whatever the broker does. Only these get further attempts.
const CHANCY_SPECS: [&str; 4] = [
    // They race with a goroutine of the client, which stores the next offset, or still holds messages.
    "offset should not be overwritten by autocommit on consumer close",
    "Close Publishers before send is competed",
    // It waits 20 s for a client that sleeps twice for 3 to 11 s.
    "Delete the stream should close the producer",
    // Their first token expires with the present second, which can be before the login or the refresh.
    "OAuth2 Connection should (disconnect after|be alive after|use the new token)",
];

pub struct PackageSuite {
    pub package: &'static str,
    version: &'static str,
    registry: Registry,
    /// Arguments for the build of the tests.
    build: &'static [&'static str],
    /// Arguments that select the tests.
    selection: &'static [&'static str],
    /// How many tests are selected. Another number is an error, so that none is missed.
    tests: u32,
}

/// Where a package comes from, and what runs its tests.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Registry {
    Crates,
    Go,
    Python,
}

/// In the order of installation: those with the longest tests first.
pub const ALL: &[PackageSuite] = &[
    PackageSuite {
        package: RABBITMQ_STREAM,
        version: "v1.8.3",
        registry: Registry::Go,
        build: &[
            "-tags=debug",
            "./pkg/stream",
            "./pkg/ha",
            "./pkg/integration_test",
        ],
        selection: &[
            "-ginkgo.v",
            "-ginkgo.no-color",
            // These dial hosts that do not exist.
            "-ginkgo.skip=Connection No Endpoint|some not reachable end-points",
        ],
        // Go counts the specs of each package as one more, in both passes.
        tests: 252,
    },
    PackageSuite {
        package: "github.com/rabbitmq/amqp091-go",
        version: "v1.17.0",
        registry: Registry::Go,
        build: &["-tags=integration"],
        // The tests of recovery close connections by the HTTP API. Two are left out, in which the
        // client recovers from an error of its channel: on a busy machine, it can wait for ever, 4 of
        // 36 times with RabbitMQ 4.3.6 and 2 of 61 with Troika. So is one in which the client
        // closes just as its recovery begins, and can miss its own cancellation.
        selection: &[
            "-test.run=^Test(Integration|(Connection|Channel)Recovery)",
            "-test.skip=RestoresQosInEveryTopologyRecoveryMode/./ChannelError|NoInfiniteLoop|RecoveryCancelInterrupt",
        ],
        tests: 56,
    },
    PackageSuite {
        package: RABBITMQ_AMQP10,
        version: "v0.4.0",
        registry: Registry::Go,
        build: &["./pkg/rabbitmqamqp"],
        selection: &[
            "-ginkgo.v",
            "-ginkgo.no-color",
            // These dial hosts and ports that do not exist.
            "-ginkgo.skip=wrong (Host|Port|uris)|one correct uri|Environment strategy|TLS connection should fail",
        ],
        // Go counts all of Ginkgo's specs as one more, in both passes.
        tests: 167,
    },
    PackageSuite {
        package: GO_AMQP,
        version: "v1.7.0",
        registry: Registry::Go,
        build: &[],
        // The others have no broker. ReceiverModeSecond, SenderExactlyOnce and SenderNullValue fail on RabbitMQ 4.2.5
        // and ActiveMQ 5.18.3, which never settle second. Many steps have a time limit of one second.
        selection: &[
            "-test.run=^Test(Integration.*|(Multiple|Concurrent)SessionsOpenClose|.*WithCancelledContext|\
             ReceiverModeFirst|SenderExactlyOnce|ReceivingLotsOfSettledMessages|MultipleSendersSharedSession|\
             DrainingLink|SenderNullValue)$",
        ],
        tests: 17,
    },
    PackageSuite {
        package: "kombu",
        version: "5.7.0",
        registry: Registry::Python,
        build: &[],
        // Those with "failed" wait for a broker that is missing. The other allows kombu's own event loop one second
        // for two deliveries, which a busy machine exceeds.
        selection: &[
            "t/integration/test_py_amqp.py",
            "-k",
            "not failed and not test_ack_from_another_thread",
        ],
        tests: 42,
    },
    PackageSuite {
        package: "amqp",
        version: "5.4.2",
        registry: Registry::Python,
        build: &[],
        // The others need certificates that the package lacks, or dial a public host.
        selection: &["t/integration", "-k", "not ssl and not tls"],
        tests: 12,
    },
    PackageSuite {
        package: "rabbitmq_http_client",
        version: "0.93.0",
        registry: Registry::Crates,
        build: &[
            "--test=integration",
            "--no-default-features",
            "--features=async,blocking,native-tls",
        ],
        // The package itself ignores its tests of TLS. Two of the tests disturb each other when they run at the same
        // time.
        selection: &["--test-threads=1"],
        tests: 275,
    },
    // RabbitMQ's command line for the HTTP API, version 2. Its tests run the program, which uses the
    // library above.
    PackageSuite {
        package: "rabbitmqadmin",
        version: "2.35.0",
        registry: Registry::Crates,
        build: &["--test=integration"],
        selection: &[
            "--test-threads=1",
            // These give URIs unknown options, or those of TLS without TLS. Troika refuses both.
            "--skip=uri_modification",
        ],
        tests: 262,
    },
    PackageSuite {
        package: "amqprs",
        version: "2.1.5",
        registry: Registry::Crates,
        build: &["--tests"],
        // This test takes 45 s.
        selection: &["--skip=test_customized_heartbeat"],
        tests: 49,
    },
    PackageSuite {
        package: "lapin",
        version: "4.12.3",
        registry: Registry::Crates,
        build: &["--tests", "--no-default-features", "--features=tokio,smol"],
        selection: &[],
        tests: 35,
    },
];

impl PackageSuite {
    /// The last part of the package's name.
    pub fn name(&self) -> &'static str {
        self.package.rsplit('/').next().unwrap_or(self.package)
    }

    /// The `troika.toml` of its server, before [`PackageSuite::with_paths`].
    pub fn configuration(&self) -> &'static str {
        match self.package {
            RABBITMQ_AMQP10 => RABBITMQ_AMQP10_CONFIGURATION,
            GO_AMQP => GO_AMQP_CONFIGURATION,
            RABBITMQ_STREAM => RABBITMQ_STREAM_CONFIGURATION,
            _ => CONFIGURATION,
        }
    }

    pub fn with_paths(&self, configuration: &str) -> Result<String, String> {
        let source = self.install()?.source;
        let settings = paths::crate_dir().join("settings");
        let configuration = configuration.replace("$SETTINGS", &settings.to_string_lossy());
        Ok(configuration.replace("$PACKAGE", &source.to_string_lossy()))
    }

    /// The lowest tier that runs it. Building the Rust suites takes ten minutes of CPU time.
    pub fn tier(&self) -> Tier {
        match self.registry {
            Registry::Crates => Tier::All,
            Registry::Go if self.needs_recent_go() => Tier::Long,
            Registry::Go | Registry::Python => Tier::Ci,
        }
    }

    fn needs_recent_go(&self) -> bool {
        [GO_AMQP, RABBITMQ_AMQP10, RABBITMQ_STREAM].contains(&self.package)
    }

    /// What its installation and its tests need.
    pub fn prerequisites(&self) -> Vec<ScenarioNeed> {
        vec![match self.registry {
            Registry::Crates => ScenarioNeed::Tool(system::OPENSSL),
            Registry::Go if self.needs_recent_go() => ScenarioNeed::RecentGo,
            Registry::Go => ScenarioNeed::Tool(system::GO),
            Registry::Python => ScenarioNeed::PythonPackages,
        }]
    }

    /// Those below the root of a Go module, in the order of their programs.
    fn go_packages(&self) -> impl Iterator<Item = &'static str> {
        let words = self.build.iter().copied();
        words.filter(|word| word.starts_with("./"))
    }

    /// The further arguments of each pass through the programs. Together, the passes run each test once.
    fn passes(&self) -> Vec<Vec<String>> {
        if ![RABBITMQ_STREAM, RABBITMQ_AMQP10].contains(&self.package) {
            return vec![vec![]];
        }
        let chancy = CHANCY_SPECS.join("|");
        let attempts = "-ginkgo.flake-attempts=3".into();
        vec![
            vec![format!("-ginkgo.skip={chancy}")],
            vec![format!("-ginkgo.focus={chancy}"), attempts],
        ]
    }

    /// The commands that run the tests. Each prints a line for each test.
    fn commands(
        &self,
        installed: &InstalledSuite,
        pass: &[String],
    ) -> Result<Vec<Command>, String> {
        let mut commands: Vec<Command> = installed.programs.iter().map(Command::new).collect();
        if self.registry == Registry::Python {
            commands.push(toolchain::python(
                &ScenarioNeed::PythonPackages.installed()?,
            )?);
        }
        let mut packages = self.go_packages();
        for command in &mut commands {
            match self.registry {
                Registry::Crates => command
                    .env("CARGO_MANIFEST_DIR", &installed.source)
                    .env("RUST_LOG", "off")
                    // Random names of shells for `rabbitmqadmin`, which starts for each. The broker is not
                    // involved.
                    .env("PROPTEST_CASES", "4"),
                // Only go-amqp reads the variable.
                Registry::Go => command
                    .arg("-test.v")
                    .env("AMQP_BROKER_ADDR", "amqp://guest:guest@localhost"),
                Registry::Python => command.args(["-u", "-m", "pytest", "-v"]).args([
                    "-p",
                    "no:cacheprovider",
                    "-m",
                    "env",
                ]),
            };
            // Go runs tests in the directory of their package.
            let dir = installed.source.join(packages.next().unwrap_or_default());
            command.args(self.selection).args(pass).current_dir(dir);
        }
        Ok(commands)
    }

    /// Runs the tests on the server's machine.
    pub fn run(
        &self,
        network: Option<&NamespacePair>,
        authorities: &Authorities,
        memory: Option<&MemoryDir>,
    ) -> Result<String, String> {
        let network = network.ok_or("a suite needs a server in its own network")?;
        let (mut tests, mut failures) = (0, Vec::new());
        let mut installed = self.install()?;
        for program in &mut installed.programs {
            *program = MemoryDir::program(memory, program);
        }
        let mut commands = Vec::new();
        for pass in self.passes() {
            commands.extend(self.commands(&installed, &pass)?);
        }
        for mut command in commands {
            authorities.set(&mut command);
            let mut running = RunningProgram::start(network.at_server(command), ends_a_test)?;
            if !running.finish() {
                // The runners name the failed tests anywhere in their output. Go says why in the line before.
                let failed = running
                    .output
                    .windows(2)
                    .filter(|lines| has_failed(&lines[1]));
                failures.extend(failed.flatten().cloned());
                failures.push(running.tail());
            }
            tests += running.output.iter().map(|line| passed(line)).sum::<u32>();
        }
        if !failures.is_empty() {
            return Err(failures.join("\n"));
        }
        if tests == self.tests {
            Ok(format!(", {tests} tests"))
        } else {
            Err(format!("{tests} tests ran, not {}", self.tests))
        }
    }
}

/// The authorities that clients trust: a single one, although no suite uses TLS. Otherwise, each start of
/// `rabbitmqadmin` reads the 140 of the system, which is three quarters of its work.
pub struct Authorities(PathBuf);

impl Authorities {
    /// Creates one in a directory.
    pub fn create(troika: &Path, dir: &Path) -> Result<Authorities, String> {
        let dir = dir.join("tls");
        process::output(Command::new(troika).arg("certificates").arg(&dir))?;
        Ok(Authorities(dir))
    }

    fn set(&self, command: &mut Command) {
        command.env("SSL_CERT_FILE", self.0.join("ca.pem"));
        command.env("SSL_CERT_DIR", &self.0);
    }
}

/// Whether a runner has finished a test. Go reports the parts of a test at its end, so there the start
/// of the next part counts.
fn ends_a_test(line: &str) -> bool {
    let of_rust = line.starts_with("test ") && line.contains(" ... ");
    let of_go = line.starts_with("=== RUN") || line.starts_with("--- ");
    let of_ginkgo = line.starts_with('•');
    of_rust || of_go || of_ginkgo || line.contains(".py::")
}

/// Whether a line names a failed test: `test NAME ... FAILED` of cargo, `FAILED NAME` of pytest,
/// `--- FAIL: NAME` of Go, `[FAIL] NAME` and `[FAILED] REASON` of Ginkgo.
fn has_failed(line: &str) -> bool {
    ["--- FAIL", "FAILED ", "  [FAIL"]
        .iter()
        .any(|start| line.starts_with(start))
        || line.ends_with("... FAILED")
}

/// The number of passed tests that a line reports: `test result: ok. 3 passed; …` of cargo,
/// `=== 12 passed, …` of pytest, `--- PASS: …` of Go for each test, `SUCCESS! -- 9 Passed | …` of Ginkgo.
fn passed(line: &str) -> u32 {
    if line.starts_with("--- PASS") {
        return 1;
    }
    let line = line.trim_start_matches("test result: ok. ");
    let line = line.trim_start_matches("SUCCESS! -- ");
    let line = line.trim_start_matches(['=', ' ']);
    let (number, rest) = line.split_once(' ').unwrap_or_default();
    match number.parse() {
        Ok(number) if rest.to_lowercase().starts_with("passed") => number,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::{ends_a_test, passed};

    #[test]
    fn results_of_all_runners_are_read() {
        let cargo = "test result: ok. 34 passed; 0 failed; 0 ignored; finished in 2.25s";
        assert_eq!(passed(cargo), 34);
        assert_eq!(passed("=== 12 passed, 51 deselected in 0.34s ==="), 12);
        assert_eq!(passed("--- PASS: TestIntegrationOpenClose (0.00s)"), 1);
        assert_eq!(
            passed("    --- PASS: TestRead/one_part_of_a_test (0.00s)"),
            0
        );
        assert_eq!(passed("SUCCESS! -- 9 Passed | 0 Failed | 2 Skipped"), 9);
        assert_eq!(passed("running 3 tests"), 0);
    }

    #[test]
    fn only_tests_are_progress() {
        for (line, is_progress) in [
            ("test queues::declare ... ok", true),
            (
                "test queues::declare has been running for over 60 seconds",
                false,
            ),
            (
                "t/integration/test_rmq.py::test_connect PASSED [  8%]",
                true,
            ),
            ("=== RUN   TestIntegrationOpenClose", true),
            ("• [0.144 seconds]", true),
            ("    recovery_test.go:12: reconnecting", false),
        ] {
            assert_eq!(ends_a_test(line), is_progress, "{line}");
        }
    }
}
