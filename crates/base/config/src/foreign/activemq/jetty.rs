//! What Jetty's files say about the web console: Spring's beans up to ActiveMQ 6.2, and `jetty-spring.properties` with
//! Jetty's own files from 6.3 on.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use super::address_list::JettyAddressList;
use super::console::tls_options;
use super::element::XmlElement;
use super::translator::{XmlTranslator, XmlType, parts};
use crate::ListenHost;
use crate::foreign::KeyOutcome::Refused;
use crate::foreign::java_options::JavaProperty;
use crate::spelling::mistyped;

/// The name of the element that stands for an imported file that does not exist.
pub(super) const ABSENT: &str = "absent file";
const PROPERTIES_FILE: &str = "jetty-spring.properties";
/// Of the files that it lists.
const FILES_MAX: usize = 128;

/// The properties of beans that restrict access, beside those for TLS.
const BEAN_SAFEGUARDS: [&str; 7] = [
    "authenticate",
    "constraint",
    "dataConstraint",
    "host",
    "loginService",
    "pathSpec",
    "roles",
];
/// The switches in [`PROPERTIES_FILE`].
const SWITCHES: [&str; 2] = ["httpEnabled", "httpsEnabled"];
const TLS_PREFIX: &str = "jetty.sslContext.";

/// A value without its placeholders, and its place.
pub(super) type PlacedText = (String, String);

#[derive(Default)]
pub(super) struct JettyConsole {
    pub place: String,
    /// It has neither HTTP nor HTTPS.
    pub is_off: bool,
    pub plain_port: Option<PlacedText>,
    pub secure: Option<JettyHttps>,
    /// No request is answered without TLS.
    pub needs_tls: bool,
    /// Its address, which is empty for all. `None`: the files do not say.
    pub host: Option<String>,
    pub addresses: JettyAddressList,
    /// `None`: the files do not say.
    pub realm: Option<JettyRealm>,
    /// The roles of each constraint that needs a login.
    pub constraints: Vec<BTreeSet<String>>,
    /// Those of the constraint whose path is closest to Jolokia's.
    pub jolokia_roles: Option<BTreeSet<String>>,
    /// That constraint needs no login.
    pub has_open_jolokia: bool,
}

impl JettyConsole {
    /// Whether its port must not listen at all addresses.
    pub fn is_restricted(&self) -> bool {
        self.addresses.is_local() || self.host.as_deref().is_some_and(|it| !is_open_host(it))
    }

    pub fn has_local_host(&self) -> bool {
        let host = self.host.as_deref().unwrap_or_default().trim();
        host.parse::<ListenHost>().is_ok_and(|it| it.is_loopback())
    }

    /// Whether Troika lets only this machine use it.
    pub fn is_local(&self) -> bool {
        self.addresses.is_local() || self.has_local_host()
    }
}

#[derive(Default)]
pub(super) struct JettyHttps {
    pub port: Option<PlacedText>,
    /// The properties of `SslContextFactory`. A list has commas.
    pub options: BTreeMap<String, PlacedText>,
}

pub(super) enum JettyRealm {
    File(String),
    Jaas(String),
    Other,
}

fn class(element: &XmlElement) -> &str {
    element.written("class").trim()
}

/// Whether a bean beside `<broker>` belongs to Jetty.
pub(super) fn is_of_console(bean: &XmlElement) -> bool {
    matches!(&*bean.name, "webConsolePort" | "jettyServerBean") || class(bean).contains(".jetty.")
}

/// `None` for a text that Spring does not read as true or false.
pub(super) fn truth(text: &str) -> Option<bool> {
    XmlType::Flag.parse(text).ok()??.as_bool()
}

fn has_tls(element: &XmlElement) -> bool {
    element
        .descendants()
        .into_iter()
        .any(|part| class(part).contains("Ssl"))
}

fn is_open_host(host: &str) -> bool {
    ["", "0.0.0.0", "::", "[::]"].contains(&host.trim())
}

