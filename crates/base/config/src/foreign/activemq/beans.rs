//! What stands beside `<broker>`: imports, and the sources of placeholders.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::document;
use super::element::{CONTAINER, XmlElement};
use super::encryptors::is_of_jasypt;
use super::jetty::{ABSENT, is_of_console};
use super::translator::{XmlTranslator, parts};
use crate::foreign::{KeyOutcome, TranslatedKey};

/// Imported files, and property files of one element.
const FILES_MAX: usize = 32;
/// The usual `activemq.xml` names this file, and uses none of its properties.
const CREDENTIALS: &str = "credentials.properties";
const PLACEHOLDERS: &str = "a source of placeholders";
const DECRYPTION: &str = "how ENC(…) is decrypted";
const CONSOLE: &str = "the web console, whose port, TLS and users are reported apart";
pub(super) const NO_CLASSES: &str = "Troika loads no Java class";

impl XmlTranslator<'_> {
    /// The file and those that it imports, and apart from them Jetty's. Each defines its placeholders first.
    pub(super) fn with_imports(&mut self, root: XmlElement) -> (Vec<XmlElement>, Vec<XmlElement>) {
        let (mut documents, mut of_jetty) = (vec![root], Vec::new());
        let (mut next, mut imports) = (0, 0);
        while let Some(document) = documents.get(next) {
            for bean in document.children.iter().filter(|it| is_configurer(it)) {
                self.read_configurer(document, bean);
            }
            let mut imported = Vec::new();
            for import in document.named("import") {
                imports += 1;
                match imports <= FILES_MAX {
                    true => imported.extend(self.import(import, &mut of_jetty)),
                    false => import.refuse(&format!("at most {FILES_MAX} files are imported")),
                }
            }
            documents.extend(imported);
            next += 1;
        }
        (documents, of_jetty)
    }

    pub(super) fn read_beans(&mut self, documents: &[XmlElement]) {
        let mut all = documents.iter().flat_map(|document| &document.children);
        self.is_before_5_17 = all.any(|bean| {
            bean.written("class").ends_with(".Log4jLogQuery") && bean.written("lazy-init") != "true"
        });
        let mut has_broker = false;
        for document in documents {
            let beans = match &*document.name {
                "beans" => &document.children[..],
                _ => std::slice::from_ref(document),
            };
            if document.name == "beans" {
                document.take(CONTAINER);
            }
            for bean in beans.iter().filter(|bean| !is_configurer(bean)) {
                match &*bean.name {
                    "broker" if has_broker => bean.refuse("one server is one broker"),
                    "broker" => {
                        has_broker = true;
                        self.read_broker(bean);
                    }
                    _ if is_of_console(bean) => bean.take_whole(CONSOLE),
                    "bean" if sets_security_properties(bean) => bean.refuse(
                        "Troika calls no Java method; set these properties of security in ACTIVEMQ_OPTS",
                    ),
                    _ if is_of_jasypt(bean) => bean.take_whole(DECRYPTION),
                    "bean" => bean.ignore(NO_CLASSES),
                    "queue" | "topic" => bean.ignore("as in ActiveMQ, only <destinations> creates one"),
                    "description" | "alias" => bean.ignore("it is for Spring"),
                    "camelContext" | "commandAgent" | "jetty" => bean.omit(NO_CLASSES),
                    "import" => {}
                    // It would be used by a reference, which is refused.
                    _ if bean.attribute("id").is_some() => bean.ignore(NO_CLASSES),
                    _ => {}
                }
            }
        }
        if let ([first, ..], false) = (documents, has_broker) {
            first.refuse("the file has no <broker>");
        }
    }

    /// Adds a file of Jetty to `of_jetty`, and returns any other.
    fn import(
        &mut self,
        import: &XmlElement,
        of_jetty: &mut Vec<XmlElement>,
    ) -> Option<XmlElement> {
        import.take("a part of this file");
        let location = self.required(import, "resource", "its name")?;
        let name = location.rsplit(['/', ':']).next().unwrap_or_default();
        let read =
            self.folders
                .locate(&location)
                .and_then(|path| match self.read_optional(&path) {
                    Ok(None) if !name.starts_with("jetty") => self.read_file(&path).map(|_| None),
                    read => read,
                });
        match (read, name.starts_with("jetty")) {
            (Err(why), _) => import.refuse(&why),
            (Ok(document), false) => return document,
            (Ok(Some(jetty)), true) => {
                import.take(CONSOLE);
                for bean in jetty.children.iter().filter(|it| is_configurer(it)) {
                    self.read_configurer(&jetty, bean);
                }
                of_jetty.push(jetty);
            }
            // A container gets only the files that were changed.
            (Ok(None), true) => {
                import.take(
                    "ActiveMQ's defaults for the web console, because the file does not exist",
                );
                of_jetty.push(XmlElement::new(ABSENT, import.place.clone()));
            }
        }
        None
    }

    /// `None` if the file does not exist.
    pub(super) fn read_optional(&self, path: &Path) -> Result<Option<XmlElement>, String> {
        let parsed = match self.read_counted(path) {
            Ok(bytes) => document::parse(path, &bytes).map(Some),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => return Err(format!("cannot read {}: {error}", path.display())),
        };
        parsed.map_err(|why| format!("{}: {why}", path.display()))
    }

    fn read_configurer(&mut self, document: &XmlElement, bean: &XmlElement) {
        bean.take(PLACEHOLDERS);
        bean.mark_attributes("class", &KeyOutcome::Taken(PLACEHOLDERS.into()));
        bean.ignore_attributes(
            "order fileEncoding file-encoding searchSystemEnvironment",
            "property files come first, then system properties, then the environment",
        );
        bean.ignore_attributes(
            "ignoreUnresolvablePlaceholders ignore-unresolvable",
            "a placeholder that Troika needs must be defined",
        );
        let modes = ["systemPropertiesModeName", "system-properties-mode"];
        let modes = modes.map(|name| self.text(bean, name, PLACEHOLDERS));
        let is_overridden = modes
            .iter()
            .flatten()
            .any(|mode| mode.ends_with("OVERRIDE"));
        let mut encryptor = None;
        for argument in bean.named("constructor-arg") {
            if bean.written("class").contains("Encryptable") {
                argument.take_whole(DECRYPTION);
                encryptor = Some(Rc::new(self.encryptor(document, argument)));
            } else {
                argument.ignore(NO_CLASSES);
            }
        }
        for environment in bean.named("environment") {
            environment.take_whole("system properties and variables, which are always read");
        }
        let mut found = BTreeMap::new();
        for property in bean.inside("properties/props") {
            if let ("prop", Some(key)) = (&*property.name, self.text(property, "key", "its name")) {
                property.take(PLACEHOLDERS);
                found.insert(key, property.text.trim().to_owned());
            }
        }
        let flags = ["ignoreResourceNotFound", "ignore-resource-not-found"];
        let may_lack = flags.map(|name| self.flag(bean, name, PLACEHOLDERS));
        let files = self.property_files(bean).and_then(|files| {
            let mut files = files.iter();
            files.try_for_each(|path| {
                if may_lack.contains(&Some(true)) && !self.exists(path) {
                    return Ok(());
                }
                match self.read_properties(path) {
                    // A container gets only the files that were changed.
                    Err(why) if path.ends_with(CREDENTIALS) && !self.exists(path) => {
                        self.without_credentials = Some(TranslatedKey {
                            place: bean.place.clone(),
                            key: format!("<{}>", bean.name),
                            outcome: KeyOutcome::Refused(why),
                        });
                    }
                    read => found.extend(read?),
                }
                Ok(())
            })
        });
        if let Err(why) = files {
            bean.refuse(&why);
        }
        if is_overridden {
            for (name, value) in &mut found {
                if let Some(outer) = self.placeholders.outside_files(name) {
                    *value = outer;
                }
            }
        }
        self.placeholders.add(found, encryptor);
    }

    fn property_files(&self, bean: &XmlElement) -> Result<Vec<PathBuf>, String> {
        let names = ["location", "locations"];
        let lists = names.map(|name| self.text(bean, name, PLACEHOLDERS));
        let mut lists: Vec<String> = lists.into_iter().flatten().collect();
        for value in bean.inside("locations") {
            if value.name == "value" {
                value.take(PLACEHOLDERS);
                lists.push(self.placeholders.resolve(&value.text)?);
            }
        }
        let locations = || lists.iter().flat_map(|list| parts(list));
        if locations().count() > FILES_MAX {
            return Err(format!("it names more than {FILES_MAX} files"));
        }
        locations().map(|it| self.folders.locate(it)).collect()
    }
}

fn is_configurer(bean: &XmlElement) -> bool {
    bean.name == "property-placeholder"
        || (bean.name == "bean" && bean.written("class").ends_with("PlaceholderConfigurer"))
}

fn sets_security_properties(bean: &XmlElement) -> bool {
    let is_of_security = |text: &str| {
        ["javax.net.ssl.", "jdk.tls.", "java.security."]
            .iter()
            .any(|it| text.trim().starts_with(it))
    };
    let mut parts = bean.descendants().into_iter();
    bean.written("class").contains("MethodInvoking")
        && parts.any(|part| {
            is_of_security(&part.text) || part.attributes.iter().any(|it| is_of_security(&it.value))
        })
}
