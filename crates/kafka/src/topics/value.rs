//! Compares config values regardless of their formatting.

/// Whether two values of a setting mean the same to the broker, such as `TRUE` and `true`, or `1.0`
/// and `1`. Blanks, the case of booleans, leading zeros and zeros after the point do not matter.
pub fn is_same_value(wanted: &str, have: &str) -> bool {
    let (wanted, have) = (wanted.trim(), have.trim());
    wanted == have
        || are_same_booleans(wanted, have)
        || are_same_numbers(wanted, have)
        || are_same_lists(wanted, have)
}

fn are_same_booleans(a: &str, b: &str) -> bool {
    (b == "true" || b == "false") && a.eq_ignore_ascii_case(b)
}

fn are_same_numbers(a: &str, b: &str) -> bool {
    if let (Ok(a), Ok(b)) = (a.parse::<i128>(), b.parse::<i128>()) {
        return a == b;
    }
    match (parse_decimal(a), parse_decimal(b)) {
        // Exact comparison is right here: both values were parsed from decimal text.
        (Some(a), Some(b)) => a.to_bits() == b.to_bits(),
        _ => false,
    }
}

/// Parses a decimal number. Unlike `f64`'s own parser, this accepts no words such as `inf` or
/// `NaN`.
fn parse_decimal(text: &str) -> Option<f64> {
    let is_decimal = text
        .bytes()
        .all(|c| c.is_ascii_digit() || b"+-.eE".contains(&c));
    text.parse().ok().filter(|_| is_decimal)
}

fn are_same_lists(a: &str, b: &str) -> bool {
    b.contains(',') && a.split(',').map(str::trim).eq(b.split(',').map(str::trim))
}
