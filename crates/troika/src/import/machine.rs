//! Tries what a start needs from its machine: the files of TLS, and the addresses of the listeners.

use std::collections::BTreeSet;
use std::net::UdpSocket;

use config::ServerConfig;
use server::net::tls::ServerTls;

use super::verdict::ImportVerdict;

pub(super) fn check(config: &ServerConfig, verdict: &mut ImportVerdict) {
    if let Err(error) = ServerTls::open(&config.tls) {
        verdict.add_failed_start(error.to_string());
    }
    let listeners = &config.listeners;
    let hosts = listeners.open().flat_map(|(name, _)| listeners.hosts(name));
    // A server starts on a machine without IPv6.
    let hosts = hosts
        .map(ToString::to_string)
        .filter(|it| !["::", "::1"].contains(&&**it));
    for host in BTreeSet::from_iter(hosts) {
        if UdpSocket::bind((&*host, 0)).is_err() {
            verdict.add_unchecked(format!(
                "the host {host} of a listener, which is not this machine"
            ));
        }
    }
}

pub(super) fn check_secret(config: &ServerConfig, verdict: &mut ImportVerdict) {
    let file = config.cluster_section().map(|it| &it.secret_file);
    if let Some(file) = file.filter(|it| !it.as_os_str().is_empty() && !it.is_file()) {
        verdict.add_unchecked(format!(
            "cluster.secret_file, because {} is missing; a server does not start without it",
            file.display()
        ));
    }
}
