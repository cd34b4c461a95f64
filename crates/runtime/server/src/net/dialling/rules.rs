//! Decides where a bridge may connect to. Whoever defines a bridge makes the server send bytes into its
//! own network, so the rules apply to the resolved address. They do not apply to
//! [internal](Endpoint::is_internal) endpoints, which only the configuration can name.
//!
//! A peer can grant rights to the server's address, which the creator of a bridge must not get. So these rules also
//! limit the [login](ChosenLogin) of a user who is no administrator.

use std::net::{IpAddr, SocketAddr, UdpSocket};

use config::networks::Network;
use config::trust::{Trust, TrustedNetwork, with_remedy};
use config::{BridgesConfig, BridgesTlsConfig, ServerConfig, is_host_name};
use gateway::dial::{ChosenLogin, DialFailure, DialFailureKind, Endpoint, EndpointTls};

const NOT_LISTED: &str = "bridges.allow does not list it";
const NOT_CHOSEN: &str = "without bridges.allow, only an administrator may choose a peer";
const NOT_AS_CREATOR: &str = "at this machine or a node of its cluster, only an administrator may choose another \
    login than its own name and password over AMQP 0-9-1; a URI without a host needs no login";
const NO_PASSWORD: &str = "bridges.allow does not list it, so only an administrator may log in there without a \
    password, with a default one, or over another protocol than AMQP 0-9-1";

pub(crate) struct DialRules {
    pub config: BridgesConfig,
    /// Its networks take the place of a missing `bridges.allow`, but do not restrict administrators.
    pub trust: Trust,
    /// The addresses of the cluster's nodes.
    pub nodes: Vec<IpAddr>,
    /// Where this node listens for HTTP and for other nodes.
    own_ports: Vec<SocketAddr>,
    is_of_this_machine: fn(IpAddr) -> bool,
}

impl Default for DialRules {
    fn default() -> DialRules {
        DialRules {
            config: BridgesConfig::default(),
            trust: Trust::default(),
            nodes: Vec::new(),
            own_ports: Vec::new(),
            is_of_this_machine,
        }
    }
}

/// Asks the system. No packet is sent.
fn is_of_this_machine(ip: IpAddr) -> bool {
    let is_foreign = |error: std::io::Error| error.kind() == std::io::ErrorKind::AddrNotAvailable;
    ip.is_loopback() || !UdpSocket::bind((ip, 0)).is_err_and(is_foreign)
}

impl DialRules {
    /// The settings of `[bridges]` follow with each lead.
    pub fn new(config: &ServerConfig, http_ports: impl Iterator<Item = SocketAddr>) -> DialRules {
        let cluster = config.cluster_section();
        let cluster = cluster.map(|it| SocketAddr::from(([0; 4], it.listen_port())));
        DialRules {
            own_ports: http_ports.chain(cluster).collect(),
            ..DialRules::default()
        }
    }

    /// All rules, for an endpoint with one of its addresses.
    pub fn check(&self, endpoint: &Endpoint, address: SocketAddr) -> Result<(), DialFailure> {
        self.check_endpoint(endpoint)?;
        self.check_address(endpoint, address)
    }

    /// The rules that need no resolver.
    pub fn check_endpoint(&self, endpoint: &Endpoint) -> Result<(), DialFailure> {
        if endpoint.is_internal {
            return Ok(());
        }
        let refuse = |why: &str| Err(DialFailureKind::NotAllowed.at(endpoint, why));
        let (host, port) = (&*endpoint.host, endpoint.port);
        if self.config.allow.as_ref().is_some_and(Vec::is_empty) {
            return refuse("bridges.allow is empty");
        }
        // Trust would not mend these.
        let options = endpoint.tls.as_ref();
        if let Some(why) = options.and_then(|options| self.tls_refusal(endpoint, options)) {
            return refuse(why);
        }
        match host.parse::<IpAddr>() {
            _ if port == 0 => return refuse("0 is no port"),
            Ok(ip) => self.check_address(endpoint, (ip, port).into())?,
            Err(_) if !is_host_name(host) => return refuse("that is no host name"),
            Err(_) if !self.may_be_listed(endpoint) => return refuse(NOT_LISTED),
            // The name is not resolved, so its address is unknown.
            Err(_) if self.needs_trust(endpoint) && self.trust.networks.is_empty() => {
                let remedy = self.trust.remedy(TrustedNetwork::Private);
                return refuse(&with_remedy(NOT_CHOSEN, Some(&remedy)));
            }
            Err(_) => {}
        }
        Ok(())
    }

