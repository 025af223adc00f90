//! The environment variables that inventories and prompts can use.

/// Returns the variables whose names and values are text. `std::env::vars` panics at any other,
/// such as `PWD` in a folder with a Latin-1 name, and prints its value.
pub fn text_variables() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}
