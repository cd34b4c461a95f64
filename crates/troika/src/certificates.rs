//! `troika certificates`: creates certificates to try out TLS.

use std::path::PathBuf;

use clap::Args;
use server::{Authority, IssueError, NewCertificates, find_authority};
use terminal::say::say;

/// Create test certificates for TLS, and print the settings for them
///
/// If the directory already has certificates, --client issues more from the same CA.
#[derive(Args)]
pub struct CertificatesOptions {
    /// Directory for the files
    #[arg(default_value = "tls")]
    directory: PathBuf,
    /// Name or address of the server, as clients use it; can be repeated
    #[arg(long, value_name = "HOST", default_values = ["localhost", "127.0.0.1", "::1"])]
    host: Vec<String>,
    /// Name of a client; can be repeated
    #[arg(long, value_name = "NAME")]
    client: Vec<String>,
    /// Name of a client whose certificate is no longer valid; can be repeated
    #[arg(long, value_name = "NAME")]
    revoke: Vec<String>,
}

pub fn certificates(options: &CertificatesOptions) -> Result<(), String> {
    let authority = find_authority(&options.directory).map_err(|error| error.to_string())?;
    match authority {
        Some(authority) => options.change(&authority),
        None if !options.revoke.is_empty() => {
            let directory = options.directory.display();
            return Err(format!("{directory} has no certificates to revoke"));
        }
        None => options.create(),
    }
    .map_err(|error| error.to_string())
}

impl CertificatesOptions {
    fn file(&self, name: &str) -> String {
        self.directory.join(name).display().to_string()
    }

    /// Prints settings that can be appended to `troika.toml`.
    fn create(&self) -> Result<(), IssueError> {
        let new = NewCertificates {
            directory: &self.directory,
            hosts: &self.host,
            clients: &self.client,
        };
        new.create()?;
        let ca = self.file("ca.pem");
        say!("\n# Clients that trust {ca} accept the server.\n[tls]");
        say!("certificate = {:?}", self.file("server.pem"));
        say!("key = {:?}", self.file("server-key.pem"));
        if !self.client.is_empty() {
            say!("client_ca = {ca:?}");
            say!("client_revocations = {:?}", self.file("revoked.pem"));
        }
        Ok(())
    }

    fn change(&self, authority: &Authority<'_>) -> Result<(), IssueError> {
        if self.client.is_empty() && self.revoke.is_empty() {
            return Err(IssueError::Exists(self.directory.join("ca.pem")));
        }
        authority.add_clients(&self.client)?;
        for client in &self.client {
            say!("# {}", self.file(&format!("{client}.pem")));
        }
        if !self.revoke.is_empty() {
            authority.revoke(&self.revoke)?;
            say!("# {}", self.file("revoked.pem"));
        }
        Ok(())
    }
}
