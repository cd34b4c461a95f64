//! Finds the key that was meant, and tells whether an unknown one may concern security.

/// Minimum similarity of a suggestion to the unknown key, from 0 to 1.
const SIMILARITY_MIN: f64 = 0.6;

/// A name with one of these parts may be about access or encryption.
const SAFEGUARD_PARTS: &str = "anonym blacklist cipher credential crypt loopback passw permission secret secur trust \
    userid verif whitelist";
/// These also arise by chance, as in `access_log` and `producerThreads`. So they must begin or end a word.
const SAFEGUARD_WORDS: [&str; 7] = ["acl", "auth", "cert", "login", "oauth", "ssl", "tls"];

/// Whether an operator may rely on a setting of this name for security. An unknown one stops the start.
pub(crate) fn may_be_safeguard(name: &str) -> bool {
    let (joined, snake) = (plain(name), snake_case(name));
    let has_word = |word: &str| {
        let is_at_edge = |it: &&str| word.starts_with(*it) || word.ends_with(*it);
        SAFEGUARD_WORDS.iter().any(is_at_edge)
    };
    let mut parts = SAFEGUARD_PARTS.split_whitespace();
    parts.any(|part| joined.contains(part)) || snake.split(['_', '-', '.']).any(has_word)
}

/// `inactiveTimeoutBeforeGC` becomes `inactive_timeout_before_gc`.
pub(crate) fn snake_case(name: &str) -> String {
    let (mut snake, mut follows_small) = (String::new(), false);
    for c in name.chars() {
        if c.is_ascii_uppercase() && follows_small {
            snake.push('_');
        }
        follows_small = c.is_ascii_lowercase();
        snake.push(c.to_ascii_lowercase());
    }
    snake
}

/// A name without case, dashes and underscores. RocketMQ's fastjson compares names in this form.
pub(crate) fn plain(name: &str) -> String {
    name.replace(['-', '_'], "").to_lowercase()
}

/// The known name from which this unknown one differs by one typing mistake, or by its case.
pub(crate) fn mistyped<'k>(name: &str, known: &[&'k str]) -> Option<&'k str> {
    let is_near = |other: &&str| {
        name.len().abs_diff(other.len()) <= 1
            && strsim::osa_distance(&name.to_lowercase(), &other.to_lowercase()) <= 1
    };
    let found = known.iter().copied().find(is_near);
    found.filter(|_| !known.contains(&name))
}

/// The known key that is most like this one, if one is similar. The work does not grow with the length
/// of `key`.
pub fn closest<T: AsRef<str>>(key: &str, known: impl IntoIterator<Item = T>) -> Option<T> {
    let known = known.into_iter();
    let comparable = known.filter(|candidate| key.len() <= 2 * candidate.as_ref().len());
    let rated = comparable.map(|candidate| {
        let likeness = strsim::normalized_damerau_levenshtein(key, candidate.as_ref());
        (likeness, candidate)
    });
    let (likeness, best) = rated.max_by(|a, b| a.0.total_cmp(&b.0))?;
    (likeness >= SIMILARITY_MIN).then_some(best)
}

#[test]
fn a_safeguard_is_told_from_a_name_with_the_same_letters() {
    for name in "enableacl useTLS SSLEnabled x.oauth2.auth_url no-login White_List".split(' ') {
        assert!(may_be_safeguard(name), "{name}");
    }
    for name in "access_log data_cleanup oracleHome producerThreads logInterval".split(' ') {
        assert!(!may_be_safeguard(name), "{name}");
    }
}
