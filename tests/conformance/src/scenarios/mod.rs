//! The list of scenarios, with their programs and client versions.

mod access;
mod activemq_xml;
pub mod amqp10;
mod broker_conf;
pub mod compared;
pub mod compared_rocketmq;
mod cross_protocol;
pub mod follower;
mod guide_pages;
mod logins;
pub mod mqtt;
mod portable;
mod rocketmq_clients;
mod short;
mod stomp;
pub mod stream;
#[cfg(test)]
mod tests;
mod tiers;
mod tokens;
mod twins;

use crate::case::{
    Case, CaseKind, ClientLocation, Program, ProgramLanguage, ScarceResource, ServerSetup, java,
    plain, with_argument,
};
use crate::cluster;
use crate::never_lose::BrokerLoad;
use crate::suites::{self, PackageSuite};
use crate::tier::Tier;
use crate::toolchain::{JAKARTA, OTEL_AGENT};
use crate::toolchain::{ScenarioNeed, system};

use guide_pages::GUIDES;
pub use short::SHORT_RUN;

const PYTHON: &[&str] = &[
    "amqp_basics",
    "amqp_queues",
    "amqp_routing",
    "amqp_exchange_types",
    "amqp_delayed",
    "amqp_deduplication",
    "amqp_events",
    "amqp_errors",
    "amqp_lifetimes",
    "amqp_length_limits",
    "amqp_priorities",
    "amqp_streams",
    "amqp_stream_takeover",
    "amqp_heartbeats",
    "amqp_refusals",
    "amqp_promises",
    "amqp_quorum",
    "safe_defaults",
    "amqp_transactions",
    "celery_tasks",
    "kombu_client",
    "aio_pika_client",
    "amqp_threads",
    "management_tool",
    "activemq_api",
];

/// Scripts of `python/differential/http`, whose answers must be those of RabbitMQ's HTTP API.
const DIFFERENTIAL_HTTP: &[&str] = &["access", "node", "objects", "streams"];

/// Scripts of `python/differential/activemq`, whose answers must be those of ActiveMQ's HTTP API.
const DIFFERENTIAL_ACTIVEMQ: &[&str] = &["jolokia", "messages"];

/// Scripts of `python/differential/amqp`, whose answers must be those of RabbitMQ.
const DIFFERENTIAL: &[&str] = &[
    "arguments",
    "channels",
    "consuming",
    "dead_letters",
    "exchange_types",
    "exchanges",
    "frames",
    "handshake",
    "length_limits",
    "lifetimes",
    "permissions",
    "policies",
    "priorities",
    "publishing",
    "queues",
    "quorum_queues",
    "reply_to",
    "routing",
    "streams",
    "transactions",
    "virtual_hosts",
];

/// Programs of `node/`.
const NODE: &[&str] = &["amqplib"];

/// Programs of `go/`.
const GO: &[&str] = &["amqp091", "rabbit_hole"];

/// Programs of `ruby/`.
const RUBY: &[&str] = &["bunny"];

/// Programs of `php/`.
const PHP: &[&str] = &["php_amqplib"];

const AMQP: &[&str] = &[
    "amqp.Basics",
    "amqp.Confirms",
    "amqp.Transactions",
    "amqp.Recovery",
    "amqp.Tutorials",
];

const OPENWIRE: &[&str] = &[
    "openwire.MessageTypes",
    "openwire.AckModes",
    "openwire.Transactions",
    "openwire.Xa",
    "openwire.XaReplay",
    "openwire.TempAndAdvisories",
    "openwire.Topics",
    "openwire.QueueFeatures",
    "openwire.Groups",
    "openwire.Failover",
    "openwire.Credentials",
    "openwire.Closing",
    "openwire.Listeners",
    "openwire.Texts",
    "openwire.Rollbacks",
    "openwire.RollbacksAndFailover",
    "openwire.Scheduler",
];

