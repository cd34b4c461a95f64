//! Finds the key that was meant.

/// Minimum similarity of a suggestion to the unknown key, from 0 to 1.
const SIMILARITY_MIN: f64 = 0.6;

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
