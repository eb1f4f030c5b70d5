//! Values of Alluxio's properties, as `FormatUtils` reads them.

use std::time::Duration;

/// A time such as `500ms`, `10sec` or `2day`; milliseconds without a unit. None if it is negative or malformed.
pub fn duration(text: &str) -> Option<Duration> {
    let millis = scaled(text, |unit| match unit {
        "" | "ms" | "millisecond" => Some(1),
        "s" | "sec" | "second" => Some(1_000),
        "m" | "min" | "minute" => Some(60_000),
        "h" | "hr" | "hour" => Some(3_600_000),
        "d" | "day" => Some(86_400_000),
        _ => None,
    });
    millis.map(Duration::from_millis)
}

/// A size such as `64MB`, in powers of 1,024; bytes without a unit.
pub fn bytes(text: &str) -> Option<u64> {
    scaled(text, |unit| {
        let power = ["", "k", "m", "g", "t", "p"]
            .iter()
            .position(|prefix| *prefix == unit.strip_suffix('b').unwrap_or(unit))?;
        Some(1 << (10 * power))
    })
}

fn scaled(text: &str, factor: impl Fn(&str) -> Option<u64>) -> Option<u64> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u64 = format!("{whole}{fraction}").parse().ok()?;
    let divisor = 10u64.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    Some(digits.checked_mul(factor(&unit.to_lowercase())?)? / divisor)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_and_sizes_have_alluxios_units() {
        for (text, millis) in
            [("250", Some(250)), ("1.5s", Some(1_500)), ("2MIN", Some(120_000)), ("2day", Some(172_800_000))]
                .into_iter()
                .chain(["-1", "", "s", "1 week", "1e9", "99999999999999999d"].map(|text| (text, None)))
        {
            assert_eq!(duration(text), millis.map(Duration::from_millis), "{text}");
        }
        for (text, size) in [("512", Some(512)), ("16MB", Some(16 << 20)), ("0.5g", Some(1 << 29)), ("16Mi", None)] {
            assert_eq!(bytes(text), size, "{text}");
        }
    }
}
