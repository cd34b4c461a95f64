use super::parse;
use crate::ListenerName;

const STRICT: &str = "[tls]\ncertificate = 'a.pem'\nclient_ca = 'ca.pem'\nclient_revocations = 'revoked.pem'\n\
                      require_client_certificate = true\n[tls.listeners.amqps]\n";

#[test]
fn a_listener_with_the_same_authorities_has_their_revocations() {
    for (own, expected) in [
        ("client_ca = 'ca.pem'", Some("revoked.pem")),
        (
            "client_ca = 'ca.pem'\nclient_revocations = 'own.pem'",
            Some("own.pem"),
        ),
        ("client_ca = 'other.pem'", None),
        ("versions = ['1.3']", None),
    ] {
        let config = parse(&format!("{STRICT}{own}"), &[], &[]).unwrap();
        let (name, found) = config.tls.of_listeners().next().unwrap();
        assert_eq!(name, ListenerName::Amqps);
        assert_eq!(found.client_revocations, expected.map(Into::into), "{own}");
    }
}

#[test]
fn a_listener_that_silently_needs_no_certificate_gets_a_warning() {
    for (own, warnings) in [
        ("versions = ['1.3']", 1),
        ("client_ca = 'ca.pem'", 1),
        ("require_client_certificate = false", 0),
        ("client_ca = 'ca.pem'\nrequire_client_certificate = true", 0),
    ] {
        let config = parse(&format!("{STRICT}{own}"), &[], &[]).unwrap();
        let found = config.warnings.iter();
        let found = found.filter(|it| it.starts_with("clients need no certificate at amqps"));
        assert_eq!(found.count(), warnings, "{own}");
    }
}
