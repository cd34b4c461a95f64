//! The phrases by which the verdict of `troika import` sorts the reasons of outcomes.

/// So begins the reason of a setting that is left out or changed, but concerns only operators.
pub(super) const UNNOTICED: &str = "applications do not notice this: ";
/// So begins a warning about a setting that does not do what it seems to, but does the same in the original.
pub(super) const AS_IN_ACTIVEMQ: &str = "as in ActiveMQ, ";
/// The reason of a setting that only says where RabbitMQ keeps its data.
pub(super) const IN_DATA_DIR: &str =
    "all messages are in Troika's data_dir, which must be on storage that lasts";

/// A name follows.
pub(super) const NO_PLACEHOLDER: &str = "no property file or environment variable defines ";
/// A variable or a system property follows.
pub(super) const NO_SECRET: &str = "ENC(…) needs the ";
/// Our key follows.
pub(super) const NO_KEY_STORE: &str = "there is none, so troika.toml must set ";
pub(super) const NO_REALM: &str = "its file does not exist";
pub(super) const NO_RELEASE: &str = "the files do not show the release of ActiveMQ";
/// A name follows.
pub(super) const NO_VARIABLE: &str = "the environment variable ";
/// A path precedes it.
pub(super) const NOT_BESIDE: &str = "is neither there nor beside the configuration";
pub const NO_MATCH: &str = "no file on this machine matches it";
pub(super) const NO_ERLANG_RELEASE: &str = "the files do not show the release of Erlang";
pub(super) const TEMPLATE: &str = "a script may have to fill this value in";
/// The standard library's text for an error of the system, such as a missing file, has this.
const NO_FILE: &str = "(os error ";

/// Whether no application, login or health check can notice what this reason is about.
pub fn is_unnoticed(reason: &str) -> bool {
    reason.starts_with(UNNOTICED) || reason.starts_with(AS_IN_ACTIVEMQ) || reason == IN_DATA_DIR
}

/// Whether the reason may not hold on the machine of the original, with its files and variables.
pub fn is_of_this_machine(reason: &str) -> bool {
    let phrases = [
        NO_PLACEHOLDER,
        NO_SECRET,
        NO_KEY_STORE,
        NO_REALM,
        NO_RELEASE,
        NO_VARIABLE,
        NOT_BESIDE,
        NO_MATCH,
        NO_ERLANG_RELEASE,
        TEMPLATE,
        NO_FILE,
    ];
    phrases.iter().any(|phrase| reason.contains(phrase))
}

/// The key of `troika.toml` that must replace a key store which Java's options do not name.
pub fn missing_key(reason: &str) -> Option<&str> {
    Some(reason.split_once(NO_KEY_STORE)?.1)
}