/// Scenarios that the oldest client version passes against the original broker. It fails the
/// others: it does not send the last delivered message id when a connection closes.
const OPENWIRE_OLD: &[&str] = &[
    "openwire.TempAndAdvisories",
    "openwire.Topics",
    "openwire.QueueFeatures",
    "openwire.Listeners",
    "openwire.Failover",
    "openwire.Credentials",
];

/// Wire format options for repeated runs of some OpenWire scenarios.
const OPENWIRE_WIRES: [(&str, &str); 4] = [
    ("loose", "wireFormat.tightEncodingEnabled=false"),
    ("uncached", "wireFormat.cacheEnabled=false"),
    (
        "loose uncached",
        "wireFormat.tightEncodingEnabled=false&wireFormat.cacheEnabled=false",
    ),
    ("old", "wireFormat.version=9"),
];

const ROCKETMQ: &[&str] = &[
    "rocketmq.Sending",
    "rocketmq.TagFilter",
    "rocketmq.SqlFilter",
    "rocketmq.Ordered",
    "rocketmq.Broadcasting",
    "rocketmq.Rebalance",
    "rocketmq.Retry",
    "rocketmq.Delay",
    "rocketmq.Transactions",
    "rocketmq.Offsets",
    "rocketmq.KeptOffsets",
    "rocketmq.Pull",
    "rocketmq.Queries",
    "rocketmq.DeadLetters",
    "rocketmq.RequestReply",
    "rocketmq.Administered",
    "rocketmq.Dashboard",
];

/// 48 MB, soon too little for the messages in volatile queues, which are not spilled to disk.
const SMALL_MEMORY: &[(&str, &str)] = &[
    ("TROIKA__LIMITS__MEMORY_BYTES", "50331648"),
    ("TROIKA__LIMITS__VOLATILE_BYTES", "536870912"),
];

/// 8 MB, which the process always exceeds, so that only its messages raise and end the alarm. A larger limit is within
/// the size of the program's own pages, and the kernel can drop those at any time.
const LEAST_MEMORY: &[(&str, &str)] = &[
    ("TROIKA__LIMITS__MEMORY_BYTES", "8388608"),
    ("TROIKA__LIMITS__VOLATILE_BYTES", "536870912"),
];

/// Each message queue keeps little more than a page of 512 messages.
const SHORT_RETENTION: &[(&str, &str)] = &[("TROIKA__RETENTION__PARTITION_BYTES", "100000")];

/// Space for a few segments: 448 MB.
const SMALL_DISK: &[(&str, &str)] = &[("FORGETFUL_BYTES", "469762048")];

/// Durable changes are answered late.
const SLOW_DISK: &[(&str, &str)] = &[("FORGETFUL_SYNC_MS", "1500")];

/// The beginnings of the names of the longest cases, from a minute down to ten seconds.
const LONGEST: &[&str] = &[
    "cluster rounds",
    "cluster of two, rounds",
    "amqp_shovel_rounds",
    "cluster faults",
    "cluster soak",
    "cluster keeps three teams",
    "cluster of two",
    "networks.",
    "console",
    "token_provider",
    "guides",
    "ansible",
    "guide docs/examples",
    "guide README",
    "guide docs/start",
    "guide docs/switch/",
    "rocketmq.Standby",
    "rocketmq.Transactions",
    "differential amqp handshake",
    "differential amqp quorum_queues",
    "rocketmq.",
    "remote access",
    "cluster",
    "hostile",
    "prometheus",
    "amqp_tls",
    "differential http",
    "bunny",
    "logins by backends",
    "differential files",
    "amqp_migration",
    "migration_watch",
    "amqp_shovels",
    "shovels with",
    "otel_traces",
    "migration from",
    "differential amqp channels",
    "amqp_channels",
    "starter.",
    "rocketmq5.",
    "follower: ",
];

/// All cases. The longest come first, so that a run does not end with a single busy job.
pub fn cases() -> Vec<Case> {
    let mut cases = by_subject();
    for case in &mut cases {
        case.tier = tiers::lowest(case);
    }
    cases.extend(follower::cases());
    cases.sort_by_key(|case| {
        let rank = LONGEST
            .iter()
            .position(|start| case.name.starts_with(start));
        (case.tier > Tier::Short, rank.unwrap_or(LONGEST.len()))
    });
    cases
}

