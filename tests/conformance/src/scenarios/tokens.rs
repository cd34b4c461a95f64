//! Access tokens of OAuth 2: their size, renewal and expiry in each protocol, and a real provider.

use crate::case::{Case, ProgramLanguage, ServerSetup, java, plain};
use crate::toolchain::{RABBITMQ_AMQP10, STREAM_CLIENTS, ScenarioNeed, system};

pub fn cases() -> impl Iterator<Item = Case> {
    let python = || plain(ProgramLanguage::Python, "token_clients");
    let own_tokens = [
        python(),
        Case {
            name: "token_clients with RabbitMQ's STOMP".into(),
            environment: &[("TROIKA__LISTENERS__STOMP_DIALECT", "rabbitmq")],
            ..python()
        },
        java("amqp10.TokenRenewal", RABBITMQ_AMQP10),
        java("stream.TokenRenewal", STREAM_CLIENTS),
        java("openwire.TokenExpiry", "openwire-5.18"),
    ];
    let own_tokens = own_tokens.map(|case| Case {
        settings: include_str!("../../settings/tokens.toml"),
        ..case
    });
    own_tokens.into_iter().chain([Case {
        needs: &[ScenarioNeed::Tool(system::CHROMIUM)],
        setup: ServerSetup::Asked,
        ..plain(ProgramLanguage::Node, "token_provider")
    }])
}