impl XmlTranslator<'_> {
    /// `roots` are Jetty's files, and its beans in other files.
    pub(super) fn jetty_console(&mut self, roots: &[&XmlElement]) -> JettyConsole {
        let all = Vec::from_iter(roots.iter().flat_map(|root| root.descendants()));
        let mut console = JettyConsole {
            place: roots[0].place.clone(),
            ..JettyConsole::default()
        };
        if all.iter().all(|it| it.name != ABSENT) {
            self.add_host_of_image();
        }
        match all
            .iter()
            .find(|it| it.name == "jettyServerBean" || it.name == ABSENT)
        {
            Some(server) => self.read_jetty_properties(server, &mut console),
            None => self.read_jetty_beans(&all, &mut console),
        }
        console
    }

    /// Apache's image has `-Djetty.host=0.0.0.0` in `ACTIVEMQ_OPTS`, unless a container sets that variable.
    fn add_host_of_image(&mut self) {
        let surroundings = self.surroundings;
        if surroundings.is_in_image()
            && self.folders.conf == Path::new("/opt/apache-activemq/conf")
            && (surroundings.variable)("ACTIVEMQ_OPTS").is_none()
        {
            let (value, place) = ("0.0.0.0".into(), "the image".into());
            let entry = self.placeholders.of_system.entry("jetty.host".into());
            entry.or_insert(JavaProperty { value, place });
        }
    }

    /// `None` if it is missing, refused, or an expression that repeats the bean `jettyPort`.
    fn placed(&mut self, element: &XmlElement, name: &str) -> Option<PlacedText> {
        let (written, place) = match element.attribute(name) {
            Some(attribute) => (attribute.value.clone(), &attribute.place),
            None => {
                let list = element.named(name).next()?;
                let values = Vec::from_iter(list.named("value").map(|it| it.text.trim()));
                (values.join(","), &list.place)
            }
        };
        if written.contains("systemProperties['jetty.") {
            return None;
        }
        let resolved = self.placeholders.resolve(&written);
        let text = resolved
            .map_err(|why| self.settings.note(place, name, Refused(why)))
            .ok()?;
        Some((text, place.clone()))
    }

    /// Most of Jetty's properties only tune it, and are not reported. So a misspelt safeguard must be looked for.
    fn refuse_mistyped(&mut self, place: &str, name: &str, safeguards: &[&str]) {
        // ActiveMQ's own file gives `rules` to its `RewriteHandler`. That is no mistyped `roles`.
        if let Some(meant) = mistyped(name, safeguards).filter(|_| name != "rules") {
            let why = format!("Jetty has no such property; did you mean {meant}?");
            self.settings.note(place, name, Refused(why));
        }
    }

    fn check_jetty_beans(&mut self, all: &[&XmlElement]) {
        let safeguards = Vec::from_iter(tls_options().chain(BEAN_SAFEGUARDS));
        for bean in all.iter().filter(|it| is_of_console(it)) {
            let attributes = bean.attributes.iter().map(|it| (&it.place, &it.name));
            let children = bean.children.iter().map(|it| (&it.place, &it.name));
            for (place, name) in attributes.chain(children) {
                self.refuse_mistyped(place, name, &safeguards);
            }
            if !["", "-1", "0", "1", "2"].contains(&bean.written("dataConstraint")) {
                let why = "it must be 0 for any connection, or 1 or 2 for TLS".into();
                self.settings
                    .note(&bean.place, "dataConstraint", Refused(why));
            }
        }
    }

    fn check_jetty_properties(&mut self, place: &str, found: &BTreeMap<String, String>) {
        let of_tls = Vec::from_iter(tls_options().map(|name| format!("{TLS_PREFIX}{name}")));
        let mut safeguards = Vec::from_iter(of_tls.iter().map(String::as_str));
        safeguards.extend(SWITCHES);
        safeguards.extend(["jetty.http.host", "jetty.ssl.host"]);
        for (name, value) in found {
            self.refuse_mistyped(place, name, &safeguards);
            if SWITCHES.contains(&name.as_str()) && truth(value).is_none() {
                let why = "it must be true or false".into();
                self.settings.note(place, name, Refused(why));
            }
        }
    }

    fn read_jetty_beans(&mut self, all: &[&XmlElement], console: &mut JettyConsole) {
        self.check_jetty_beans(all);
        let with_tls = all
            .iter()
            .filter(|it| it.attribute("id").is_some() && has_tls(it));
        let tls_ids = BTreeSet::from_iter(with_tls.map(|it| it.written("id")));
        let is_secure = |connector: &&XmlElement| {
            let parts = connector.descendants();
            let mut values = parts
                .iter()
                .flat_map(|part| &part.attributes)
                .filter(|it| it.name != "id");
            has_tls(connector)
                || values.any(|it| tls_ids.contains(it.value.trim_start_matches('#')))
        };
        let connectors = all
            .iter()
            .copied()
            .filter(|it| class(it).ends_with("Connector"));
        let (secure, plain): (Vec<_>, Vec<_>) = connectors.partition(is_secure);
        let shared = all
            .iter()
            .copied()
            .find(|it| it.written("id") == "jettyPort");
        // A system property overrides the bean `jettyPort`, whose values a connector repeats.
        let mut of = |connectors: &[&XmlElement], name: &str| {
            let own = connectors.first().and_then(|it| self.placed(it, name));
            let of_system = self.placeholders.of_system.get(&format!("jetty.{name}"));
            let of_system = of_system.map(|it| (it.value.clone(), it.place.clone()));
            own.or(of_system).or_else(|| self.placed(shared?, name))
        };
        let redirects = |it: &&XmlElement| {
            class(it).ends_with("SecuredRedirectHandler")
                || matches!(it.written("dataConstraint"), "1" | "2")
        };
        console.needs_tls = !secure.is_empty() && (plain.is_empty() || all.iter().any(redirects));
        let host = of(if console.needs_tls { &secure } else { &plain }, "host");
        console.host = Some(host.unwrap_or_default().0);
        console.addresses.read(all);
        console.plain_port = of(&plain, "port");
        if !secure.is_empty() {
            let mut https = JettyHttps {
                port: of(&secure, "port"),
                ..JettyHttps::default()
            };
            for factory in all.iter().filter(|it| class(it).contains("Ssl")) {
                let attributes = factory.attributes.iter().map(|it| &it.name);
                let names = attributes.chain(factory.children.iter().map(|it| &it.name));
                for name in
                    names.filter(|name| console.needs_tls && tls_options().any(|it| it == **name))
                {
                    https
                        .options
                        .extend(self.placed(factory, name).map(|it| (name.clone(), it)));
                }
            }
            console.secure = Some(https);
        }
        let of_jolokia = jolokia_constraint(all);
        for bean in all {
            if class(bean).ends_with(".Constraint") && bean.written("authenticate") != "false" {
                let (roles, _) = self.placed(bean, "roles").unwrap_or_default();
                let roles = BTreeSet::from_iter(parts(&roles).map(String::from));
                if of_jolokia == Some(bean.written("id")) {
                    console.jolokia_roles = Some(roles.clone());
                }
                console.constraints.push(roles);
            } else if class(bean).ends_with(".Constraint") {
                console.has_open_jolokia |= of_jolokia == Some(bean.written("id"));
            } else if class(bean).ends_with("LoginService") {
                let realm = match class(bean).rsplit('.').next() {
                    Some("HashLoginService") => {
                        self.placed(bean, "config").map(|it| JettyRealm::File(it.0))
                    }
                    Some("JAASLoginService") => self
                        .placed(bean, "loginModuleName")
                        .map(|it| JettyRealm::Jaas(it.0)),
                    _ => None,
                };
                // Of several, the security handler names one.
                let id = format!("#{}", bean.written("id"));
                if console.realm.is_none() || all.iter().any(|it| it.written("loginService") == id)
                {
                    console.realm = Some(realm.unwrap_or(JettyRealm::Other));
                }
            }
        }
    }

    fn read_jetty_properties(&mut self, server: &XmlElement, console: &mut JettyConsole) {
        let mut folder = |name: &str| self.placed(server, name).map(|(path, _)| path);
        let (conf, files) = (folder("jettyConfDirectory"), folder("jettyXmlDirectory"));
        let conf = self
            .folders
            .base
            .join(conf.map_or(self.folders.conf.clone(), Into::into));
        let files = files.map_or(conf.join("jetty"), |it| self.folders.base.join(it));
        let path = conf.join(PROPERTIES_FILE);
        let place = path.display().to_string();
        let of_system = |name: &str| {
            let property = self.placeholders.of_system.get(name);
            property
                .map(|it| (it.value.clone(), it.place.clone()))
                .filter(|it| !it.0.is_empty())
        };
        let (named_host, named_port) = (
            of_system("jetty.host").map(|it| it.0),
            of_system("jetty.port"),
        );
        let found = match self.exists(&path).then(|| self.read_properties(&path)) {
            Some(Ok(found)) => found,
            Some(Err(why)) => return self.settings.note(&place, PROPERTIES_FILE, Refused(why)),
            None => {
                (console.host, console.plain_port) = (named_host, named_port);
                return;
            }
        };
        self.check_jetty_properties(&place, &found);
        let get = |name: &str| Some((found.get(name)?.trim().to_owned(), place.clone()));
        let switch = |name: &str| truth(found.get(name)?);
        let list = |name: &str| parts(found.get(name).map_or("", String::as_str));
        console.plain_port = get("jetty.http.port");
        console.is_off =
            switch("httpEnabled") == Some(false) && switch("httpsEnabled") != Some(true);
        if switch("httpsEnabled") == Some(true) {
            let redirects = list("jettyHttpsXmlFiles").any(|name| name.contains("secure-redirect"));
            console.needs_tls = redirects || switch("httpEnabled") == Some(false);
            let option =
                |name: &String| Some((name.strip_prefix(TLS_PREFIX)?.to_owned(), get(name)?));
            let (port, options) = (
                get("jetty.ssl.port"),
                found.keys().filter_map(option).collect(),
            );
            console.secure = Some(JettyHttps { port, options });
        }
        let host = get(if console.needs_tls {
            "jetty.ssl.host"
        } else {
            "jetty.http.host"
        });
        let host = host.unwrap_or_default().0;
        // ActiveMQ 6.3.1 ignores the property, so it opens the port further only in a folder of a later release.
        let named_host = named_host.filter(|_| is_open_host(&host) || self.is_since_6_4());
        console.host = Some(named_host.unwrap_or(host));
        for name in list("jettyXmlFiles")
            .chain(list("jettyExtraXmlFiles"))
            .take(FILES_MAX)
        {
            match self.read_optional(&files.join(name)) {
                Ok(Some(document)) => read_configure(&document, console),
                Ok(None) if name.contains("security") => console.addresses.add_shipped(),
                Ok(None) => {}
                Err(why) => self.settings.note(&place, name, Refused(why)),
            }
        }
    }
}

