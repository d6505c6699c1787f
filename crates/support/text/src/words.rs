//! Parts of messages for people.

use std::borrow::Cow;

/// Whether a terminal would act on a character, or change the direction of the text.
pub fn is_terminal_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes such characters as JSON does. So JSON stays valid, and means the same.
pub fn escape_controls(text: &str) -> Cow<'_, str> {
    if !text.contains(is_terminal_control) {
        return text.into();
    }
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_terminal_control(character) {
            escaped += &format!("\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped.into()
}

/// A number with its noun: "1 key", "60,000 keys".
pub fn counted(number: u64, noun: &str) -> String {
    format!("{} {}", grouped(number), inflected(noun, number))
}

/// The same without commas, for the counts of a ring: "1 copy", "1024 partitions".
pub fn counted_ungrouped(number: u32, noun: &str) -> String {
    format!("{number} {}", inflected(noun, number.into()))
}

fn inflected(noun: &str, number: u64) -> String {
    match noun.strip_suffix('y') {
        _ if number == 1 => noun.to_owned(),
        Some(stem) if !stem.ends_with(['a', 'e', 'o', 'u']) => format!("{stem}ies"),
        _ => format!("{noun}s"),
    }
}

fn grouped(number: u64) -> String {
    if number < 1000 { number.to_string() } else { format!("{},{:03}", grouped(number / 1000), number % 1000) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_is_not_counted_like_many() {
        assert_eq!(
            [counted(0, "token"), counted(1, "key"), counted(60_000, "key")],
            ["0 tokens", "1 key", "60,000 keys"]
        );
        assert_eq!([counted_ungrouped(1, "copy"), counted_ungrouped(1024, "copy")], ["1 copy", "1024 copies"]);
    }
}