    /// The rules for an address of the endpoint's host.
    pub fn check_address(
        &self,
        endpoint: &Endpoint,
        address: SocketAddr,
    ) -> Result<(), DialFailure> {
        if endpoint.is_internal {
            return Ok(());
        }
        let (ip, port) = (address.ip().to_canonical(), address.port());
        let allow = self.config.allow.as_deref();
        let networks = allow.into_iter().flatten();
        let networks = networks.filter_map(|pattern| pattern.network_at(port));
        let mut containing = networks.filter(|network| network.contains(ip));
        let is_named =
            || allow.is_none_or(|it| it.iter().any(|it| it.covers(&endpoint.host, port)));
        let why = if !is_of_one_host(ip) {
            "its address is unspecified, or one for multicast or broadcast"
        } else if self.is_own_port(ip, port) {
            "that is this server's port for HTTP or for its cluster"
        } else if is_link_local(ip) {
            if containing.any(is_link_local_network) {
                return self.check_login(endpoint, ip);
            }
            "its address is link-local, and bridges.allow lists no link-local network with it"
        } else if self.needs_trust(endpoint) && !self.trust.contains(ip) {
            &with_remedy(NOT_CHOSEN, self.trust.remedy_for(ip).as_deref())
        } else if containing.next().is_some() || is_named() {
            return self.check_login(endpoint, ip);
        } else {
            NOT_LISTED
        };
        Err(DialFailureKind::NotAllowed.at(endpoint, why))
    }

    /// A protocol with anonymous clients can let an unknown user in by its address, so its password proves nothing.
    fn check_login(&self, endpoint: &Endpoint, ip: IpAddr) -> Result<(), DialFailure> {
        let login = match endpoint.chosen_login {
            None => return Ok(()),
            Some(login) if !endpoint.protocol.spec().has_anonymous_clients => login,
            Some(_) => ChosenLogin::Unproven,
        };
        let is_own = || self.nodes.contains(&ip) || (self.is_of_this_machine)(ip);
        let why = match login {
            ChosenLogin::Password | ChosenLogin::Unproven if is_own() => NOT_AS_CREATOR,
            // A load balancer in a trusted network can lead back to this server.
            ChosenLogin::Unproven if self.needs_trust(endpoint) => NO_PASSWORD,
            ChosenLogin::Creator | ChosenLogin::Password | ChosenLogin::Unproven => return Ok(()),
        };
        Err(DialFailureKind::NotAllowed.at(endpoint, why))
    }

    /// What completes the TLS options of an endpoint. Trust lends the server's certificate to nobody.
    pub fn tls_defaults(&self, endpoint: &Endpoint) -> BridgesTlsConfig {
        let usual = self.config.tls.clone();
        let mut defaults = usual.for_protocol(endpoint.protocol.name());
        if self.needs_trust(endpoint) {
            (defaults.certificate, defaults.key) = (None, None);
        }
        defaults
    }

    fn needs_trust(&self, endpoint: &Endpoint) -> bool {
        endpoint.needs_allow_list && self.config.allow.is_none()
    }

    /// `false` if no address of a name could be allowed. Such a name is not even resolved.
    fn may_be_listed(&self, Endpoint { host, port, .. }: &Endpoint) -> bool {
        self.config.allow.as_ref().is_none_or(|allow| {
            let mut patterns = allow.iter();
            patterns.any(|it| it.covers(host, *port) || it.network_at(*port).is_some())
        })
    }

