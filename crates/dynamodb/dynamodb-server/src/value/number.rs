//! Decimal numbers of 38 digits, from 1E-130 to below 1E+126, in bytes that sort as the numbers do.
//!
//! ```text
//! negative   01 | the bytes of the magnitude, inverted | ff
//! zero       02
//! positive   03 | magnitude
//! magnitude  the first digit's power of ten + 130 | (two digits as 0..=99, plus 1)*     without trailing zeros
//! ```

use crate::error::{Result, ensure, refuse};

const NEGATIVE: u8 = 1;
const ZERO: u8 = 2;
const POSITIVE: u8 = 3;
const DIGITS_MAX: usize = 38;
const POWER_MIN: i64 = -130;
const POWER_MAX: i64 = 125;

/// A decoded number.
#[derive(Clone, Copy)]
pub(crate) struct Number {
    negative: bool,
    /// The power of ten of the first digit.
    power: i64,
    digits: [u8; DIGITS_MAX],
    /// Neither the first nor the last of these digits is 0.
    length: usize,
}

impl Number {
    const ZERO: Number = Number { negative: false, power: 0, digits: [0; DIGITS_MAX], length: 0 };

    /// Reads a text such as `-1.5e3`.
    pub fn parse(text: &str) -> Result<Number> {
        let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
        let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let mut digits = whole.bytes().chain(fraction.bytes()).map(|byte| byte.wrapping_sub(b'0'));
        let is_decimal = whole.len() + fraction.len() > 0 && digits.clone().all(|digit| digit <= 9);
        let exponent = match exponent.parse::<i32>() {
            Ok(exponent) if is_decimal => exponent,
            _ => refuse!("The parameter cannot be converted to a numeric value: {text}"),
        };
        Number::from_digits(text.starts_with('-'), i64::from(exponent) + whole.len() as i64 - 1, &mut digits)
    }

    /// The number with these digits, of which the first has this power of ten. It drops the zeros at both ends, and
    /// checks the limits.
    fn from_digits(negative: bool, power: i64, digits: &mut dyn Iterator<Item = u8>) -> Result<Number> {
        let mut number = Number { negative, ..Number::ZERO };
        let mut leading_zeros = None;
        for (index, digit) in digits.enumerate().filter(|(_, digit)| *digit != 0) {
            let index = index - *leading_zeros.get_or_insert(index);
            ensure!(index < DIGITS_MAX, "Attempting to store more than 38 significant digits in a Number");
            number.digits[index] = digit;
            number.length = index + 1;
        }
        let Some(leading_zeros) = leading_zeros else { return Ok(Number::ZERO) };
        number.power = power - leading_zeros as i64;
        let attempt = "Attempting to store a number with magnitude";
        ensure!(number.power <= POWER_MAX, "Number overflow. {attempt} larger than supported range");
        ensure!(number.power >= POWER_MIN, "Number underflow. {attempt} smaller than supported range");
        Ok(number)
    }

    /// `None` if the payload is no valid number.
    pub fn decode(payload: &[u8]) -> Option<Number> {
        // A negative number's bytes are inverted, so that a larger magnitude sorts lower.
        let (mask, power, pairs) = match payload {
            [ZERO] => return Some(Number::ZERO),
            [NEGATIVE, power, pairs @ .., 0xff] => (0xff, power, pairs),
            [POSITIVE, power, pairs @ ..] => (0, power, pairs),
            _ => return None,
        };
        let mut digits = [0; DIGITS_MAX];
        let used = digits.get_mut(..2 * pairs.len())?;
        for (two_digits, byte) in used.as_chunks_mut().0.iter_mut().zip(pairs) {
            let pair = (byte ^ mask).checked_sub(1).filter(|pair| *pair < 100)?;
            *two_digits = [pair / 10, pair % 10];
        }
        let length = used.iter().rposition(|digit| *digit != 0)? + 1;
        if used[0] == 0 {
            return None;
        }
        Some(Number { negative: mask != 0, power: i64::from(power ^ mask) + POWER_MIN, digits, length })
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        if self.length == 0 {
            out.push(ZERO);
            return;
        }
        let (sign, mask) = if self.negative { (NEGATIVE, 0xff) } else { (POSITIVE, 0) };
        out.extend([sign, (self.power - POWER_MIN) as u8 ^ mask]);
        let pairs = self.digits.as_chunks().0.iter().take(self.length.div_ceil(2));
        out.extend(pairs.map(|[tens, ones]| (tens * 10 + ones + 1) ^ mask));
        // Without this end, a shorter magnitude would sort lower than a longer one that begins with it.
        if self.negative {
            out.push(0xff);
        }
    }

    pub fn payload(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(3 + DIGITS_MAX / 2);
        self.encode(&mut out);
        out
    }

    /// Writes the number without an exponent, as DynamoDB does.
    pub fn print(&self, out: &mut Vec<u8>) {
        if self.negative {
            out.push(b'-');
        }
        for power in (self.last_power().min(0)..=self.power.max(0)).rev() {
            if power == -1 {
                out.push(b'.');
            }
            out.push(b'0' + self.digit(power));
        }
    }

    /// The power of ten of the last digit.
    fn last_power(&self) -> i64 {
        self.power + 1 - self.length as i64
    }

    /// The digit for this power of ten.
    fn digit(&self, power: i64) -> u8 {
        usize::try_from(self.power - power).ok().and_then(|index| self.digits.get(index)).copied().unwrap_or(0)
    }

    /// The digits before the decimal point. `None` if the number is negative or too large.
    pub fn whole_part(&self) -> Option<u64> {
        if self.negative {
            return None;
        }
        let append = |whole: u64, power| whole.checked_mul(10)?.checked_add(self.digit(power).into());
        (0..=self.power).rev().try_fold(0, append)
    }

    pub fn negated(self) -> Number {
        Number { negative: !self.negative && self.length > 0, ..self }
    }

    /// The exact sum. It is an error if that needs more than 38 digits.
    pub fn plus(self, other: Number) -> Result<Number> {
        // Adds or subtracts the smaller magnitude by hand, from the last digit on. The result has the larger one's
        // sign.
        let magnitude = |number: &Number| (number.length > 0, number.power, number.digits);
        let (large, small) = if magnitude(&self) >= magnitude(&other) { (self, other) } else { (other, self) };
        let sign = if large.negative == small.negative { 1 } else { -1 };
        let mut digits = Vec::with_capacity(DIGITS_MAX);
        let mut carry = 0;
        for power in large.last_power().min(small.last_power())..=large.power + 1 {
            let sum = large.digit(power) as i8 + sign * small.digit(power) as i8 + carry;
            digits.push(sum.rem_euclid(10) as u8);
            carry = sum.div_euclid(10);
        }
        Number::from_digits(large.negative, large.power + 1, &mut digits.into_iter().rev())
    }
}

/// Bytes that sort as the numbers do. `None` if the API does not take this text for a number.
pub fn sortable_number(text: &str) -> Option<Vec<u8>> {
    Number::parse(text).ok().map(|number| number.payload())
}

/// The payload of a whole number.
pub(crate) fn payload_of(whole: u64) -> Vec<u8> {
    Number::parse(&whole.to_string()).unwrap_or(Number::ZERO).payload()
}

/// DynamoDB counts one byte, one for each pair of digits from the decimal point outwards, and one for a minus sign.
pub(super) fn size(payload: &[u8]) -> Option<usize> {
    let number = Number::decode(payload)?;
    let pairs = if number.length == 0 { 0 } else { (number.power >> 1) - (number.last_power() >> 1) + 1 };
    Some(1 + pairs as usize + usize::from(number.negative))
}