fn by_subject() -> Vec<Case> {
    let mut cases = vec![portable::case()];
    for set in ["rocketmq-4.9", "rocketmq-5.3"] {
        for class in ROCKETMQ {
            cases.push(java(class, set));
        }
    }
    cases.push(with_argument(
        java("rocketmq5.Recall", "rocketmq-grpc"),
        "kill=true",
    ));
    let sources = concat!(
        "sources=",
        env!("CARGO_MANIFEST_DIR"),
        "/../../crates/runtime/grpc/src/proto"
    );
    cases.push(Case {
        name: "rocketmq5.GrpcTypes rocketmq-grpc".into(),
        ..with_argument(java("rocketmq5.GrpcTypes", "rocketmq-grpc"), sources)
    });
    cases.push(java("rocketmq5.ReserveTime", "rocketmq-grpc"));
    for set in ["rocketmq-4.4", "rocketmq-4.9", "rocketmq-5.5"] {
        cases.push(java("rocketmq.Mqadmin", set));
    }
    let trimmed = Program {
        language: ProgramLanguage::Java,
        program: "rocketmq.Queries",
        set: "rocketmq-5.3",
        arguments: vec!["trimmed=true".into()],
    };
    cases.push(Case {
        environment: SHORT_RETENTION,
        ..Case::new("rocketmq.Queries trimmed", CaseKind::Program(vec![trimmed]))
    });
    for set in ["openwire-5.15", "openwire-5.18"] {
        for &class in OPENWIRE {
            cases.push(java(class, set));
        }
        for (label, options) in OPENWIRE_WIRES {
            for class in ["openwire.MessageTypes", "openwire.Topics"] {
                let program = Program {
                    language: ProgramLanguage::Java,
                    program: class,
                    set,
                    arguments: vec![format!("options={options}")],
                };
                let label = format!("{class} {set} {label}");
                cases.push(Case::new(label, CaseKind::Program(vec![program])));
            }
        }
    }
    for set in ["openwire-5.15", "openwire-5.18"] {
        cases.push(java("filters.Selectors", set));
    }
    cases.push(Case {
        settings: include_str!("../../settings/virtual_destinations.toml"),
        ..java("openwire.VirtualDestinations", "openwire-5.18")
    });
    cases.push(Case {
        settings: include_str!("../../settings/scheduled_routing.toml"),
        ..java("openwire.ScheduledRouting", "openwire-5.18")
    });
    cases.push(Case {
        tier: Tier::Long,
        ..with_argument(java("openwire.Scheduler", "openwire-5.18"), "cron=yes")
    });
    cases.push(java("filters.Sql92", "rocketmq-5.3"));
    cases.push(java("rocketmq5.Pop", "rocketmq-grpc"));
    for &class in OPENWIRE_OLD {
        cases.push(java(class, "openwire-5.9"));
    }
    cases.push(Case {
        settings: include_str!("../../settings/policies.toml"),
        ..java("openwire.Policies", "openwire-5.18")
    });
    for class in [
        "openwire.MessageTypes",
        "openwire.Transactions",
        "openwire.Topics",
        "openwire.Xa",
        "openwire.Scheduler",
    ] {
        cases.extend(["openwire-5.7", JAKARTA].map(|set| java(class, set)));
    }
    cases.push(java("openwire.XaReplay", JAKARTA));
    cases.push(java("openwire.Spring", "openwire-spring"));
    cases.push(java("openwire.XaDestinations", "openwire-5.18"));
    cases.push(java("xa.Managed", "openwire-boot-xa"));
    cases.push(java("amqp.Spring", "amqp-spring"));
    cases.push(java("management.Hop", "management-5"));
    for set in ["amqp-boot-3.5", "amqp-boot-4.2"] {
        cases.push(java("boot.Application", set));
    }
    for &class in AMQP {
        cases.push(java(class, "amqp-5"));
    }
    for (language, programs) in [
        (ProgramLanguage::Python, PYTHON),
        (ProgramLanguage::Node, NODE),
        (ProgramLanguage::Go, GO),
        (ProgramLanguage::Ruby, RUBY),
        (ProgramLanguage::Php, PHP),
    ] {
        cases.extend(programs.iter().map(|program| plain(language, program)));
    }
    cases.extend(
        DIFFERENTIAL
            .iter()
            .map(|script| differential("amqp", script)),
    );
    cases.extend(
        DIFFERENTIAL_HTTP
            .iter()
            .map(|script| differential("http", script)),
    );
    cases.extend(
        DIFFERENTIAL_ACTIVEMQ
            .iter()
            .map(|script| differential("activemq", script)),
    );
    cases.extend(suites::ALL.iter().map(suite));
    let guide = |page: &&'static str| Case::new(format!("guide {page}"), CaseKind::Guide(page));
    cases.extend(GUIDES.iter().map(guide));
    cases.extend(tokens::cases());
    let reset = [
        (
            ProgramLanguage::Java,
            "rocketmq.ResetInConsole",
            "rocketmq-5.3",
        ),
        (ProgramLanguage::Node, "reset_console", ""),
    ];
    let reset = reset.map(|(language, program, set)| Program {
        language,
        program,
        set,
        arguments: Vec::new(),
    });
    cases.push(Case {
        needs: &[ScenarioNeed::Tool(system::CHROMIUM)],
        ..Case::new("reset_console", CaseKind::Program(reset.into()))
    });
    // These run in a browser.
    for program in [
        "console",
        "forms_console",
        "guides",
        "stomp_browser",
        "jms_console",
        "messages_console",
        "rocketmq_console",
    ] {
        cases.push(Case {
            needs: &[ScenarioNeed::Tool(system::CHROMIUM)],
            ..plain(ProgramLanguage::Node, program)
        });
    }
    cases.push(Case {
        environment: &[("TROIKA__LIMITS__MEMORY_BYTES", "134217728")],
        setup: ServerSetup::Asked,
        ..plain(ProgramLanguage::Python, "amqp_memory_share")
    });
    cases.push(Case {
        environment: LEAST_MEMORY,
        ..plain(ProgramLanguage::Python, "amqp_blocked")
    });
    cases.push(Case {
        environment: SLOW_DISK,
        setup: ServerSetup::Forgetful,
        ..plain(ProgramLanguage::Python, "amqp_channels")
    });
    for case in [
        plain(ProgramLanguage::Python, "amqp_standby"),
        java("amqp.Recovery", "amqp-5"),
        java("openwire.Failover", "openwire-5.18"),
        java("rocketmq.Standby", "rocketmq-4.9"),
        java("rocketmq.Standby", "rocketmq-5.3"),
    ] {
        cases.push(Case {
            name: format!("{} standby", case.name),
            setup: ServerSetup::Pair,
            ..case
        });
    }
    cases.extend(twins::cases());
    cases.push(logins::case());
    cases.extend(logins::with_directory());
    cases.extend(logins::with_services());
    for file in [
        "amqp_vhosts",
        "amqp_tenants",
        "amqp_definitions",
        "amqp_migration",
        "migration_watch",
        "amqp_permissions",
        "amqp_policies",
        "pauses",
        "order_by_key",
        "amqp_shovels",
        "bridge_dialling",
        "amqp_federation",
    ] {
        cases.push(Case {
            setup: ServerSetup::Asked,
            ..plain(ProgramLanguage::Python, file)
        });
    }
    cases.push(Case {
        setup: ServerSetup::Asked,
        needs: &[
            ScenarioNeed::OpenTelemetry,
            ScenarioNeed::Jars(OTEL_AGENT),
            ScenarioNeed::JavaClasses,
        ],
        ..plain(ProgramLanguage::Python, "otel_traces")
    });
    cases.push(Case {
        setup: ServerSetup::Asked,
        tier: Tier::Long,
        ..plain(ProgramLanguage::Python, "amqp_shovel_rounds")
    });
    for program in ["rocketmq.SeveralBrokers", "rocketmq.Migration"] {
        cases.push(Case {
            setup: ServerSetup::Asked,
            ..java(program, "rocketmq-5.3")
        });
    }
    let into_cluster = Program {
        language: ProgramLanguage::Java,
        program: "rocketmq.Migration",
        set: "rocketmq-5.3",
        arguments: vec!["cluster=true".into()],
    };
    cases.push(Case {
        setup: ServerSetup::Asked,
        tier: Tier::Long,
        ..Case::new(
            "rocketmq.Migration into a cluster",
            CaseKind::Program(vec![into_cluster]),
        )
    });
    // Only this set has the clients of all three protocols.
    cases.push(Case {
        name: "shovels with OpenWire and RocketMQ".into(),
        setup: ServerSetup::Asked,
        needs: &[ScenarioNeed::Tool(system::OPENSSL_COMMAND)],
        ..java("ends.ForeignEnds", "compile")
    });
    cases.push(Case {
        name: "migration from ActiveMQ".into(),
        setup: ServerSetup::Asked,
        ..java("ends.Migration", "compile")
    });
    cases.push(Case {
        needs: &[ScenarioNeed::Tool(system::AMQP_TOOLS)],
        ..plain(ProgramLanguage::Python, "amqp_tools")
    });
    cases.push(Case {
        name: "prometheus".into(),
        needs: &[ScenarioNeed::Prometheus],
        ..plain(ProgramLanguage::Python, "metrics")
    });
    let networks = |tier| Case {
        setup: ServerSetup::Asked,
        client_location: ClientLocation::Remote("access.anonymous_networks = '10.77.0.0/24'"),
        tier,
        ..java("networks.Networks", "openwire-5.18")
    };
    cases.push(networks(Tier::Ci));
    cases.extend(
        [
            "shapes=chain,ring,attributes,encrypted,election",
            "shapes=rounds",
        ]
        .map(|it| with_argument(networks(Tier::Long), it)),
    );
    cases.push(Case {
        needs: &[ScenarioNeed::Ansible],
        setup: ServerSetup::Asked,
        ..plain(ProgramLanguage::Python, "ansible_collection")
    });
    cases.push(Case::new("hostile clients", CaseKind::Hostile));
    cases.extend(cluster::scenarios().map(|scenario| Case {
        setup: scenario.setup,
        tier: if scenario.is_long {
            Tier::Long
        } else {
            Tier::Ci
        },
        ..Case::new(
            format!("cluster {}", scenario.name),
            CaseKind::Cluster(scenario),
        )
    }));
    cases.extend(encrypted());
    access::access(&mut cases);
    activemq_xml::activemq_xml(&mut cases);
    cases.push(broker_conf::case());
    cases.extend(amqp10::cases());
    cases.extend(mqtt::PROGRAMS.iter().map(mqtt::MqttProgram::case));
    cases.push(mqtt::with_settings());
    cases.extend(mqtt::applications());
    cases.extend(stream::cases());
    cases.extend(stomp::cases());
    cases.extend(stomp::differential_cases());
    cases.extend(rocketmq_clients::cases());
    cross_protocol::declared_queues(&mut cases);
    cross_protocol::matrix(&mut cases);
    cross_protocol::counters(&mut cases);
    cases.push(plain(ProgramLanguage::Python, "timelines"));
    for (class, jars) in [
        ("openwire.OrderByKey", "openwire-5.18"),
        ("openwire.PausedQueue", "openwire-5.18"),
        ("rocketmq.PausedGroup", "rocketmq-5.3"),
    ] {
        cases.push(Case {
            setup: ServerSetup::Asked,
            ..java(class, jars)
        });
    }
    cases.push(Case {
        name: "never_lose destinations".into(),
        setup: ServerSetup::Forgetful,
        ..plain(ProgramLanguage::Python, "confirmed_destinations")
    });
    for (label, what, machine, environment) in [
        (
            "full disk",
            CaseKind::Full(ScarceResource::Disk),
            ServerSetup::Forgetful,
            SMALL_DISK,
        ),
        (
            "never_lose",
            CaseKind::NeverLose(BrokerLoad::Protocols),
            ServerSetup::Ordinary,
            &[][..],
        ),
        (
            "never_lose standby",
            CaseKind::NeverLose(BrokerLoad::Protocols),
            ServerSetup::Pair,
            &[],
        ),
        (
            "never_lose forgetful",
            CaseKind::NeverLose(BrokerLoad::Protocols),
            ServerSetup::Forgetful,
            &[],
        ),
        (
            "never_lose queue options",
            CaseKind::NeverLose(BrokerLoad::QueueOptions),
            ServerSetup::Ordinary,
            &[],
        ),
        (
            "never_lose queue options forgetful",
            CaseKind::NeverLose(BrokerLoad::QueueOptions),
            ServerSetup::Forgetful,
            &[],
        ),
        (
            "never_lose streams forgetful",
            CaseKind::NeverLose(BrokerLoad::Stream),
            ServerSetup::Forgetful,
            &[],
        ),
        (
            "never_lose XA forgetful",
            CaseKind::NeverLose(BrokerLoad::Xa),
            ServerSetup::Forgetful,
            &[],
        ),
        (
            "never_lose POP forgetful",
            CaseKind::NeverLose(BrokerLoad::Pop),
            ServerSetup::Forgetful,
            &[],
        ),
        (
            "never_lose lying",
            CaseKind::NeverLose(BrokerLoad::Protocols),
            ServerSetup::IgnoresSyncs,
            &[],
        ),
        (
            "full memory",
            CaseKind::Full(ScarceResource::Memory),
            ServerSetup::Ordinary,
            SMALL_MEMORY,
        ),
    ] {
        cases.push(Case {
            environment,
            setup: machine,
            ..Case::new(label, what)
        });
    }
    cases
}