    fn is_own_port(&self, ip: IpAddr, port: u16) -> bool {
        let same_port = self.own_ports.iter().filter(|own| own.port() == port);
        let mut bound = same_port.map(|own| own.ip().to_canonical());
        bound.any(|own| own == ip || (own.is_unspecified() && (self.is_of_this_machine)(ip)))
    }

    fn tls_refusal(&self, endpoint: &Endpoint, options: &EndpointTls) -> Option<&'static str> {
        let listed = &self.config.tls;
        let is_unlisted = |file: &Option<Box<str>>| {
            let file = file.as_deref();
            file.is_some_and(|file| !listed.files.iter().any(|it| it == file))
        };
        let mut unverified = listed.unverified.iter();
        let may_skip = unverified.any(|it| it.covers(&endpoint.host, endpoint.port));
        // With the public authorities, anybody can get a certificate for some name.
        let has_own_authorities =
            options.ca_file.is_some() || self.tls_defaults(endpoint).ca.is_some();
        let may_skip_name = may_skip || has_own_authorities && !endpoint.needs_allow_list;
        let refusals = [
            (
                options.certificate_file.is_some() && self.needs_trust(endpoint),
                "without bridges.allow, only an administrator may choose a peer that gets a certfile",
            ),
            (
                is_unlisted(&options.ca_file),
                "bridges.tls.files does not list its cacertfile",
            ),
            (
                is_unlisted(&options.certificate_file),
                "bridges.tls.files does not list its certfile",
            ),
            (
                is_unlisted(&options.key_file),
                "bridges.tls.files does not list its keyfile",
            ),
            (
                options.key_file.is_some() && options.certificate_file.is_none(),
                "it has a keyfile without a certfile",
            ),
            (
                options.skips_verification && !may_skip,
                "it has verify_none, and bridges.tls.unverified does not list it",
            ),
            (
                !options.handshake.verifies_name() && !may_skip_name,
                "it does not verify the peer's name: that needs an administrator and a cacertfile or bridges.tls.ca, \
                 or an entry in bridges.tls.unverified",
            ),
        ];
        let mut refusals = refusals.into_iter();
        refusals.find_map(|(applies, why)| applies.then_some(why))
    }
}

/// A connection to an unspecified address would reach this machine.
fn is_of_one_host(ip: IpAddr) -> bool {
    let is_special = match ip {
        IpAddr::V4(ip) => ip.octets()[0] == 0 || ip.is_broadcast(),
        IpAddr::V6(ip) => ip.is_unspecified(),
    };
    !is_special && !ip.is_multicast()
}

/// Clouds hand out credentials at such addresses.
fn is_link_local(ip: IpAddr) -> bool {
    match ip {
        IpAddr::V4(ip) => ip.is_link_local(),
        IpAddr::V6(ip) => ip.is_unicast_link_local(),
    }
}

/// A wider network has a lower first address, except for `fe80::/9`.
fn is_link_local_network(network: Network) -> bool {
    let (first, bits) = network.prefix();
    is_link_local(first) && bits >= if first.is_ipv4() { 16 } else { 10 }
}

/// These tests open no socket and resolve no name.
#[cfg(test)]
mod tests {
    use std::path::Path;

    use gateway::bridges::BridgeUri;
    use gateway::frontend::Protocol;

    use super::*;

    fn rules(settings: &str) -> DialRules {
        let config = ServerConfig::parse(Path::new("troika.toml"), settings, [], []).unwrap();
        let http = ["0.0.0.0:15672", "10.0.0.1:8161"].map(|it| it.parse().unwrap());
        DialRules {
            config: config.bridges.clone(),
            trust: config.trust(),
            is_of_this_machine: |ip| ip.is_loopback() || ip == IpAddr::from([10, 0, 0, 1]),
            ..DialRules::new(&config, http.into_iter())
        }
    }

