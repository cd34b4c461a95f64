//! Which topics a topic permission opens by naming a wildcard, as `^news\.#$` does.
//!
//! A permission is only known by its answers. It names a wildcard if it permits no other word in its place.

use broker::topology::Pattern;

/// If one of these is permitted, the wildcard has passed as any word, as any sign, or as a character that the
/// permission does not exclude.
const STAND_INS: [&str; 3] = ["x", "%", "\u{1}"];
/// Each one costs questions for each message. In a key with more, none counts as named.
const WILDCARDS_MAX: usize = 16;

/// Whether the permission names wildcards of `key`, and permits the words of `topic` in place of the others.
pub fn opens(key: &str, topic: &str, may_read: impl Fn(&str) -> bool) -> bool {
    if !Pattern::new(key).matches(topic) || !may_read(key) {
        return false;
    }
    let words = Vec::from_iter(key.split(Pattern::SEPARATOR));
    let is_wildcard = |place: &usize| matches!(words[*place], Pattern::ONE | Pattern::MANY);
    let mut places = Vec::from_iter((0..words.len()).filter(is_wildcard));
    let permits_others_at = |places: &[usize]| {
        STAND_INS.into_iter().any(|stand_in| {
            let mut changed = words.clone();
            places.iter().for_each(|place| changed[*place] = stand_in);
            may_read(&changed.join("."))
        })
    };
    if places.len() > WILDCARDS_MAX || permits_others_at(&places) {
        return false;
    }
    places.retain(|place| permits_others_at(&[*place]));
    places.is_empty() || filled(&words, &places, topic).is_some_and(|key| may_read(&key))
}

/// The key with the words of a matching topic at `places`. With several `#`, those words are not known.
fn filled(words: &[&str], places: &[usize], topic: &str) -> Option<String> {
    if words.iter().filter(|it| **it == Pattern::MANY).count() > 1 {
        return None;
    }
    let topic = Vec::from_iter(topic.split(Pattern::SEPARATOR));
    let many = (topic.len() + 1).checked_sub(words.len())?;
    let (mut rest, mut key) = (topic.as_slice(), Vec::new());
    for (place, word) in words.iter().enumerate() {
        let count = if *word == Pattern::MANY { many } else { 1 };
        let matched = rest.split_off(..count)?;
        match places.contains(&place) {
            true => key.extend(matched),
            false => key.push(*word),
        }
    }
    Some(key.join("."))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_named_wildcard_leaves_the_others_to_their_words() {
        let first = |key: &str| key.starts_with("a.*.") && !key.ends_with("secret");
        assert!(opens("a.*.#", "a.secret.b.c", first));
        assert!(!opens("a.*.#", "a.b.c.secret", first));
        assert!(!opens("a.*.*", "a.b.secret", first));
        let last = |key: &str| key.ends_with(".#") && !key.starts_with("secret");
        assert!(opens("*.#", "a.secret", last) && opens("*.#", "a", last));
        assert!(!opens("*.#", "secret.a", last));
        let leading = |key: &str| key.starts_with("#.") && !key.ends_with("secret");
        assert!(opens("#.*", "a.secret.b", leading));
        assert!(!opens("#.*", "a.b.secret", leading));
    }

    #[test]
    fn several_wildcards_for_many_words_must_all_be_named() {
        assert!(opens("#.a.#", "b.a.c", |key| key == "#.a.#"));
        assert!(!opens("#.a.#", "b.a.c", |key| key.starts_with("#.a")));
    }

    #[test]
    fn too_many_wildcards_open_nothing() {
        for count in [WILDCARDS_MAX, WILDCARDS_MAX + 1] {
            let [key, topic] = ["*", "a"].map(|word| vec![word; count].join("."));
            assert_eq!(opens(&key, &topic, |it| it == key), count == WILDCARDS_MAX);
        }
    }
}
