//! Parses an app's schedule in crontab(5) syntax.
//!
//! Month names, weekday names and nicknames are converted to numbers, so hosts only parse numbers.

/// The crontab nicknames and the schedules that they expand to.
const CRON_NICKNAMES: [(&str, &str); 7] = [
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
    min: u32,
    max: u32,
    /// The names of the values, from `min` on.
    names: &'static str,
}

const CRON_FIELDS: [Field; 5] = [
    Field {
        title: "minute",
        min: 0,
        max: 59,
        names: "",
    },
    Field {
        title: "hour",
        min: 0,
        max: 23,
        names: "",
    },
    Field {
        title: "day",
        min: 1,
        max: 31,
        names: "",
    },
    Field {
        title: "month",
        min: 1,
        max: 12,
        names: "jan feb mar apr may jun jul aug sep oct nov dec",
    },
    Field {
        title: "weekday",
        min: 0,
        max: 7,
        names: "sun mon tue wed thu fri sat sun",
    },
];

/// Returns a schedule as five fields of numbers. The error says what is wrong with it.
pub(super) fn parse_schedule(text: &str) -> Result<String, String> {
    let text = text.trim().to_lowercase();
    if let Some((_, fields)) = CRON_NICKNAMES.iter().find(|(name, _)| *name == text) {
        return Ok((*fields).to_owned());
    }
    let parts: Vec<&str> = text.split_whitespace().collect();
    if parts.len() != CRON_FIELDS.len() {
        return Err("it does not have five fields".to_owned());
    }

    let mut written = Vec::new();
    let mut values = Vec::new();
    for (part, field) in parts.into_iter().zip(&CRON_FIELDS) {
        let numbers = field
            .parse(part)
            .ok_or_else(|| format!("`{part}` is no {}", field.title))?;
        written.push(if part.contains(char::is_alphabetic) {
            let numbers: Vec<String> = numbers.iter().map(u32::to_string).collect();
            numbers.join(",")
        } else {
            part.to_owned()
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
                None if range == "*" => (self.min, self.max),
                None if range == item => (self.value(range, 0)?, self.value(range, 0)?),
                None => (self.value(range, 0)?, self.max),
                Some((first, last)) => {
                    let first = self.value(first, 0)?;
                    (first, self.value(last, first)?)
                }
            };
            values.extend((first..=last).step_by(step));
        }
        Some(values)
    }

    /// Parses a number or a name whose value is at min `from`. The bound makes `sun` 7, not 0, in
    /// `sat-sun`.
    fn value(&self, word: &str, from: u32) -> Option<u32> {
        let mut named = self.names.split_whitespace().zip(self.min..);
        let by_name =
            named.find_map(|(name, value)| (name == word && value >= from).then_some(value));
        let value = by_name.or(word.parse().ok())?;
        (self.min.max(from)..=self.max)
            .contains(&value)
            .then_some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nicknames_and_names_are_converted_to_numbers() {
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
    fn invalid_or_impossible_schedule_is_rejected() {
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
