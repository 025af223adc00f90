//! When two spellings of a setting's value mean the same.

/// Whether two values of a setting mean the same to the broker, such as `TRUE` and `true`, or `1.0` and `1`.
/// Blanks, the case of booleans, leading zeros and zeros after the point do not matter.
pub fn is_same_value(wanted: &str, have: &str) -> bool {
    let (wanted, have) = (wanted.trim(), have.trim());
    wanted == have
        || are_same_booleans(wanted, have)
        || are_same_numbers(wanted, have)
        || are_same_lists(wanted, have)
}

/// Whether `b` is `true` or `false`, and `a` is the same word in any letter case.
fn are_same_booleans(a: &str, b: &str) -> bool {
    (b == "true" || b == "false") && a.eq_ignore_ascii_case(b)
}

/// Whether two texts are the same number, such as `07` and `7`, or `1.0` and `1`.
fn are_same_numbers(a: &str, b: &str) -> bool {
    match (a.parse::<i128>(), b.parse::<i128>()) {
        (Ok(a), Ok(b)) => a == b,
        _ => {
            let parse_decimal = |s: &str| {
                s.bytes()
                    .all(|c| c.is_ascii_digit() || b"+-.eE".contains(&c))
                    .then(|| s.parse::<f64>().ok())?
            };
            // Bits, not distance: both sides come from decimal text.
            matches!((parse_decimal(a), parse_decimal(b)), (Some(a), Some(b)) if a.to_bits() == b.to_bits())
        }
    }
}

/// Whether two texts are the same comma-separated list, ignoring blanks around items; `false` without a comma.
fn are_same_lists(a: &str, b: &str) -> bool {
    let split_list = |s: &str| {
        s.split(',')
            .map(|p| p.trim().to_owned())
            .collect::<Vec<_>>()
    };
    b.contains(',') && split_list(a) == split_list(b)
}
