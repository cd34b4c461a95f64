//! The beans of Jasypt, which say how a placeholder's `ENC(…)` is decrypted.

use super::element::XmlElement;
use super::jasypt::{DEFAULT_ALGORITHM, JasyptEncryptor};
use super::translator::XmlTranslator;
use crate::foreign::reasons::NO_SECRET;

/// Of the key of one value. Jasypt's default is 1,000.
const ITERATIONS_MAX: u32 = 1_000_000;

/// Whether a bean is an encryptor, its configuration or one of their generators.
pub(super) fn is_of_jasypt(bean: &XmlElement) -> bool {
    bean.name == "bean" && bean.written("class").trim().starts_with("org.jasypt.")
}

fn class_name(bean: &XmlElement) -> &str {
    let class = bean.written("class").trim();
    class.rsplit('.').next().unwrap_or(class)
}

fn bean_named<'e>(document: &'e XmlElement, id: &str) -> Result<&'e XmlElement, String> {
    let mut beans = document.named("bean");
    let found = beans.find(|it| it.written("id") == id || it.written("name") == id);
    found.ok_or(format!("the file of its configurer has no bean {id}"))
}

/// The bean in a property or an argument: an inner one, or one that it refers to.
fn bean_in<'e>(document: &'e XmlElement, holder: &'e XmlElement) -> Result<&'e XmlElement, String> {
    match holder.children.first() {
        Some(inner) if inner.name == "ref" => bean_named(document, inner.written("bean")),
        Some(inner) => Ok(inner),
        None => bean_named(document, holder.written("ref")),
    }
}

fn property_bean<'e>(
    document: &'e XmlElement,
    bean: &'e XmlElement,
    name: &'e str,
) -> Result<Option<&'e XmlElement>, String> {
    match bean.written(name).strip_prefix('#') {
        Some(id) => bean_named(document, id).map(Some),
        None => (bean.named(name).next())
            .map(|holder| bean_in(document, holder))
            .transpose(),
    }
}

impl XmlTranslator<'_> {
    /// The encryptor that is the argument of a configurer.
    pub(super) fn encryptor(
        &self,
        document: &XmlElement,
        argument: &XmlElement,
    ) -> Result<JasyptEncryptor, String> {
        let bean = bean_in(document, argument)?;
        let config = property_bean(document, bean, "config")?;
        // What the encryptor says itself overrides its configuration.
        let beans = || [bean].into_iter().chain(config);
        let is_known = |it: &XmlElement| {
            let name = class_name(it);
            is_of_jasypt(it)
                && (name.ends_with("PBEStringEncryptor") || name.ends_with("PBEConfig"))
        };
        if !beans().all(is_known) {
            return Err(
                "Troika knows only Jasypt's StandardPBEStringEncryptor and its configurations"
                    .into(),
            );
        }
        let text = |name: &str| {
            let found = beans().find_map(|it| self.setting(it, name).transpose());
            found.transpose()
        };
        let generator = |name: &'static str| -> Result<Option<String>, String> {
            for it in beans() {
                if let Some(generator) = property_bean(document, it, name)? {
                    return Ok(Some(class_name(generator).to_owned()));
                }
            }
            let class = text(&format!("{name}ClassName"))?;
            Ok(class.and_then(|class| Some(class.trim().rsplit('.').next()?.to_owned())))
        };
        let password = text("password")?.ok_or("its encryptor has no password")?;
        let algorithm = text("algorithm")?.unwrap_or(DEFAULT_ALGORITHM.into());
        let mut encryptor = JasyptEncryptor::new(&algorithm, password)?;
        if let Some(count) = text("keyObtentionIterations")? {
            let count = count.trim().parse().ok();
            encryptor.iterations = count
                .filter(|count| (1..=ITERATIONS_MAX).contains(count))
                .ok_or(format!(
                    "keyObtentionIterations must be from 1 to {ITERATIONS_MAX}"
                ))?;
        }
        let output = text("stringOutputType")?.unwrap_or_default();
        encryptor.is_hexadecimal = output.to_ascii_lowercase().contains("hex");
        let unknown = |name: &str| Err(format!("Troika does not have Jasypt's {name}"));
        match generator("saltGenerator")?.as_deref() {
            None | Some("RandomSaltGenerator") => {}
            Some("ZeroSaltGenerator") => encryptor.has_salt = false,
            Some(other) => return unknown(other),
        }
        match generator("ivGenerator")?.as_deref() {
            None | Some("NoIvGenerator") => {}
            Some("RandomIvGenerator") => encryptor.has_iv = true,
            Some(other) => return unknown(other),
        }
        Ok(encryptor)
    }

    /// A property as it is written, or from the variable or the system property that the bean names for it.
    fn setting(&self, bean: &XmlElement, name: &str) -> Result<Option<String>, String> {
        let written = |suffix: &str| {
            let found = bean.attribute(&format!("{name}{suffix}"));
            found
                .map(|it| self.placeholders.resolve(&it.value))
                .transpose()
        };
        if let Some(variable) = written("EnvName")? {
            return self.placeholders.needed_variable(&variable).map(Some);
        }
        if let Some(property) = written("SysPropertyName")? {
            let value = self.placeholders.system_property(&property);
            let missing = format!("{NO_SECRET}system property {property}");
            return value.map(|it| Some(it.to_owned())).ok_or(missing);
        }
        written("")
    }
}
