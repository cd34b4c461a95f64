//! Clients of all protocols log in by outside backends.

use crate::case::{Case, CaseKind, Program, ProgramLanguage, ServerSetup};
use crate::toolchain::QPID_JMS;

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
        needs: &[],
        ..Case::new("logins by backends", CaseKind::Program(programs.into()))
    }
}
