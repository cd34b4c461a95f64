//! The SASL mechanisms: how a client proves who it is.

use amqp::{SaslMechanism, TableRef};

use crate::access::Credentials;
use crate::frontend::TlsIdentity;

/// The answer of a client that has read [`CHALLENGE`] begins with it.
const CHALLENGE_ANSWER: &[u8] = b"My password is ";
/// The challenge of [`SaslMechanism::ChallengeDemo`].
pub const CHALLENGE: &[u8] = b"Please tell me your password";

/// Whether a mechanism is offered to this client. As in RabbitMQ, a client without a certificate may
/// try EXTERNAL, and gets the reason.
pub fn suits(mechanism: SaslMechanism, identity: &TlsIdentity) -> bool {
    mechanism != SaslMechanism::External || *identity != TlsIdentity::Plain
}

/// What a response contains.
#[derive(Clone, Copy)]
pub enum SaslResponse<'a> {
    Credentials(Credentials<'a>),
    /// A user name. The client sends the password when it is asked for it.
    User(&'a str),
}

/// What the mechanism `ANONYMOUS` stands for: a configured user, and its password if that is checked.
pub fn anonymous((name, password): &(String, Option<String>)) -> Credentials<'_> {
    match password {
        Some(password) => Credentials::Password {
            name,
            password: password.as_bytes(),
        },
        None => Credentials::Verified { name },
    }
}

/// Parses the response of start-ok; `None` if it is malformed. Names must be UTF-8.
pub fn first_response<'a>(
    mechanism: SaslMechanism,
    response: &'a [u8],
    anonymous: Credentials<'a>,
    identity: &'a TlsIdentity,
) -> Option<SaslResponse<'a>> {
    match mechanism {
        SaslMechanism::Plain => plain(response).map(SaslResponse::Credentials),
        SaslMechanism::Amqplain => amqplain(response).map(SaslResponse::Credentials),
        SaslMechanism::External => Some(SaslResponse::Credentials(match identity {
            TlsIdentity::User(name) => Credentials::Verified { name },
            TlsIdentity::Plain | TlsIdentity::Unknown => Credentials::Missing,
        })),
        SaslMechanism::Anonymous => Some(SaslResponse::Credentials(anonymous)),
        SaslMechanism::ChallengeDemo => str::from_utf8(response).ok().map(SaslResponse::User),
    }
}

/// Parses the response of secure-ok.
pub fn challenge_response<'a>(user: &'a str, response: &'a [u8]) -> Option<Credentials<'a>> {
    let password = response.strip_prefix(CHALLENGE_ANSWER)?;
    Some(Credentials::Password {
        name: user,
        password,
    })
}

/// `\0user\0password`; an authorization identity in front is not supported.
fn plain(response: &[u8]) -> Option<Credentials<'_>> {
    let rest = response.strip_prefix(b"\0")?;
    let end = rest.iter().position(|octet| *octet == 0)?;
    let (name, password) = rest.split_at_checked(end)?;
    let password = password.strip_prefix(b"\0")?;
    if password.contains(&0) {
        return None;
    }
    Some(Credentials::Password {
        name: str::from_utf8(name).ok()?,
        password,
    })
}

/// A field table without its length prefix.
fn amqplain(response: &[u8]) -> Option<Credentials<'_>> {
    let table = TableRef::parse(response).ok()?;
    let text = |key| table.find(key)?.as_long_string();
    Some(Credentials::Password {
        name: str::from_utf8(text("LOGIN")?).ok()?,
        password: text("PASSWORD")?,
    })
}

#[cfg(test)]
mod tests {
    use amqp::Table;

    use super::*;

    #[test]
    fn responses_are_read_or_refused() {
        let guest = |password: &'static [u8]| Some(("guest", password));
        let table = Table::new()
            .with("LOGIN", "guest")
            .with("PASSWORD", "secret")
            .to_bytes();
        for (mechanism, response, expected) in [
            (
                SaslMechanism::Plain,
                &b"\0guest\0secret"[..],
                guest(b"secret"),
            ),
            (SaslMechanism::Plain, b"\0guest\0", guest(b"")),
            (SaslMechanism::Plain, b"other\0guest\0secret", None),
            (SaslMechanism::Plain, b"\0guest", None),
            (SaslMechanism::Plain, b"", None),
            (SaslMechanism::Plain, b"\0\xff\0secret", None),
            (SaslMechanism::Amqplain, &table, guest(b"secret")),
            (SaslMechanism::Amqplain, b"\x05LOGIN", None),
            (SaslMechanism::Amqplain, b"", None),
        ] {
            let found = first_response(
                mechanism,
                response,
                Credentials::Missing,
                &TlsIdentity::Plain,
            )
            .map(|found| match found {
                SaslResponse::Credentials(Credentials::Password { name, password }) => {
                    (name, password)
                }
                _ => panic!("{mechanism:?} has passwords"),
            });
            assert_eq!(found, expected, "{mechanism:?} {response:?}");
        }
    }
}
