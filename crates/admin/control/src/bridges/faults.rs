//! The code of the reason for which a link does not forward.
//!
//! Many reasons are texts of the peer or of the operating system, so the code is found by phrases. A reason without a
//! known phrase has the code `other`.

use api::bridge::BridgeFaultCode::{
    self, Closed, ConnectionRefused, Forbidden, Full, LoginRefused, MessageRefused, NotAllowed,
    NotFound, Other, PasswordMissing, TimedOut, Tls, Unreachable, Unresolved, WrongProtocol,
};
use api::bridge::{BridgeEnd, BridgeFault};

/// Phrases in lower case, separated by `|`. The first row that has one of them counts.
type PhraseTable = &'static [(BridgeFaultCode, &'static str)];

/// For the text behind `cannot connect to HOST:PORT`.
const OF_DIALS: PhraseTable = &[
    (
        NotAllowed,
        "bridges.|this server's port|its address is|no host name|is no port",
    ),
    (Unresolved, "lookup|resolving its name|has no address"),
    (Tls, "tls|certificate|handshake|alert|corrupt message"),
    (ConnectionRefused, "refused"),
    (TimedOut, "timed out|in time"),
];

const OF_OTHERS: PhraseTable = &[
    (PasswordMissing, "the password of"),
    (TimedOut, "login backend|could not check the credentials"),
    (WrongProtocol, "does not speak|malformed|unexpected"),
    (
        LoginRefused,
        "login was refused|refused the credentials|a login|mechanism|signature|accesskey",
    ),
    (
        NotFound,
        "not_found|not-found|not found|no vhost|no topic|no stream|has the topic|was deleted",
    ),
    (
        Forbidden,
        "access_refused|not_allowed|authorized|lacks the|may not connect|may use only|an acl",
    ),
    (Full, "full|low on|the peer blocks|busy|does not confirm"),
    (MessageRefused, "a message|the message"),
    (
        TimedOut,
        "not ready after|not answered|no answer|heartbeat|silent|sent nothing|timed out",
    ),
    (
        Closed,
        "closed|has ended|reset|broken pipe|connection_forced|ended the link",
    ),
];

pub(super) fn of_reason(reason: &str) -> BridgeFault {
    let ends = [
        ("source: ", BridgeEnd::Source),
        ("target: ", BridgeEnd::Target),
    ];
    let mut ends = ends.into_iter();
    let end = ends.find_map(|(prefix, end)| reason.starts_with(prefix).then_some(end));
    let dial = reason.split_once("cannot connect to ");
    let code = match dial.and_then(|(_, rest)| rest.split_once(": ")) {
        Some((_, why)) => find(OF_DIALS, why).unwrap_or(Unreachable),
        None => find(OF_OTHERS, &without_names(reason)).unwrap_or(Other),
    };
    BridgeFault { code, end }
}

fn find(table: PhraseTable, text: &str) -> Option<BridgeFaultCode> {
    let text = text.to_lowercase();
    let has_one = |phrases: &str| phrases.split('|').any(|phrase| text.contains(phrase));
    let found = table.iter().find(|(_, phrases)| has_one(phrases));
    found.map(|(code, _)| *code)
}

/// Leaves out quoted words and addresses, because a queue may be named `full`.
fn without_names(text: &str) -> String {
    let is_address = |word: &str| {
        let port = word.trim_end_matches(':').rsplit_once(':');
        port.is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    };
    let words = text.split(' ');
    let words = words.filter(|word| !word.starts_with(['"', '\'']) && !is_address(word));
    Vec::from_iter(words).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_have_codes() {
        for (code, reason) in [
            (
                NotAllowed,
                "cannot connect to a:1: bridges.allow does not list it",
            ),
            (
                ConnectionRefused,
                "cannot connect to tls:1: Connection refused (os error 111)",
            ),
            (
                Unresolved,
                "cannot connect to a:1: failed to lookup address information",
            ),
            (
                Unreachable,
                "cannot connect to a:1: No route to host (os error 113)",
            ),
            (
                Tls,
                "cannot connect to a:1: the TLS handshake was not finished in time",
            ),
            (
                LoginRefused,
                "ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN",
            ),
            (
                LoginRefused,
                "a:61616: the login was refused: java.lang.SecurityException",
            ),
            (
                Forbidden,
                "ACCESS_REFUSED - access to queue 'q' in vhost '/' refused for user 'u'",
            ),
            (
                Forbidden,
                "user \"u\" lacks the read permission for \"full\"",
            ),
            (NotFound, "NOT_ALLOWED - vhost v not found"),
            (NotFound, "NOT_FOUND - no queue 'malformed' in vhost '/'"),
            (WrongProtocol, "the peer does not speak AMQP 0-9-1"),
            (
                Full,
                "the peer refuses a message: its queue is full or unavailable",
            ),
            (
                MessageRefused,
                "the peer has rejected a message: amqp:invalid-field",
            ),
            (TimedOut, "busy:5672 has sent no heartbeat for 20 s"),
            (
                TimedOut,
                "ACCESS_REFUSED - Login was refused. Hint: a login backend does not answer",
            ),
            (Closed, "the peer has closed the connection"),
            (Other, "the queue is no good"),
        ] {
            let end = Some(BridgeEnd::Target);
            let found = of_reason(&format!("target: {reason}"));
            assert_eq!(found, BridgeFault { code, end }, "{reason}");
        }
        assert_eq!(of_reason("the password of amqp://a is missing").end, None);
    }
}