    /// `expected` is a part of the reason, or empty if the dial is allowed.
    #[track_caller]
    fn check(result: Result<(), DialFailure>, expected: &str, case: &str) {
        match result {
            Ok(()) => assert_eq!(expected, "", "{case} is allowed"),
            Err(DialFailure { kind, reason }) => {
                assert_eq!(kind, DialFailureKind::NotAllowed);
                let is_expected = !expected.is_empty() && reason.contains(expected);
                assert!(is_expected, "{case}: {reason}");
            }
        }
    }

    /// Checks an address as it is written, and as the answer for a name.
    #[track_caller]
    fn check_address(rules: &DialRules, text: &str, expected: &str) {
        let address: SocketAddr = text.parse().unwrap();
        let at = |host: &str| Endpoint::new(Protocol::Amqp, host, address.port());
        let written = at(&address.ip().to_string());
        check(rules.check_endpoint(&written), expected, text);
        check(rules.check(&at("mq.example"), address), expected, text);
    }

    #[test]
    fn no_wide_entry_and_no_name_opens_a_refused_address() {
        let cluster = "[cluster]\nadvertise = 'a:25672'\nsecret_file = 'secret'";
        for allow in [
            "",
            "bridges.allow = ['0.0.0.0/0', '::/0', 'fe80::/9', 'mq.example']",
        ] {
            let rules = rules(&format!("{allow}\n{cluster}"));
            for (address, expected) in [
                ("169.254.0.7:80", "link-local"),
                ("[::ffff:169.254.0.7]:80", "link-local"),
                ("[fe80::1]:5672", "link-local"),
                ("[febf::1]:5672", "link-local"),
                ("224.0.0.1:5672", "multicast"),
                ("[ff02::1]:5672", "multicast"),
                ("255.255.255.255:5672", "broadcast"),
                ("0.0.0.0:5672", "unspecified"),
                ("0.1.2.3:5672", "unspecified"),
                ("[::]:5672", "unspecified"),
                ("[::ffff:0.0.0.0]:5672", "unspecified"),
                ("127.0.0.9:15672", "this server's port"),
                ("[::1]:15672", "this server's port"),
                ("[::ffff:10.0.0.1]:15672", "this server's port"),
                ("10.0.0.1:8161", "this server's port"),
                ("10.0.0.1:25672", "this server's port"),
                ("127.0.0.1:8161", ""),
                ("10.0.0.2:15672", ""),
                ("10.0.0.1:5672", ""),
                ("169.255.0.1:5672", ""),
                ("[fd00::1]:5672", ""),
            ] {
                check_address(&rules, address, expected);
            }
        }
    }

    #[test]
    fn the_list_decides_by_network_and_port() {
        let rules = rules("bridges.allow = ['10.1.0.0/16:5672', '169.254.3.0/24:5672']");
        for (address, expected) in [
            ("10.1.2.3:5672", ""),
            ("10.1.2.3:5671", NOT_LISTED),
            ("10.2.2.3:5672", NOT_LISTED),
            ("127.0.0.1:5672", NOT_LISTED),
            ("169.254.3.1:5672", ""),
            ("169.254.4.1:5672", "link-local"),
        ] {
            check_address(&rules, address, expected);
        }
    }

    #[test]
    fn a_name_is_refused_before_it_is_resolved_if_no_address_could_be_allowed() {
        let names = "bridges.allow = ['*.example:5672', '10.0.0.0/8:61616']";
        for (settings, host, port, needs_allow_list, expected) in [
            ("", "mq.example", 5672, false, ""),
            ("", "mq.example", 5672, true, "only an administrator"),
            ("", "mq.example", 0, false, "no port"),
            ("", "", 5672, false, "no host name"),
            ("bridges.allow = []", "10.0.0.2", 5672, false, "is empty"),
            (names, "mq.example", 5672, true, ""),
            (names, "mq.example", 5671, false, NOT_LISTED),
            (names, "mq.test", 5672, false, NOT_LISTED),
            (names, "mq.test", 61616, false, ""),
            (names, "mq.test@mq.example", 5672, false, "no host name"),
            (names, "mq.test\0.example", 5672, false, "no host name"),
        ] {
            let endpoint = Endpoint {
                needs_allow_list,
                ..Endpoint::new(Protocol::Amqp, host, port)
            };
            check(rules(settings).check_endpoint(&endpoint), expected, host);
        }
        let listed = Endpoint::new(Protocol::Amqp, "mq.example", 5672);
        let anywhere = ([192, 0, 2, 1], 5672).into();
        assert_eq!(rules(names).check(&listed, anywhere), Ok(()));
    }

