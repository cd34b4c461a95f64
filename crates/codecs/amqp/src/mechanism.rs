//! The names of the SASL mechanisms.

use std::str::FromStr;

/// A SASL mechanism that the server can offer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SaslMechanism {
    Plain,
    /// User and password in a field table.
    Amqplain,
    /// The user is named by the client's TLS certificate. Only offered to clients that use TLS.
    External,
    /// No credentials: the server chooses the user.
    Anonymous,
    /// RabbitMQ's demonstration of a challenge, for tests of clients.
    ChallengeDemo,
}

impl SaslMechanism {
    const ALL: [SaslMechanism; 5] = [
        SaslMechanism::Plain,
        SaslMechanism::Amqplain,
        SaslMechanism::External,
        SaslMechanism::Anonymous,
        SaslMechanism::ChallengeDemo,
    ];

    pub fn name(self) -> &'static str {
        match self {
            SaslMechanism::Plain => "PLAIN",
            SaslMechanism::Amqplain => "AMQPLAIN",
            SaslMechanism::External => "EXTERNAL",
            SaslMechanism::Anonymous => "ANONYMOUS",
            SaslMechanism::ChallengeDemo => "RABBIT-CR-DEMO",
        }
    }
}

impl FromStr for SaslMechanism {
    type Err = String;

    fn from_str(text: &str) -> Result<SaslMechanism, String> {
        let mut all = SaslMechanism::ALL.into_iter();
        all.find(|mechanism| mechanism.name() == text)
            .ok_or_else(|| {
                let names = SaslMechanism::ALL.map(SaslMechanism::name).join(", ");
                format!("there is no mechanism \"{text}\", only {names}")
            })
    }
}
