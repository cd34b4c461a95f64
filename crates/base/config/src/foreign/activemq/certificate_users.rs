//! The plugins that take a user from a client's certificate, with JAAS's `TextFileCertificateLoginModule`.
//!
//! Troika names such a user by the subject of the certificate. The name in the file only finds its groups.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::element::XmlElement;
use super::jaas::LoginModule;
use super::security::XmlUsers;
use super::translator::XmlTranslator;
use crate::ListenerName;
use crate::foreign::KeyOutcome::{Changed, Omitted};
use crate::foreign::REPEATED_BYTES_MAX;

const MODULE: &str = "org.apache.activemq.jaas.TextFileCertificateLoginModule";
const DOMAIN: &str = "the domain in login.config";

impl XmlTranslator<'_> {
    pub(super) fn read_certificate_plugin(&mut self, plugin: &XmlElement) {
        plugin.take("[[users]] with the subjects of their certificates as names");
        if self.connectors_beyond_jms().any(ListenerName::is_tls) {
            let how = "an AMQP client must choose the mechanism EXTERNAL, and an MQTT client must send no name";
            plugin.mark(Changed(how.into()));
        }
        let domain = self.text(plugin, "configuration", DOMAIN);
        self.read_certificate_domain(plugin, domain.as_deref().unwrap_or("activemq-domain"));
    }

    /// Passwords at the plain ports, and certificates at those with TLS.
    pub(super) fn read_dual_plugin(&mut self, plugin: &XmlElement) {
        self.read_jaas(plugin);
        if self.connectors_beyond_jms().any(ListenerName::is_tls) {
            plugin.refuse("AMQP and MQTT would get in with a password over TLS; use only ssl:// and stomp+ssl://");
        } else if self.settings.get("logins.backends").is_some() {
            plugin.refuse("Troika cannot combine it with LDAP; list the users in a file");
        }
        let domain = self.text(plugin, "sslConfiguration", DOMAIN);
        self.read_certificate_domain(plugin, domain.as_deref().unwrap_or("activemq-ssl-domain"));
    }

    fn read_certificate_domain(&mut self, plugin: &XmlElement, domain: &str) {
        self.set("openwire.certificate_only", true, plugin);
        let path = self.login_config();
        let users = self
            .login_modules(&path, domain)
            .and_then(|modules| match &modules[..] {
                [module] if module.class == MODULE => {
                    self.certificate_users(plugin, module, path.parent().unwrap_or(&path))
                }
                _ => Err(format!(
                    "the domain {domain} must have one TextFileCertificateLoginModule"
                )),
            });
        match users {
            Ok(users) => self.add_users(users),
            Err(why) => plugin.refuse(&why),
        }
    }

    fn certificate_users(
        &self,
        plugin: &XmlElement,
        module: &LoginModule,
        folder: &Path,
    ) -> Result<XmlUsers, String> {
        let (mut folder, mut files) = (PathBuf::from(folder), ["", ""]);
        for (option, value) in &module.options {
            match &**option {
                "org.apache.activemq.jaas.textfiledn.user" => files[0] = value,
                "org.apache.activemq.jaas.textfiledn.group" => files[1] = value,
                "baseDir" => folder = self.placeholders.resolve(value)?.into(),
                "debug" | "reload" => {}
                _ => return Err(format!("Troika does not know its option {option}")),
            }
        }
        let [subjects, groups] = files.map(|name| {
            let path = folder.join(self.placeholders.resolve(name)?);
            Ok::<_, String>((path.display().to_string(), self.read_properties(&path)?))
        });
        let ((place, subjects), (_, groups)) = (subjects?, groups?);
        let mut groups_of = BTreeMap::<&str, Vec<String>>::new();
        for (group, members) in &groups {
            if group.len() > REPEATED_BYTES_MAX {
                return Err(format!(
                    "a group has a name of more than {REPEATED_BYTES_MAX} bytes"
                ));
            }
            // As for passwords, blanks around a member count.
            for member in members.split(',') {
                let known = groups_of.entry(member).or_default();
                known.extend((known.last() != Some(group)).then(|| group.clone()));
            }
        }
        let mut users = XmlUsers::new();
        for (name, written) in &subjects {
            if written.starts_with('/') {
                let why = "Troika has no patterns for subjects; write a line for each certificate";
                plugin.remark(&place, format!("the user {name}"), Omitted(why.into()));
            } else if let Some(subject) = our_subject(written) {
                let groups = groups_of.remove(&**name).unwrap_or_default();
                users.insert(subject, (String::new(), groups));
            }
        }
        if module.is_on("reload") {
            let how = "its files are read again at SIGHUP, not at each login";
            plugin.remark(&place, MODULE.into(), Changed(how.into()));
        }
        Ok(users)
    }
}

/// Converts Java's `CN=ann, O="Shop, Inc."` to the notation of RFC 4514. `None` for a text that Java never prints for a
/// subject, such as a password in a file that both modules read.
fn our_subject(java: &str) -> Option<String> {
    let (mut ours, mut rest) = (String::new(), java);
    loop {
        let (kind, after) = rest.split_once('=')?;
        if kind.is_empty() || !kind.bytes().all(|it| it.is_ascii_uppercase()) {
            return None;
        }
        let (value, after) = match after.strip_prefix('"') {
            Some(quoted) => quoted.split_once('"')?,
            None => after.split_at(after.find(',').unwrap_or(after.len())),
        };
        ours += match kind {
            "SURNAME" => "SN",
            "T" => "TITLE",
            same => same,
        };
        ours.push('=');
        for byte in value.bytes() {
            match byte {
                b'+' | b',' | b';' | b'<' | b'>' | b'\\' => ours.extend(['\\', byte.into()]),
                b' '..b'~' => ours.push(byte.into()),
                _ => ours += &format!("\\{byte:02X}"),
            }
        }
        if after.is_empty() {
            return Some(ours);
        }
        rest = after.strip_prefix(", ")?;
        ours.push(',');
    }
}
