//! What stands beside `<broker>`: imports, the sources of placeholders, and the port of the web console.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::PathBuf;

use super::document;
use super::element::{CONTAINER, XmlElement};
use super::translator::{XmlTranslator, parts};
use crate::foreign::KeyOutcome;

/// Imported files, and property files of one element.
const FILES_MAX: usize = 32;
const PLACEHOLDERS: &str = "a source of placeholders";
const API_PORT: &str = "listeners.activemq_api";
pub(super) const NO_CLASSES: &str = "Troika loads no Java class";

impl XmlTranslator<'_> {
    /// The file and those that it imports. Each defines its placeholders first.
    pub(super) fn with_imports(&mut self, root: XmlElement) -> Vec<XmlElement> {
        let mut documents = vec![root];
        let (mut next, mut imports) = (0, 0);
        while let Some(document) = documents.get(next) {
            for bean in document.children.iter().filter(|it| is_configurer(it)) {
                self.read_configurer(bean);
            }
            let mut imported = Vec::new();
            for import in document.named("import") {
                imports += 1;
                match imports <= FILES_MAX {
                    true => imported.extend(self.import(import)),
                    false => import.refuse(&format!("at most {FILES_MAX} files are imported")),
                }
            }
            documents.extend(imported);
            next += 1;
        }
        documents
    }

    pub(super) fn read_beans(&mut self, documents: &[XmlElement]) {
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
                    "bean" => bean.ignore(NO_CLASSES),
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

    fn import(&mut self, import: &XmlElement) -> Option<XmlElement> {
        import.take("a part of this file");
        let location = self.required(import, "resource", "its name")?;
        let read = self.folders.locate(&location).and_then(|path| {
            let parsed = document::parse(&path, &self.read_file(&path)?);
            parsed.map_err(|why| format!("{}: {why}", path.display()))
        });
        let name = location.rsplit(['/', ':']).next().unwrap_or_default();
        match (read, name.starts_with("jetty")) {
            (Ok(jetty), true) => self.read_jetty(import, &jetty),
            (Err(why), true) => import.ignore(&why),
            (Ok(document), false) => return Some(document),
            (Err(why), false) => import.refuse(&why),
        }
        None
    }

    /// Only the port is taken from Jetty's file.
    fn read_jetty(&mut self, import: &XmlElement, jetty: &XmlElement) {
        for bean in jetty.children.iter().filter(|it| is_configurer(it)) {
            self.read_configurer(bean);
        }
        let beans = jetty.descendants();
        let is_port = |bean: &&&XmlElement| {
            bean.written("id") == "jettyPort" || bean.written("class").ends_with("Connector")
        };
        for host in beans
            .iter()
            .filter(is_port)
            .filter_map(|it| it.attribute("host"))
        {
            let host = self.placeholders.resolve(&host.value).unwrap_or_default();
            if !["0.0.0.0", "::", "[::]"].contains(&host.trim()) {
                self.settings.bound.push(crate::ListenerName::ActivemqApi);
            }
        }
        // The first is the plain one.
        let Some(port) = beans
            .iter()
            .find(is_port)
            .and_then(|it| it.attribute("port"))
        else {
            return import.ignore("it names no port");
        };
        let number = self.placeholders.resolve(&port.value).and_then(|text| {
            let number = text.trim().parse::<u16>();
            number.map_err(|_| "it must be a port, from 0 to 65535".to_owned())
        });
        let outcome = number.map_or_else(KeyOutcome::Refused, |number| {
            let number = i64::from(number).into();
            self.settings.set(API_PORT, number, &port.place);
            KeyOutcome::Taken(API_PORT.into())
        });
        import.remark(&port.place, "the port of the web console".into(), outcome);
        let how = "only its port is read; the console listens at listeners.bind, by default on this machine alone, \
                   for Troika's users with a tag";
        import.mark(KeyOutcome::Changed(how.into()));
    }

    fn read_configurer(&mut self, bean: &XmlElement) {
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
        let other_order = KeyOutcome::Refused("property files always come first".into());
        for name in ["systemPropertiesModeName", "system-properties-mode"] {
            let mode = self.text(bean, name, PLACEHOLDERS);
            if mode.is_some_and(|mode| mode.ends_with("OVERRIDE")) {
                bean.mark_attributes(name, &other_order);
            }
        }
        bean.named("constructor-arg")
            .for_each(|argument| argument.ignore(NO_CLASSES));
        let mut found = BTreeMap::new();
        for property in bean.inside("properties/props") {
            if let ("prop", Some(key)) = (&*property.name, self.text(property, "key", "its name")) {
                property.take(PLACEHOLDERS);
                found.insert(key, property.text.trim().to_owned());
            }
        }
        let flags = ["ignoreResourceNotFound", "ignore-resource-not-found"];
        let may_lack = flags.map(|name| self.flag(bean, name, PLACEHOLDERS));
        let is_missing = |path: &PathBuf| {
            self.read_counted(path)
                .is_err_and(|it| it.kind() == ErrorKind::NotFound)
        };
        let files = self.property_files(bean).and_then(|files| {
            let mut files = files.iter();
            files.try_for_each(|path| {
                if !(may_lack.contains(&Some(true)) && is_missing(path)) {
                    found.extend(self.read_properties(path)?);
                }
                Ok(())
            })
        });
        if let Err(why) = files {
            bean.refuse(&why);
        }
        // Of several configurers, the first counts.
        for (name, value) in found {
            self.placeholders.of_files.entry(name).or_insert(value);
        }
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