/// The id of the constraint whose path is closest to Jolokia's.
fn jolokia_constraint<'e>(all: &[&'e XmlElement]) -> Option<&'e str> {
    let mappings = all
        .iter()
        .filter(|it| class(it).ends_with(".ConstraintMapping"));
    let paths = mappings.flat_map(|it| parts(it.written("pathSpec")).map(move |path| (path, *it)));
    let covering =
        paths.filter(|(path, _)| "/api/jolokia/".starts_with(path.trim_end_matches('*')));
    let (_, closest) = covering.max_by_key(|(path, _)| path.len())?;
    closest.written("constraint").strip_prefix('#')
}

/// One of Jetty's own files.
fn read_configure(document: &XmlElement, console: &mut JettyConsole) {
    let all = document.descendants();
    console.addresses.read(&all);
    for element in all {
        let set = |name: &str| {
            let found = element.named("Set").find(|it| it.written("name") == name);
            found.map(|it| it.text.trim().to_owned())
        };
        match class(element).rsplit('.').next().unwrap_or_default() {
            "JAASLoginService" => {
                console.realm =
                    Some(set("loginModuleName").map_or(JettyRealm::Other, JettyRealm::Jaas))
            }
            name if name.ends_with("LoginService") => console.realm = Some(JettyRealm::Other),
            "Constraint" if element.written("name") == "from" => {
                let items = element
                    .descendants()
                    .into_iter()
                    .filter(|it| it.name == "Item");
                console
                    .constraints
                    .push(items.map(|it| it.text.trim().to_owned()).collect());
            }
            _ => {}
        }
    }
}