/// Clients that use TLS.
fn encrypted() -> impl Iterator<Item = Case> {
    let checked = [
        Case {
            needs: &[ScenarioNeed::Tool(system::OPENSSL_COMMAND)],
            ..plain(ProgramLanguage::Python, "amqp_tls")
        },
        java("amqp.Encrypted", "amqp-5"),
        java("openwire.Encrypted", "openwire-5.15"),
        java("openwire.Encrypted", "openwire-5.18"),
        with_argument(java("rocketmq.Encrypted", "rocketmq-4.9"), "trust=ca"),
        with_argument(java("rocketmq.Encrypted", "rocketmq-5.3"), "trust=ca"),
    ];
    let checked = checked.into_iter().map(|case| Case {
        setup: ServerSetup::Encrypted,
        ..case
    });
    // The default of RocketMQ's clients and brokers.
    let unchecked = ["rocketmq-4.9", "rocketmq-5.3"].into_iter();
    let unchecked =
        unchecked.map(|set| with_argument(java("rocketmq.Encrypted", set), "trust=any"));
    checked.chain(unchecked)
}

fn suite(suite: &'static PackageSuite) -> Case {
    Case {
        client_location: ClientLocation::ServerMachine(suite.configuration()),
        tier: suite.tier(),
        ..Case::new(format!("suite {}", suite.name()), CaseKind::Suite(suite))
    }
}

fn differential(api: &str, script: &str) -> Case {
    let player = Program {
        language: ProgramLanguage::Python,
        program: match api {
            "http" => "differential/compare_http",
            "files" => "differential/compare_files",
            "activemq" => "differential/compare_activemq",
            "stomp" | "stomp_activemq" => "differential/compare_stomp",
            _ => "differential/compare",
        },
        set: "",
        arguments: vec![format!("script={script}"), format!("folder={api}")],
    };
    let label = format!("differential {api} {script}");
    Case {
        setup: ServerSetup::Asked,
        ..Case::new(label, CaseKind::Program(vec![player]))
    }
}
