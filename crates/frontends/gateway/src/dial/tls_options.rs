//! The TLS options of a dialled connection, under the names that they have in the URIs of RabbitMQ and ActiveMQ.

/// The default verifies the peer's certificate and name, with the server's own settings. These
/// settings must list each file, and each peer that is not verified.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct EndpointTls {
    /// `cacertfile`: the authorities to trust.
    pub ca_file: Option<Box<str>>,
    /// `certfile`: the certificate to present.
    pub certificate_file: Option<Box<str>>,
    /// `keyfile`: its key, unless the certificate's file has it.
    pub key_file: Option<Box<str>>,
    /// `server_name_indication`: the name to ask for and to verify, instead of the host.
    pub server_name: Option<Box<str>>,
    /// `verify=verify_none`: any certificate is accepted.
    pub skips_verification: bool,
    pub handshake: HandshakeOptions,
}

/// The options that name neither a file nor a peer.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct HandshakeOptions {
    /// `verifyHostName=false`: a certificate of a trusted authority may have any name.
    pub skips_name: bool,
    /// `server_name_indication=disable`: no name is sent. As in Erlang, none is verified.
    pub hides_name: bool,
    /// `depth`: the most certificates between that of the peer and a trusted one.
    pub intermediates_max: Option<u8>,
    /// `versions`, `enabledProtocols`. `None`: both.
    pub only_version: Option<TlsVersionChoice>,
    /// `enabledCipherSuites`, by the names of IANA. Empty: all.
    pub cipher_suites: Vec<Box<str>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum TlsVersionChoice {
    Tls12,
    Tls13,
}

impl HandshakeOptions {
    pub fn verifies_name(&self) -> bool {
        !self.skips_name && !self.hides_name
    }
}

impl EndpointTls {
    /// Whether [`EndpointTls::set`] takes an option of this name.
    pub fn has_option(name: &str) -> bool {
        EndpointTls::default().set(name, "") != Ok(false)
    }

    /// Returns `false` if the option is none of TLS. An error does not quote the value.
    pub fn set(&mut self, name: &str, value: &str) -> Result<bool, String> {
        let wrong = |expected: &str| format!("the option {name} is {expected}");
        let flag = || value.parse::<bool>().map_err(|_| wrong("true or false"));
        let handshake = &mut self.handshake;
        match name {
            "cacertfile" => self.ca_file = Some(value.into()),
            "certfile" => self.certificate_file = Some(value.into()),
            "keyfile" => self.key_file = Some(value.into()),
            "server_name_indication" if value == "disable" => handshake.hides_name = true,
            "server_name_indication" => self.server_name = Some(value.into()),
            "verify" => {
                self.skips_verification = match value {
                    "verify_peer" => false,
                    "verify_none" => true,
                    _ => return Err(wrong("verify_peer or verify_none")),
                }
            }
            "verifyHostName" | "socket.verifyHostName" => handshake.skips_name = !flag()?,
            "depth" => {
                let depth = value.parse().map_err(|_| wrong("a number from 0 to 255"))?;
                handshake.intermediates_max = Some(depth);
            }
            "versions" | "socket.enabledProtocols" => {
                let has = |version: &str| items(value).any(|it| it.eq_ignore_ascii_case(version));
                handshake.only_version = match (has("tlsv1.2"), has("tlsv1.3")) {
                    (true, true) => None,
                    (true, false) => Some(TlsVersionChoice::Tls12),
                    (false, true) => Some(TlsVersionChoice::Tls13),
                    (false, false) => return Err(wrong("a list with TLSv1.2 or TLSv1.3")),
                };
            }
            "socket.enabledCipherSuites" => {
                handshake.cipher_suites = items(value).map(Box::from).collect();
                if handshake.cipher_suites.is_empty() {
                    return Err(wrong("a list of cipher suites"));
                }
            }
            // Wildcards are always matched as in HTTPS.
            "customize_hostname_check" if value == "https" => {}
            "customize_hostname_check" => return Err(wrong("https")),
            // A client always demands a certificate of its peer.
            "fail_if_no_peer_cert" | "socket.needClientAuth" | "socket.wantClientAuth" => {}
            _ => return Ok(false),
        }
        Ok(true)
    }
}

/// Of `a,b`, or of Erlang's `['a','b']`.
fn items(list: &str) -> impl Iterator<Item = &str> {
    let items = list
        .split(',')
        .map(|it| it.trim_matches(['[', ']', '\'', ' ']));
    items.filter(|it| !it.is_empty())
}
