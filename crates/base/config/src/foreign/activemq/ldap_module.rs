//! `LDAPLoginModule` in `login.config`, as `[logins.ldap]`.

use toml::{Table, Value};

use super::element::XmlElement;
use super::jaas::LoginModule;
use super::jasypt::{DEFAULT_ALGORITHM, JasyptEncryptor, PASSWORD_VARIABLE};
use super::placeholders::check_clear;
use super::translator::XmlTranslator;
use crate::activemq::ACTIVEMQ_ONLY_TAG;
use crate::foreign::KeyOutcome;
use crate::logins::ldap::{EVERYONE, LdapServer, SearchFilter, unescaped};

pub(super) const LDAP_MODULE: &str = "org.apache.activemq.jaas.LDAPLoginModule";
pub(super) const ENCRYPTABLE_MODULE: &str = "org.apache.activemq.jaas.EncryptableLDAPLoginModule";

const OPTIONS: &str = "initialContextFactory connectionURL connectionUsername connectionPassword connectionProtocol \
    authentication userBase userSearchMatching userSearchSubtree roleBase roleName roleSearchMatching \
    roleSearchSubtree userRoleName expandRoles expandRolesMatching encryptionPassword passwordEnvName \
    encryptionAlgorithm debug";
/// Many guides have these, which only Artemis reads.
const UNREAD_OPTIONS: &str =
    "reload referral ignorePartialResultException connectionPool connectionTimeout readTimeout";
const SERVERS: &str = "logins.ldap.servers";
const JAVA_FACTORY: &str = "com.sun.jndi.ldap.LdapCtxFactory";

type LdapSettings = Vec<(&'static str, Value)>;

impl XmlTranslator<'_> {
    pub(super) fn read_ldap_module(
        &mut self,
        plugin: &XmlElement,
        module: &LoginModule,
    ) -> KeyOutcome {
        let settings = self.in_clear(module).and_then(|module| settings(&module));
        let settings = match settings {
            Ok(settings) => settings,
            Err(why) => return KeyOutcome::Refused(why),
        };
        for (key, value) in settings {
            self.set(key, value, plugin);
        }
        let servers = self.settings.get(SERVERS).and_then(Value::as_array);
        let mut urls = servers.into_iter().flatten().filter_map(Value::as_str);
        let has_tls = urls.any(|url| url.parse().is_ok_and(|it: LdapServer| it.has_tls));
        let ca = "logins.ldap.tls.ca";
        let of_java = [
            (ca, "trustStore"),
            ("logins.ldap.tls.trust_store_password", "trustStorePassword"),
            ("logins.ldap.tls.certificate", "keyStore"),
            ("logins.ldap.tls.key_store_password", "keyStorePassword"),
        ];
        for (key, name) in of_java.into_iter().filter(|_| has_tls) {
            let value = self
                .placeholders
                .system_property(&format!("javax.net.ssl.{name}"));
            if let Some(value) = value.map(String::from) {
                self.set(key, value, plugin);
            }
        }
        let unread = UNREAD_OPTIONS
            .split(' ')
            .filter(|it| module.option(it).is_some());
        match Vec::from_iter(unread).join(", ") {
            _ if has_tls && self.settings.get(ca).is_none() => KeyOutcome::Changed(format!(
                "the system's authorities are trusted, not Java's cacerts; {ca} names others"
            )),
            unread if unread.is_empty() => KeyOutcome::Taken("[logins.ldap]".into()),
            unread => KeyOutcome::Changed(format!("like ActiveMQ, Troika does not read {unread}")),
        }
    }

    /// The module with its options expanded and decrypted.
    fn in_clear(&self, module: &LoginModule) -> Result<LoginModule, String> {
        let encryptor = || {
            let variable = module
                .option("passwordEnvName")
                .unwrap_or(PASSWORD_VARIABLE);
            let password = match module.option("encryptionPassword") {
                Some(password) => self.placeholders.resolve(password)?,
                None => self.placeholders.needed_variable(variable)?,
            };
            let algorithm = module.option("encryptionAlgorithm");
            JasyptEncryptor::new(algorithm.unwrap_or(DEFAULT_ALGORITHM), password)
        };
        let encryptor = (module.class == ENCRYPTABLE_MODULE).then(encryptor);
        let mut clear = module.clone();
        for (name, value) in &mut clear.options {
            if !OPTIONS
                .split(' ')
                .chain(UNREAD_OPTIONS.split(' '))
                .any(|known| known == name)
            {
                return Err(format!("Troika does not know its option {name}"));
            }
            let read = match &encryptor {
                _ if value.contains("${") => self.placeholders.resolve(value),
                Some(encryptor) => self.placeholders.decrypted(value, encryptor),
                None => check_clear(value).map(|()| value.clone()),
            };
            *value = read.map_err(|why| format!("its option {name}: {why}"))?;
        }
        clear.options.retain(|_, value| !value.is_empty());
        Ok(clear)
    }
}

