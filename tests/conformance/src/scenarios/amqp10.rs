//! The clients of AMQP 1.0.
//!
//! Each step has the outcome that it expects of Troika. With `original=rabbitmq` or `original=activemq`, a program
//! runs the steps in that dialect and prints their outcomes, which `cargo xtask differential amqp10` compares.

use crate::case::ProgramLanguage::{self, Go, Java, Node, Python};
use crate::case::{Case, CaseKind, Program, ServerSetup, plain};
use crate::tier::Tier;
use crate::toolchain::{GO_AMQP10, QPID_JMS, RABBITMQ_AMQP10, ScenarioNeed};

pub struct Amqp10Program {
    pub language: ProgramLanguage,
    pub name: &'static str,
    /// See [`Program::set`].
    pub set: &'static str,
    /// The values of its argument `original`.
    pub originals: &'static [&'static str],
}

const BOTH: &[&str] = &["rabbitmq", "activemq"];

const TEAMS: &str = r#"
[[vhosts]]
name = "red"

[[vhosts]]
name = "blue"

[[users]]
name = "red"
password = "red-password"
tags = ["management"]
home = "red"

[[users]]
name = "blue"
password = "blue-password"
tags = ["management"]
permissions = [{ vhost = "blue", configure = ".*", write = ".*", read = ".*" }]
"#;

pub const PROGRAMS: [Amqp10Program; 5] = [
    program(Node, "amqp10_rhea", "", BOTH),
    program(Go, "amqp10_go_amqp", GO_AMQP10, BOTH),
    program(Go, "amqp10_rabbitmq_go", GO_AMQP10, &["rabbitmq"]),
    program(Java, "amqp10.RabbitmqJava", RABBITMQ_AMQP10, &["rabbitmq"]),
    program(Java, "amqp10.QpidJms", QPID_JMS, &["activemq"]),
];

const fn program(
    language: ProgramLanguage,
    name: &'static str,
    set: &'static str,
    originals: &'static [&'static str],
) -> Amqp10Program {
    Amqp10Program {
        language,
        name,
        set,
        originals,
    }
}

pub fn cases() -> impl Iterator<Item = Case> {
    let ordinary = PROGRAMS.iter().map(|it| {
        let program = Program {
            language: it.language,
            program: it.name,
            set: it.set,
            arguments: Vec::new(),
        };
        Case::new(it.name, CaseKind::Program(vec![program]))
    });
    let teams = [(Java, "amqp10.Teams", QPID_JMS), (Python, "teams", "")];
    let teams = teams.map(|(language, program, set)| Program {
        language,
        program,
        set,
        arguments: Vec::new(),
    });
    ordinary.chain([
        Case {
            settings: TEAMS,
            ..Case::new("teams", CaseKind::Program(teams.into()))
        },
        Case {
            setup: ServerSetup::Encrypted,
            ..plain(Node, "amqp10_tls")
        },
        Case {
            needs: &[ScenarioNeed::RabbitmqPython],
            tier: Tier::All,
            ..plain(Python, "amqp10_rabbitmq_python")
        },
    ])
}
