//! The answer of a web service about a login: only the word `allow` admits, and each tag is one printable word.

pub fn run(data: &[u8]) {
    let Some(tags) = logins::tags_in_answer(data) else {
        return;
    };
    let text = std::str::from_utf8(data).expect("an answer is text");
    let mut words = text.trim_start_matches('\u{feff}').split_whitespace();
    assert!(
        words
            .next()
            .is_some_and(|word| word.eq_ignore_ascii_case("allow"))
    );
    let breaks_word = |letter: char| letter == ' ' || letter.is_control();
    assert!(
        tags.iter()
            .all(|tag| !tag.is_empty() && !tag.contains(breaks_word))
    );
}
