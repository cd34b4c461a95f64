//! The clients of RabbitMQ's stream protocol.
//!
//! Each step has the outcome that it expects of Troika. With `original=rabbitmq`, a program prints the outcomes, which
//! `cargo xtask differential stream` compares.

use crate::case::ProgramLanguage::{self, Go, Java, Node, Python};
use crate::case::{Case, CaseKind, ClientLocation, Program, ServerSetup, plain, with_argument};
use crate::toolchain::STREAM_CLIENTS;

pub struct StreamProgram {
    pub language: ProgramLanguage,
    pub name: &'static str,
    /// See [`Program::set`].
    pub set: &'static str,
}

pub const PROGRAMS: [StreamProgram; 4] = [
    program(Python, "stream_frames", ""),
    program(Python, "stream_rstream", ""),
    program(Go, "stream_go", STREAM_CLIENTS),
    program(Java, "stream.StreamClient", STREAM_CLIENTS),
];

/// The user of a server with a certificate, too. Nothing tells the server its address.
const ONLY_A_USER: &str = "[[users]]\nname = 'bob'\npassword = 'sesame'";

const fn program(
    language: ProgramLanguage,
    name: &'static str,
    set: &'static str,
) -> StreamProgram {
    StreamProgram {
        language,
        name,
        set,
    }
}

impl StreamProgram {
    pub fn case(&self, arguments: &[&str]) -> Case {
        let program = Program {
            language: self.language,
            program: self.name,
            set: self.set,
            arguments: arguments.iter().map(ToString::to_string).collect(),
        };
        Case::new(self.name, CaseKind::Program(vec![program]))
    }
}

pub fn cases() -> Vec<Case> {
    let [frames, clients @ ..] = &PROGRAMS;
    let mut cases = vec![frames.case(&[]), plain(Node, "stream_node")];
    for client in clients {
        cases.push(Case {
            setup: ServerSetup::Encrypted,
            ..client.case(&["user=bob"])
        });
        // The server is like a container, and the clients are on its host.
        cases.push(Case {
            client_location: ClientLocation::Remote(ONLY_A_USER),
            ..with_argument(client.case(&["user=bob"]), "only=forwarded")
        });
    }
    cases
}
