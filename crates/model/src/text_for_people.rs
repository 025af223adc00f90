//! Text helpers for messages that several crates share.

/// Joins the first `limit` items, and appends "and N more" for the others.
pub fn join_first(
    items: impl IntoIterator<Item = String>,
    limit: usize,
    separator: &str,
) -> String {
    let mut items = items.into_iter();
    let named: Vec<String> = items.by_ref().take(limit).collect();
    let named = named.join(separator);
    match items.count() {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}

/// Formats a number with its noun in singular or plural: `1 host`, `3 hosts`, `2 batches`.
#[must_use]
pub fn count_noun(number: usize, noun: &str) -> String {
    let plural = match noun {
        _ if number == 1 => "",
        _ if noun.ends_with("ch") => "es",
        _ => "s",
    };
    format!("{number} {noun}{plural}")
}

/// Escapes a text for a cell of a Markdown table.
#[must_use]
pub fn escape_cell(text: &str) -> String {
    text.replace('|', "\\|").replace('\n', " ")
}

/// Formats a version for users. Services whose package apt chooses have the version `distribution`.
#[must_use]
pub fn describe_version(version: &str) -> &str {
    match version {
        "distribution" => "from apt",
        number => number,
    }
}

/// Formats an integer with a separator between groups of three digits: `184,213`.
#[must_use]
pub fn group_digits(number: u64, separator: &str) -> String {
    match (number / 1000, number % 1000) {
        (0, units) => units.to_string(),
        (thousands, units) => format!(
            "{}{separator}{units:03}",
            group_digits(thousands, separator)
        ),
    }
}

/// Returns a message without its digits, to compare messages that differ only in numbers.
pub fn without_digits(text: &str) -> String {
    text.chars().filter(|c| !c.is_ascii_digit()).collect()
}

/// Describes in one line how many changes a plan has, and how many things are unchanged.
pub fn describe_plan_size(changes: usize, unchanged: usize) -> String {
    match changes {
        0 => format!("No changes: all {unchanged} items are up to date."),
        1 => format!("Plan: 1 change, {unchanged} unchanged."),
        _ => format!("Plan: {changes} changes, {unchanged} unchanged."),
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn join_first_counts_the_remaining_items() {
        let first = |n: u32| super::join_first((1..=n).map(|n| n.to_string()), 2, ", ");
        assert_eq!(
            [first(0), first(2), first(5)],
            ["", "1, 2", "1, 2 and 3 more"]
        );
    }
}
