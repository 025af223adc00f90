//! The schedule of an app, as crontab(5) writes it.
//!
//! Names and words become numbers here, so that hosts need to understand only those.

/// The words that stand for a whole schedule.
const NICKNAMES: [(&str, &str); 7] = [
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
    ("@monthly", "0 0 1 * *"),
    ("@weekly", "0 0 * * 0"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@hourly", "0 * * * *"),
];

/// The days of each month in a leap year.
const MONTH_LENGTHS: [u32; 12] = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];

struct Field {
    title: &'static str,
    least: u32,
    most: u32,
    /// The names of the values, from `least` on.
    names: &'static str,
}

const FIELDS: [Field; 5] = [
    Field {
        title: "minute",
        least: 0,
        most: 59,
        names: "",
    },
    Field {
        title: "hour",
        least: 0,
        most: 23,
        names: "",
    },
    Field {
        title: "day",
        least: 1,
        most: 31,
        names: "",
    },
    Field {
        title: "month",
        least: 1,
        most: 12,
        names: "jan feb mar apr may jun jul aug sep oct nov dec",
    },
    Field {
        title: "weekday",
        least: 0,
        most: 7,
        names: "sun mon tue wed thu fri sat sun",
    },
];

/// Returns a schedule as five fields of numbers. The error says what is wrong with it.
pub(super) fn parse_schedule(text: &str) -> Result<String, String> {
    let text = text.trim().to_lowercase();
    if let Some((_, fields)) = NICKNAMES.iter().find(|(name, _)| *name == text) {
        return Ok((*fields).to_owned());
    }
    let parts: Vec<&str> = text.split_whitespace().collect();
    if parts.len() != FIELDS.len() {
        return Err("it does not have five fields".to_owned());
    }

    let mut written = Vec::new();
    let mut values = Vec::new();
    for (part, field) in parts.into_iter().zip(&FIELDS) {
        let numbers = field
            .parse(part)
            .ok_or_else(|| format!("`{part}` is no {}", field.title))?;
        written.push(match part.contains(char::is_alphabetic) {
            true => Vec::from_iter(numbers.iter().map(u32::to_string)).join(","),
            false => part.to_owned(),
        });
        values.push(numbers);
    }

    let (days, months) = (&values[2], &values[3]);
    let mut lengths = months
        .iter()
        .map(|month| MONTH_LENGTHS[*month as usize - 1]);
    if !lengths.any(|length| days.iter().any(|day| *day <= length)) {
        return Err("its month has no such day".to_owned());
    }
    Ok(written.join(" "))
}

impl Field {
    /// Returns the values of a list of `*`, `N` and `N-M`, each with any `/STEP`.
    fn parse(&self, text: &str) -> Option<Vec<u32>> {
        let mut values = Vec::new();
        for item in text.split(',') {
            let (range, step) = item.split_once('/').unwrap_or((item, "1"));
            let step: usize = step.parse().ok().filter(|step| *step > 0)?;
            let (first, last) = match range.split_once('-') {
                None if range == "*" => (self.least, self.most),
                None if range == item => (self.value(range, 0)?, self.value(range, 0)?),
                None => (self.value(range, 0)?, self.most),
                Some((first, last)) => {
                    let first = self.value(first, 0)?;
                    (first, self.value(last, first)?)
                }
            };
            values.extend((first..=last).step_by(step));
        }
        Some(values)
    }

    /// Returns the value of a number or a name, unless it is below `from`. So Sunday is 7 in
    /// `sat-sun`.
    fn value(&self, word: &str, from: u32) -> Option<u32> {
        let mut named = self.names.split_whitespace().zip(self.least..);
        let by_name =
            named.find_map(|(name, value)| (name == word && value >= from).then_some(value));
        let value = by_name.or(word.parse().ok())?;
        (self.least.max(from)..=self.most)
            .contains(&value)
            .then_some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_and_names_become_numbers() {
        for (text, fields) in [
            ("@daily", "0 0 * * *"),
            ("30  2 * * MON-FRI", "30 2 * * 1,2,3,4,5"),
            ("0 0 * jan,Jul sat-sun", "0 0 * 1,7 6,7"),
            ("*/10 8-18 29 2 *", "*/10 8-18 29 2 *"),
        ] {
            assert_eq!(parse_schedule(text).as_deref(), Ok(fields));
        }
    }

    #[test]
    fn a_schedule_that_is_invalid_or_never_due_is_refused() {
        for (text, cause) in [
            ("0 0 31 2 *", "its month has no such day"),
            ("0 0 31 apr,jun *", "its month has no such day"),
            ("0 24 * * *", "`24` is no hour"),
            ("0 0 * * fri-mon", "`fri-mon` is no weekday"),
            ("*/0 * * * *", "`*/0` is no minute"),
            ("@reboot", "it does not have five fields"),
        ] {
            assert_eq!(parse_schedule(text), Err(cause.to_owned()));
        }
    }
}
