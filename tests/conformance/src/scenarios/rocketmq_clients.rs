//! RocketMQ's clients besides the current Java clients for remoting.

use crate::case::{Case, CaseKind, ClientLocation, Program, ProgramLanguage, java, plain};
use crate::tier::Tier;
use crate::toolchain::GO_ROCKETMQ5;

/// A check of a transaction comes after seconds, and does not give up on a busy machine.
pub const QUICK_CHECKS: &str = "
[rocketmq]
transaction_timeout_ms = 3000
transaction_check_interval_ms = 2000
transaction_check_max = 100
";

pub const KEYS_NEEDED: &str = r#"
[access]
anonymous_networks = []

[[users]]
name = "ann"
password = "sesame"
secret_key = "signing secret"
"#;

/// Each team has an administrator, who creates its other users.
const TWO_TEAMS: &str = r#"
[access]
anonymous_networks = []

[rocketmq]
transaction_timeout_ms = 1000
transaction_check_interval_ms = 1000
transaction_check_max = 100

[[users]]
name = "red"
password = "sesame"
secret_key = "secret of red"
tags = ["administrator"]
home = "red"
permissions = [{ vhost = "red", configure = ".*", write = ".*", read = ".*" }]

[[users]]
name = "blue"
password = "sesame"
secret_key = "secret of blue"
tags = ["administrator"]
home = "blue"
permissions = [{ vhost = "blue", configure = ".*", write = ".*", read = ".*" }]
"#;

/// For clients on another machine, with quick checks.
const OPEN_NETWORK: &str = r#"
[access]
anonymous_networks = ["10.77.0.0/24"]

[[users]]
name = "guest"
password = "guest"

[rocketmq]
transaction_timeout_ms = 3000
transaction_check_interval_ms = 2000
transaction_check_max = 100
"#;

/// What the client 4.4 can do, and the lowest tier that runs it.
const OLD_JAVA: [(&str, Tier); 6] = [
    ("rocketmq.Sending", Tier::Ci),
    ("rocketmq.Ordered", Tier::All),
    ("rocketmq.Transactions", Tier::All),
    ("rocketmq.Retry", Tier::Long),
    ("rocketmq.Delay", Tier::Long),
    ("rocketmq.Broadcasting", Tier::Long),
];

pub fn cases() -> Vec<Case> {
    let old = OLD_JAVA.map(|(class, tier)| Case {
        tier,
        ..java(class, "rocketmq-4.4")
    });
    let others = [
        plain(ProgramLanguage::Go, "rocketmq_go"),
        java("starter.RocketmqSpring", "rocketmq-spring"),
    ];
    let others = others.map(|case| Case {
        settings: QUICK_CHECKS,
        ..case
    });
    let all = old.into_iter().chain(others).chain(grpc());
    all.chain(priorities_and_lite_topics()).collect()
}

fn priorities_and_lite_topics() -> [Case; 2] {
    let go = Program {
        language: ProgramLanguage::Go,
        program: "rocketmq_lite_go",
        set: GO_ROCKETMQ5,
        arguments: Vec::new(),
    };
    [
        java("rocketmq5.GrpcLite", "rocketmq-grpc"),
        Case::new(go.program, CaseKind::Program(vec![go])),
    ]
}

fn grpc() -> [Case; 5] {
    [
        plain(ProgramLanguage::Python, "rocketmq_leases"),
        Case {
            settings: QUICK_CHECKS,
            ..java("rocketmq5.GrpcClient", "rocketmq-grpc")
        },
        Case {
            client_location: ClientLocation::Remote(KEYS_NEEDED),
            ..java("rocketmq5.GrpcAccess", "rocketmq-grpc")
        },
        Case {
            client_location: ClientLocation::Remote(TWO_TEAMS),
            ..java("rocketmq5.Teams", "rocketmq-grpc")
        },
        // In a network of its own: the client connects a UDP socket to a public address to find its own.
        Case {
            client_location: ClientLocation::Remote(OPEN_NETWORK),
            ..plain(ProgramLanguage::Python, "rocketmq_grpc")
        },
    ]
}
