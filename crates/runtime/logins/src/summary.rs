//! What the nodes of a cluster tell each other of their chains for clients. It has digests, and no settings.

use std::fmt::Debug;

use aws_lc_rs::digest::{SHA256, digest};
use broker::bytes::{ByteReader, ByteWriter, Undecodable};
use config::logins::{BackendKind, ChainStep, LoginsConfig};

/// The default is that of a node whose clients are all stored users.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ChainSummary {
    /// A digest of `[logins]`.
    pub(crate) settings: u64,
    /// The [settings](gateway::access::LoginLease::settings) and the serial number of the lease of each step.
    pub(crate) leases: Vec<(u64, u64)>,
}

impl ChainSummary {
    /// Whether both nodes treat a user alike.
    pub fn has_settings_of(&self, other: &ChainSummary) -> bool {
        self.settings == other.settings
    }

    /// The settings of the leases that were revoked between this summary and a later one of the same process.
    pub fn revoked_until<'a>(&'a self, later: &'a ChainSummary) -> impl Iterator<Item = u64> + 'a {
        let ended = self.leases.iter().filter(|it| !later.leases.contains(it));
        ended.map(|(settings, _)| *settings)
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.put_number(self.settings);
        out.put_number(self.leases.len() as u64);
        for (settings, serial) in &self.leases {
            out.put_number(*settings);
            out.put_number(*serial);
        }
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<ChainSummary, Undecodable> {
        let reader = &mut ByteReader::new(bytes);
        let settings = reader.number()?;
        let leases = (0..reader.count()?).map(|_| Ok((reader.number()?, reader.number()?)));
        let leases = leases.collect::<Result<_, Undecodable>>()?;
        Ok(ChainSummary { settings, leases })
    }
}

pub(crate) fn digest_of_step(step: ChainStep, config: &LoginsConfig) -> u64 {
    let settings = [step.login, step.rights].map(|kind| -> &dyn Debug {
        match kind {
            BackendKind::Internal | BackendKind::InternalLoopback => &(),
            BackendKind::Oauth => &config.oauth,
            BackendKind::Ldap => &config.ldap,
            BackendKind::Http => &config.http,
        }
    });
    digest_of(&(step, settings))
}

/// It covers the keys of tokens and the accounts of the directory. A node that still has an old key must not check the
/// next token of a client that the new key has admitted.
pub(crate) fn digest_of_all(config: &LoginsConfig) -> u64 {
    let (audiences, ldap) = (|| config.oauth.audiences(), &config.ldap);
    let passwords = audiences().map(|it| &it.secret);
    let passwords = passwords.chain([&ldap.search_password, &ldap.query_password]);
    let passwords = passwords.map(|it| it.as_ref().map(|password| &password.0));
    let keys = audiences().flat_map(|it| it.keys.values().map(|key| &key.0));
    digest_of(&(config, Vec::from_iter(passwords), Vec::from_iter(keys)))
}

/// The settings hide their secrets from `Debug`.
fn digest_of(settings: &dyn Debug) -> u64 {
    let digest = digest(&SHA256, format!("{settings:?}").as_bytes());
    u64::from_le_bytes(std::array::from_fn(|at| digest.as_ref()[at]))
}
