//! Clients of all protocols log in by outside backends.

use crate::case::{Case, CaseKind, Program, ProgramLanguage, ServerSetup, plain};
use crate::toolchain::{QPID_JMS, ScenarioNeed, system};

pub fn case() -> Case {
    let programs = [
        (ProgramLanguage::Java, "amqp10.LoginProbe", QPID_JMS),
        (ProgramLanguage::Python, "logins", ""),
    ];
    let programs = programs.map(|(language, program, set)| Program {
        language,
        program,
        set,
        arguments: Vec::new(),
    });
    Case {
        setup: ServerSetup::Asked,
        needs: &[ScenarioNeed::Slapd],
        ..Case::new("logins by backends", CaseKind::Program(programs.into()))
    }
}

/// The HTTP APIs while a backend fails, and whom the server and the commands trust when they dial.
pub fn with_services() -> [Case; 2] {
    ["logins_outage", "logins_authorities"].map(|program| Case {
        setup: ServerSetup::Asked,
        ..plain(ProgramLanguage::Python, program)
    })
}

/// With a real directory: Troika's own settings, those of RabbitMQ and ActiveMQ, and connections through elections.
pub fn with_directory() -> [Case; 3] {
    ["logins_directory", "logins_tables", "logins_elections"].map(|program| Case {
        setup: ServerSetup::Asked,
        needs: &[
            ScenarioNeed::Slapd,
            ScenarioNeed::Tool(system::OPENSSL_COMMAND),
        ],
        ..plain(ProgramLanguage::Python, program)
    })
}
