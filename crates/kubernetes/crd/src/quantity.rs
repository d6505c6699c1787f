//! Quantities as Kubernetes writes them: sizes such as `20Gi`, `1.5Ti`, `500M` and `1e9`, and parts such as `500m`.

use std::fmt;

/// A text that is not a valid size.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuantityError {
    text: String,
}

impl fmt::Display for QuantityError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} is no size of less than 8 EiB: write it like 20Gi", self.text)
    }
}

impl std::error::Error for QuantityError {}

/// What the units stand for: a base and the power of it.
const UNITS: [(&str, u128, u32); 13] = [
    ("Ki", 1024, 1),
    ("Mi", 1024, 2),
    ("Gi", 1024, 3),
    ("Ti", 1024, 4),
    ("Pi", 1024, 5),
    ("Ei", 1024, 6),
    ("k", 1000, 1),
    ("M", 1000, 2),
    ("G", 1000, 3),
    ("T", 1000, 4),
    ("P", 1000, 5),
    ("E", 1000, 6),
    ("", 1, 1),
];

/// More digits than a size of 8 EiB has, before and after the point together.
const DIGITS_MAX: usize = 30;

/// The number of bytes of a quantity such as `20Gi`. Fractions are rounded up, as in Kubernetes.
///
/// # Errors
/// The text is not a quantity, or it is negative, in thousandths, or at least 8 EiB.
pub fn bytes(text: &str) -> Result<u64, QuantityError> {
    parse(text).ok_or_else(|| QuantityError { text: text.to_owned() })
}

fn parse(text: &str) -> Option<u64> {
    let number_end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(number_end);
    let multiplier = match UNITS.iter().find(|(name, ..)| *name == unit) {
        Some((_, base, power)) => base.pow(*power),
        None => 10u128.checked_pow(exponent(unit)?)?,
    };

    // The number is its digits without the point, divided by a power of ten. A part of a byte is rounded up.
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits = format!("{whole}{fraction}");
    if digits.is_empty() || digits.len() > DIGITS_MAX || fraction.contains('.') {
        return None;
    }
    let divisor = 10u128.pow(u32::try_from(fraction.len()).ok()?);
    let scaled = digits.parse::<u128>().ok()?.checked_mul(multiplier)?;
    let bytes = u64::try_from(scaled.div_ceil(divisor)).ok()?;
    // Kubernetes stores a size as a signed number of 64 bits.
    i64::try_from(bytes).is_ok().then_some(bytes)
}

/// The exponent in `e9`, `E9` or `e+9`.
fn exponent(unit: &str) -> Option<u32> {
    let digits = unit.strip_prefix(['e', 'E'])?;
    let digits = digits.strip_prefix('+').unwrap_or(digits);
    // `parse` would take one more sign.
    if digits.starts_with('+') { None } else { digits.parse().ok() }
}

/// Quantities are compared in billionths, the smallest part that Kubernetes keeps.
const NANO: u32 = 9;
/// Decimal suffixes with the powers of ten that they stand for, in billionths.
const DECIMAL: [(&str, u32); 10] =
    [("E", 27), ("P", 24), ("T", 21), ("G", 18), ("M", 15), ("k", 12), ("", 9), ("m", 6), ("u", 3), ("n", 0)];
/// Binary suffixes with the powers of 1024.
const BINARY: [(&str, u32); 6] = [("Ei", 6), ("Pi", 5), ("Ti", 4), ("Gi", 3), ("Mi", 2), ("Ki", 1)];

/// The canonical spelling of a quantity, such as `500m` for `0.5` and `1Gi` for `1024Mi`. It is the shorter of the two
/// that Kubernetes would write. A text that is not a quantity stays as it is.
pub fn normal(text: &str) -> String {
    billionths(text).map_or_else(|| text.to_owned(), shortest_spelling)
}

/// A quantity in billionths, the finest unit that Kubernetes has. Finer parts are rounded up.
fn billionths(text: &str) -> Option<u128> {
    let text = text.strip_prefix('+').unwrap_or(text);
    let number_end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let (number, unit) = text.split_at(number_end);
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let places = u32::try_from(fraction.len()).ok()?;
    let decimal = |power: u32| 10u128.checked_pow(power);
    let multiplier = match DECIMAL.iter().find(|(name, _)| *name == unit) {
        Some((_, power)) => decimal(*power)?,
        None => match BINARY.iter().find(|(name, _)| *name == unit) {
            Some((_, power)) => 1024u128.pow(*power).checked_mul(decimal(NANO)?)?,
            None => decimal(NANO.checked_add_signed(power_of_ten(unit)?)?)?,
        },
    };
    Some(digits.checked_mul(multiplier)?.div_ceil(decimal(places)?))
}

