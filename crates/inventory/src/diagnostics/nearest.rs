//! Helpers for messages: suggestions for misspelt names, and quoting of lists and user input.

use strsim::osa_distance;

/// Returns the text `did you mean …?` with the most similar known word; `None` if none is similar
/// enough.
#[must_use]
pub fn did_you_mean<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<String> {
    find_nearest(word, known).map(|near| format!("did you mean `{near}`?"))
}

/// Like [`did_you_mean`], but also knows another form of the word: `replicas` for `replication`.
pub(crate) fn suggest_key(word: &str, known: &[&str]) -> Option<String> {
    /// The length of the prefix that two words must share. Unrelated keys share shorter prefixes.
    const STEM_LENGTH: usize = 6;

    did_you_mean(word, known.iter().copied()).or_else(|| {
        let stem = word.get(..STEM_LENGTH)?;
        let mut related = known.iter().filter(|key| key.starts_with(stem));
        match (related.next(), related.next()) {
            (Some(key), None) => Some(format!("did you mean `{key}`?")),
            _ => None,
        }
    })
}

/// Returns `did you mean …?` if a known name is similar, and else lists the three nearest. Returns
/// `None` if no name is known.
#[must_use]
pub fn suggest_names(name: &str, mut known: Vec<&str>) -> Option<String> {
    let letters: String = name.chars().take(80).collect();
    known.sort_by_cached_key(|other| (!other.contains(name), osa_distance(&letters, other)));
    let nearest = known.chunks(3).next()?.join("`, `");
    did_you_mean(name, known).or(Some(format!("nearest names: `{nearest}`")))
}

/// Returns the known word that is most similar to `word`; `None` if none is similar enough.
#[must_use]
pub fn find_nearest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word: String = word.chars().take(80).flat_map(char::to_lowercase).collect();
    let limit = (word.chars().count() / 3).max(1);
    known
        .into_iter()
        .map(|known| (osa_distance(&word, &known.to_lowercase()), known))
        .filter(|(distance, known)| *distance <= limit && *distance < known.chars().count())
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, known)| known)
}

/// Formats a list for messages, as in `a`, `b` and `c`, or as `none` if it is empty. It is cut
/// after 24 items.
#[must_use]
pub fn quote_list<'a>(items: impl IntoIterator<Item = &'a str>) -> String {
    let quoted: Vec<String> = items.into_iter().map(|word| format!("`{word}`")).collect();
    match quoted.as_slice() {
        [] => "none".to_owned(),
        [one] => one.clone(),
        [first @ .., last] if first.len() < 24 => format!("{} and {last}", first.join(", ")),
        long => format!("{} and {} more", long[..24].join(", "), long.len() - 24),
    }
}

/// Puts a user's text in backquotes for messages: at most 60 characters on one line, with control
/// characters escaped.
#[must_use]
pub fn quote_for_message(text: &str) -> String {
    let mut out: String = text
        .chars()
        .take(60)
        .collect::<String>()
        .escape_debug()
        .collect();
    out = out.replace("\\'", "'").replace("\\\"", "\"");
    if text.chars().nth(60).is_some() {
        out.push('…');
    }
    format!("`{out}`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn find_nearest_matches_only_similar_words() {
        let known = ["servers", "version", "config", "on"];
        assert_eq!(find_nearest("server", known), Some("servers"));
        assert_eq!(find_nearest("verison", known), Some("version"));
        assert_eq!(find_nearest("CONFIG", known), Some("config"));
        assert_eq!(find_nearest("heap", known), None);
        assert_eq!(find_nearest("", known), None);
    }

    #[test]
    fn quote_list_formats_an_enumeration() {
        assert_eq!(quote_list(["a"]), "`a`");
        assert_eq!(quote_list(["a", "b", "c"]), "`a`, `b` and `c`");
    }
}
