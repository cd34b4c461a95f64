//! The address of a directory server.

use std::str::FromStr;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LdapServer {
    /// A name or an address, without brackets.
    pub host: String,
    pub port: u16,
    /// It speaks TLS from the first byte.
    pub has_tls: bool,
}

impl FromStr for LdapServer {
    type Err = String;

    /// The error does not quote the text, which may have a password.
    fn from_str(url: &str) -> Result<LdapServer, String> {
        const FORM: &str = "a server must be ldaps://HOST or ldap://HOST, with an optional :PORT";
        let (scheme, rest) = url.trim().split_once("://").ok_or(FORM)?;
        let (has_tls, usual_port) = match &*scheme.to_ascii_lowercase() {
            "ldap" => (false, 389),
            "ldaps" => (true, 636),
            _ => return Err(FORM.into()),
        };
        let rest = rest.trim_end_matches('/');
        let (host, port) = match rest.rsplit_once(':').filter(|_| !rest.ends_with(']')) {
            Some((host, port)) => (host, port.parse().map_err(|_| FORM)?),
            None => (rest, usual_port),
        };
        let bare = host.strip_prefix('[').and_then(|it| it.strip_suffix(']'));
        let is_of_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
        let is_valid = match bare {
            Some(address) => address.parse::<std::net::Ipv6Addr>().is_ok(),
            None => !host.is_empty() && host.chars().all(is_of_name),
        };
        let host = bare.unwrap_or(host).to_owned();
        is_valid
            .then_some(LdapServer {
                host,
                port,
                has_tls,
            })
            .ok_or(FORM.into())
    }
}