/// The exponent in `e9`, `E+9` or `e-3`.
fn power_of_ten(unit: &str) -> Option<i32> {
    unit.strip_prefix(['e', 'E'])?.parse().ok()
}

/// Writes a quantity with the largest decimal or binary unit that is exact, whichever gives the shorter text.
fn shortest_spelling(billionths: u128) -> String {
    if billionths == 0 {
        return "0".to_owned();
    }
    let decimal = DECIMAL.iter().find(|(_, power)| billionths.is_multiple_of(10u128.pow(*power)));
    let decimal =
        decimal.map_or_else(String::new, |(name, power)| format!("{}{name}", billionths / 10u128.pow(*power)));
    let unit = 10u128.pow(NANO);
    let binary = BINARY.iter().find(|(_, power)| billionths.is_multiple_of(1024u128.pow(*power) * unit));
    let binary = binary.map(|(name, power)| format!("{}{name}", billionths / unit / 1024u128.pow(*power)));
    binary.filter(|binary| binary.len() < decimal.len()).unwrap_or(decimal)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_quantities_are_read_and_spelled() {
        assert_eq!(bytes("20Gi"), Ok(20 << 30));
        assert_eq!(bytes("1.5k"), Ok(1500));
        assert!(bytes("20 GB").is_err());
        assert_eq!(normal("0.5"), "500m");
        assert_eq!(normal("1024Mi"), "1Gi");
        assert_eq!(normal("much"), "much");
    }

    #[test]
    fn sizes_are_read_as_kubernetes_reads_them() {
        for (text, expected) in [
            ("0", 0),
            ("512Mi", 512 << 20),
            ("10Gi", 10 << 30),
            ("1.5Ti", 3 << 39),
            (".5Gi", 1 << 29),
            ("5.Gi", 5 << 30),
            ("500M", 500_000_000),
            ("1e9", 1_000_000_000),
            ("1E9", 1_000_000_000),
            ("2E+3", 2_000),
            ("1E", 1_000_000_000_000_000_000),
            ("0.1", 1),
            ("7Ei", 7 << 60),
        ] {
            assert_eq!(bytes(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn what_is_no_size_is_refused_with_what_to_write() {
        for text in [
            "",
            ".",
            "Gi",
            "-1Gi",
            "+",
            "10 Gi",
            "10GB",
            "10gi",
            "1.2.3Gi",
            "8Ei",
            "16Ei",
            "1m",
            "1e99",
            "1e",
            "1e-3",
            "1e+",
            "1e++3",
            "99999999999999999999999999999999",
            "9999999999999Ei",
            "é",
            "1\u{664}",
        ] {
            let error = bytes(text).unwrap_err().to_string();
            assert!(error.contains("20Gi"), "{text}: {error}");
        }
    }

    #[test]
    fn equal_amounts_have_one_text_which_is_the_one_that_kubernetes_writes() {
        for (normal_text, others) in [
            ("500m", &["0.5", ".5", "0.50", "500000u", "5e-1"][..]),
            ("1", &["1000m", "1.0", "1e0", "+1"]),
            ("1500m", &["1.5"]),
            ("1Gi", &["1024Mi", "1073741824", "1048576Ki"]),
            ("1536Mi", &["1.5Gi"]),
            ("2G", &["2000M", "2e9", "2E9"]),
            ("512M", &["512000k"]),
            ("0", &["0m", "0Gi", "0.0"]),
            ("16Ei", &["16384Pi"]),
        ] {
            assert_eq!(normal(normal_text), normal_text);
            for other in others {
                assert_eq!(normal(other), normal_text, "{other}");
            }
        }
        for other in ["", ".", "Gi", "1 Gi", "1.2.3", "-1", "e9", "1e99", "1e", "1gi", "\u{664}"] {
            assert_eq!(normal(other), other);
        }
    }
}