fn settings(module: &LoginModule) -> Result<LdapSettings, String> {
    let needed = |name| {
        module
            .option(name)
            .ok_or(format!("it needs the option {name}"))
    };
    if module
        .option("initialContextFactory")
        .is_some_and(|it| it != JAVA_FACTORY)
    {
        return Err(format!(
            "Troika loads no Java class; initialContextFactory must be {JAVA_FACTORY}"
        ));
    }
    let (servers, root) = servers(needed("connectionURL")?, module)?;
    let base = |name| {
        let parts = [module.option(name), root.as_deref()].into_iter().flatten();
        Value::from(Vec::from_iter(parts).join(","))
    };
    let scope = |name| Value::from(if module.is_on(name) { "subtree" } else { "one" });
    let filter = |name, variables: &[&str]| {
        let filter = with_variables(needed(name)?, variables);
        filter
            .parse::<SearchFilter>()
            .map_err(|why| format!("its option {name}: {why}"))?;
        Ok::<_, String>(Value::from(filter))
    };
    let mut settings = vec![
        (SERVERS, servers.into()),
        ("logins.ldap.user_base", base("userBase")),
        ("logins.ldap.user_scope", scope("userSearchSubtree")),
        (
            "logins.ldap.user_filter",
            filter("userSearchMatching", &["username"])?,
        ),
        ("logins.ldap.groups", vec![everyone()].into()),
    ];
    match &*module
        .option("authentication")
        .unwrap_or("simple")
        .to_ascii_lowercase()
    {
        "none" => settings.push(("logins.ldap.query_as", "anonymous".into())),
        "simple" => settings.extend([
            (
                "logins.ldap.search_dn",
                needed("connectionUsername")?.into(),
            ),
            (
                "logins.ldap.search_password",
                needed("connectionPassword")?.into(),
            ),
        ]),
        _ => return Err("Troika binds without SASL; authentication must be simple or none".into()),
    }
    if let Some(name) = module.option("userRoleName") {
        settings.push(("logins.ldap.role_attribute", name.into()));
    }
    if let Some(name) = module.option("roleName") {
        settings.extend([
            ("logins.ldap.group_name_attribute", name.into()),
            ("logins.ldap.group_base", base("roleBase")),
            ("logins.ldap.group_scope", scope("roleSearchSubtree")),
            (
                "logins.ldap.group_filter",
                filter("roleSearchMatching", &["user_dn", "username"])?,
            ),
            (
                "logins.ldap.nested_groups",
                module.is_on("expandRoles").into(),
            ),
        ]);
        if module.is_on("expandRoles") {
            settings.push((
                "logins.ldap.nested_filter",
                filter("expandRolesMatching", &["group_dn"])?,
            ));
        }
    }
    Ok(settings)
}

/// Java takes several URLs with blanks between them. Their path is the end of all bases.
fn servers(urls: &str, module: &LoginModule) -> Result<(Vec<String>, Option<String>), String> {
    let is_ssl = module.option("connectionProtocol") == Some("ssl");
    let (mut servers, mut roots) = (Vec::new(), Vec::new());
    for url in urls.split_whitespace() {
        let (scheme, rest) = url.split_once("://").unwrap_or(("", url));
        let (address, path) = rest.split_once('/').unwrap_or((rest, ""));
        let server = format!("{}://{address}", if is_ssl { "ldaps" } else { scheme });
        server
            .parse::<LdapServer>()
            .map_err(|why| format!("its option connectionURL: {why}"))?;
        servers.push(server);
        let path = unescaped(&path.replace('%', "\\"));
        roots.push(String::from_utf8_lossy(&path).into_owned());
    }
    roots.dedup();
    match roots.pop() {
        Some(root) if roots.is_empty() => Ok((servers, Some(root).filter(|it| !it.is_empty()))),
        Some(_) | None => Err("connectionURL must have servers with the same path".into()),
    }
}

/// Replaces `{0}` and `{1}` of Java's `MessageFormat`, in which `''` is a quote.
fn with_variables(format: &str, variables: &[&str]) -> String {
    let numbered = variables.iter().enumerate();
    numbered.fold(format.replace("''", "'"), |text, (at, name)| {
        text.replace(&format!("{{{at}}}"), &format!("${{{name}}}"))
    })
}

/// Like a user of `PropertiesLoginModule`, each has the rights that `<authorizationPlugin>` leaves it.
fn everyone() -> Value {
    let patterns = ["configure", "write", "read"].map(|action| (action, ".*"));
    let permission = [("vhost", EVERYONE)].into_iter().chain(patterns);
    let permission =
        Table::from_iter(permission.map(|(key, value)| (key.to_owned(), value.into())));
    Value::Table(Table::from_iter([
        ("name".to_owned(), EVERYONE.into()),
        ("tags".to_owned(), vec![ACTIVEMQ_ONLY_TAG].into()),
        ("permissions".to_owned(), vec![permission].into()),
    ]))
}
