//! STOMP clients, alone and with clients of other protocols.

use crate::case::{Case, CaseKind, Program, ProgramLanguage, ServerSetup, plain};
use crate::never_lose::BrokerLoad;
use crate::toolchain::{ScenarioNeed, system};

pub fn cases() -> [Case; 7] {
    let with_jms = [
        (
            ProgramLanguage::Java,
            "openwire.StompService",
            "openwire-5.18",
        ),
        (ProgramLanguage::Python, "stomp_to_jms", ""),
    ];
    let with_jms = with_jms.map(|(language, program, set)| Program {
        language,
        program,
        set,
        arguments: Vec::new(),
    });
    [
        plain(ProgramLanguage::Python, "stomp_python"),
        plain(ProgramLanguage::Go, "stomp_go"),
        Case {
            needs: &[ScenarioNeed::Tool(system::RUBY_STOMP)],
            ..plain(ProgramLanguage::Ruby, "stomp_ruby")
        },
        Case {
            environment: &[("TROIKA__LISTENERS__STOMP_DIALECT", "rabbitmq")],
            ..plain(ProgramLanguage::Python, "stomp_rabbitmq")
        },
        Case {
            setup: ServerSetup::Encrypted,
            ..plain(ProgramLanguage::Python, "stomp_tls")
        },
        Case::new("stomp_to_jms", CaseKind::Program(with_jms.into())),
        Case {
            setup: ServerSetup::Forgetful,
            ..Case::new(
                "never_lose stomp_load",
                CaseKind::NeverLose(BrokerLoad::Stomp),
            )
        },
    ]
}