    #[test]
    fn trust_stands_in_for_a_missing_list_and_does_not_restrict_administrators() {
        let trust = "access.trust = '10.1.0.0/16,169.254.0.0/16'";
        let listed = format!("{trust}\nbridges.allow = '10.2.0.0/16'");
        for (settings, address, needs_allow_list, expected) in [
            (trust, "10.1.0.1:5672", true, ""),
            (trust, "10.2.0.1:5672", false, ""),
            (trust, "10.2.0.1:5672", true, "/16,10.2.0.1"),
            (trust, "169.254.0.7:80", true, "link-local"),
            (&listed, "10.1.0.1:5672", true, NOT_LISTED),
            ("", "10.1.0.1:5672", true, "set TROIKA_TRUST="),
        ] {
            let address: SocketAddr = address.parse().unwrap();
            for host in [&address.ip().to_string(), "mq.example"] {
                let endpoint = Endpoint {
                    needs_allow_list,
                    ..Endpoint::new(Protocol::Amqp, host, address.port())
                };
                check(rules(settings).check(&endpoint, address), expected, host);
            }
        }
    }

    #[test]
    fn a_user_gains_no_login_from_the_address_of_the_server() {
        use Protocol::{Amqp, Amqp10, Openwire, Rocketmq};
        let [mut listed, mut trusted] = [
            "bridges.allow = ['0.0.0.0/0', '::/0']",
            "access.trust = '10.0.0.0/8'",
        ]
        .map(rules);
        listed.nodes = vec![[10, 0, 0, 2].into()];
        trusted.nodes.clone_from(&listed.nodes);
        // The refusals at this machine or another node, and at a peer that only trust allows.
        let (creator, password) = (["", ""], [NOT_AS_CREATOR, ""]);
        let unproven = [NOT_AS_CREATOR, NO_PASSWORD];
        for (protocol, uri, [at_own, by_trust]) in [
            (Amqp, "amqp://ann:pw@h", creator),
            (Amqp, "amqp://bob:pw@h", password),
            (Amqp, "amqp://guest:changed@h", password),
            (Amqp, "amqp://guest:guest@h", unproven),
            (Amqp, "amqp://admin:admin@h", unproven),
            (Amqp, "amqp://h", unproven),
            (Amqp, "amqp://ann@h", unproven),
            (
                Amqp,
                "amqp://ann:pw@h?auth_mechanism=plain&auth_mechanism=EXTERNAL",
                unproven,
            ),
            (Amqp10, "amqp://ann:pw@h?sasl=anon", unproven),
            (Openwire, "tcp://ann:pw@h", unproven),
            (Rocketmq, "rocketmq://ann:pw@h", unproven),
        ] {
            let parsed = BridgeUri::parse(uri).unwrap();
            for (rules, address, expected) in [
                (&listed, "127.0.0.1:5672", at_own),
                (&listed, "[::1]:5673", at_own),
                (&listed, "[::ffff:10.0.0.1]:5672", at_own),
                (&listed, "10.0.0.2:5672", at_own),
                (&listed, "10.0.0.3:5672", ""),
                (&trusted, "10.0.0.2:5672", at_own),
                (&trusted, "10.0.0.3:5672", by_trust),
            ] {
                let address: SocketAddr = address.parse().unwrap();
                for (user, expected) in [(Some("ann"), expected), (None, "")] {
                    let endpoint = Endpoint::new(protocol, "mq.example", address.port());
                    let checked = rules.check(&endpoint.chosen_by(user, &parsed), address);
                    check(checked, expected, &format!("{uri} at {address}"));
                }
            }
        }
    }

    #[test]
    fn the_list_does_not_restrict_internal_endpoints() {
        let endpoint = Endpoint {
            is_internal: true,
            ..Endpoint::new(Protocol::Rocketmq, "ns.example", 9876)
        };
        let address = ([10, 0, 0, 2], 9876).into();
        assert_eq!(
            rules("bridges.allow = []").check(&endpoint, address),
            Ok(())
        );
    }

    #[test]
    fn only_amqp_1_0_gets_its_own_files() {
        let rules = rules("[bridges.tls]\nca = 'a.pem'\namqp10_ca = 'b.pem'");
        let ca = |protocol| {
            rules
                .tls_defaults(&Endpoint::new(protocol, "peer", 5671))
                .ca
                .unwrap()
        };
        assert_eq!(
            [Protocol::Amqp, Protocol::Amqp10].map(ca),
            ["a.pem", "b.pem"]
        );
    }

    #[test]
    fn a_user_gets_no_identity_by_trust_and_skips_no_name_unasked() {
        let tls =
            "[bridges.tls]\ncertificate = 'own.pem'\nfiles = 'a.pem'\nunverified = '10.0.0.9'";
        let (trust, allow) = ("access.trust = 'private'", "bridges.allow = '10.0.0.0/8'");
        let any_name = [("verifyHostName", "false"), ("cacertfile", "a.pem")];
        for (settings, host, is_user, options, expected) in [
            (
                trust,
                "10.0.0.2",
                true,
                &[("certfile", "a.pem")][..],
                "gets a certfile",
            ),
            (allow, "10.0.0.2", true, &[("certfile", "a.pem")], ""),
            (allow, "10.0.0.2", true, &any_name, "the peer's name"),
            (allow, "10.0.0.9", true, &any_name, ""),
            (trust, "10.0.0.2", false, &any_name, ""),
            (trust, "10.0.0.2", false, &any_name[..1], "the peer's name"),
            (
                trust,
                "10.0.0.2",
                false,
                &[("server_name_indication", "disable")],
                "the peer's name",
            ),
        ] {
            let mut endpoint = Endpoint::new(Protocol::Amqp, host, 5671);
            endpoint.needs_allow_list = is_user;
            for (name, value) in options {
                endpoint
                    .tls
                    .get_or_insert_default()
                    .set(name, value)
                    .unwrap();
            }
            let rules = rules(&format!("{settings}\n{tls}"));
            check(rules.check_endpoint(&endpoint), expected, settings);
            let presents = rules.tls_defaults(&endpoint).certificate.is_some();
            assert_eq!(presents, !is_user || settings == allow);
        }
    }

    #[test]
    fn tls_options_must_be_listed() {
        let rules = rules("[bridges.tls]\nfiles = ['/a.pem']\nunverified = ['old.example']");
        for (host, files, skips_verification, expected) in [
            ("mq.example", [None; 3], false, ""),
            ("mq.example", [Some("/a.pem"); 3], false, ""),
            (
                "mq.example",
                [Some("/b.pem"), None, None],
                false,
                "cacertfile",
            ),
            (
                "mq.example",
                [None, Some("/a.pem/../b"), None],
                false,
                "its certfile",
            ),
            (
                "mq.example",
                [None, Some("/a.pem"), Some("b")],
                false,
                "its keyfile",
            ),
            (
                "mq.example",
                [None, None, Some("/a.pem")],
                false,
                "without a certfile",
            ),
            ("mq.example", [None; 3], true, "verify_none"),
            ("old.example", [None; 3], true, ""),
        ] {
            let [ca_file, certificate_file, key_file] = files.map(|it| it.map(Box::from));
            let mut endpoint = Endpoint::new(Protocol::Amqp, host, 5671);
            endpoint.tls = Some(EndpointTls {
                ca_file,
                certificate_file,
                key_file,
                server_name: Some("old.example".into()),
                skips_verification,
                ..EndpointTls::default()
            });
            check(rules.check_endpoint(&endpoint), expected, expected);
        }
    }
}
