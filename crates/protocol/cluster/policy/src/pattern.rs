//! A text of a policy, with its wildcards and its variables.

use crate::decide::tag_in;

/// Matching takes the length of the text times the number of wildcards and variables.
const SPECIAL_PARTS_MAX: usize = 16;
/// The only variables, and a condition key.
const PRINCIPAL_TAG: &str = "aws:PrincipalTag/";

#[derive(Debug, Clone, Default)]
pub(crate) struct Pattern(Vec<Part>);

#[derive(Debug, Clone)]
enum Part {
    Text(String),
    /// `*`
    AnyText,
    /// `?`
    AnyCharacter,
    /// The value of a tag of the caller. Its characters are never wildcards.
    Tag {
        key: String,
        default: Option<String>,
    },
}

/// Which signs of a text have a meaning.
#[derive(Clone, Copy)]
pub(crate) struct Syntax {
    pub wildcards: bool,
    pub variables: bool,
}

/// The tag's key in `aws:PrincipalTag/KEY`.
pub(crate) fn principal_tag(name: &str) -> Option<&str> {
    let (prefix, key) = name.split_at_checked(PRINCIPAL_TAG.len())?;
    (prefix.eq_ignore_ascii_case(PRINCIPAL_TAG) && !key.is_empty()).then_some(key)
}

impl Pattern {
    pub fn exactly(text: &str) -> Pattern {
        Pattern(vec![Part::Text(text.to_owned())])
    }

    pub fn beginning_with(prefix: &str) -> Pattern {
        Pattern(vec![Part::Text(prefix.to_owned()), Part::AnyText])
    }

    pub fn with_wildcards(text: &str) -> Result<Pattern, String> {
        Pattern::parse(text, Syntax { wildcards: true, variables: false })
    }

    pub fn parse(text: &str, syntax: Syntax) -> Result<Pattern, String> {
        let mut pattern = Pattern::default();
        let mut rest = text;
        while let Some(character) = rest.chars().next() {
            rest = &rest[character.len_utf8()..];
            match character {
                '*' if syntax.wildcards => pattern.0.push(Part::AnyText),
                '?' if syntax.wildcards => pattern.0.push(Part::AnyCharacter),
                '$' if rest.starts_with('{') => {
                    if !syntax.variables {
                        return Err(format!(
                            "{text:.80} can't have a variable. Variables need \"Version\": \"2012-10-17\", and stand \
                             in a condition's value or in the last part of a resource's ARN"
                        ));
                    }
                    let Some((variable, after)) = rest[1..].split_once('}') else {
                        return Err(format!("a variable in {text:.80} has no closing brace"));
                    };
                    pattern.push_variable(variable)?;
                    rest = after;
                }
                _ => pattern.push_text(character.encode_utf8(&mut [0; 4])),
            }
        }
        if pattern.0.iter().filter(|part| !matches!(part, Part::Text(_))).count() > SPECIAL_PARTS_MAX {
            return Err(format!("{text:.80} has over {SPECIAL_PARTS_MAX} wildcards and variables"));
        }
        Ok(pattern)
    }

    fn push_text(&mut self, text: &str) {
        match self.0.last_mut() {
            Some(Part::Text(last)) => last.push_str(text),
            _ => self.0.push(Part::Text(text.to_owned())),
        }
    }

    /// `variable` is what stands between the braces.
    fn push_variable(&mut self, variable: &str) -> Result<(), String> {
        if ["*", "?", "$"].contains(&variable) {
            self.push_text(variable);
            return Ok(());
        }
        let unknown =
            || format!("${{{variable:.80}}} is no variable here: use ${{{PRINCIPAL_TAG}KEY}}, and tag the session");
        let (name, default) = match variable.split_once(',') {
            Some((name, quoted)) => {
                let default = quoted.trim().strip_prefix('\'').and_then(|rest| rest.strip_suffix('\''));
                (name, Some(default.ok_or_else(unknown)?.to_owned()))
            }
            None => (variable, None),
        };
        self.0.push(Part::Tag { key: principal_tag(name.trim()).ok_or_else(unknown)?.to_owned(), default });
        Ok(())
    }

    pub fn lacks_a_tag(&self, tags: &[(String, String)]) -> bool {
        self.0.iter().any(|part| matches!(part, Part::Tag { .. }) && part.value(tags).is_none())
    }

    /// A pattern whose variable has no value matches nothing.
    pub fn matches(&self, text: &str, tags: &[(String, String)]) -> bool {
        let mut position = 0;
        let mut rest = text;
        // The part behind the last `*`, and the text that this star has not taken.
        let mut retry: Option<(usize, &str)> = None;
        loop {
            let advanced = match self.0.get(position) {
                None if rest.is_empty() => return true,
                None => None,
                Some(Part::AnyText) if position + 1 == self.0.len() => return true,
                Some(Part::AnyText) => {
                    retry = Some((position + 1, rest));
                    Some(rest)
                }
                Some(Part::AnyCharacter) => without_first(rest),
                Some(part) => {
                    let Some(value) = part.value(tags) else { return false };
                    rest.strip_prefix(value)
                }
            };
            if let Some(shorter) = advanced {
                position += 1;
                rest = shorter;
                continue;
            }
            // The star takes one more character. An earlier star need not, because this one can take whatever it could.
            retry = retry.and_then(|(behind_star, untaken)| Some((behind_star, without_first(untaken)?)));
            let Some(next_try) = retry else { return false };
            (position, rest) = next_try;
        }
    }

    /// For a pattern without wildcards.
    pub fn matches_in_any_case(&self, text: &str, tags: &[(String, String)]) -> bool {
        let whole: Option<String> = self.0.iter().map(|part| part.value(tags)).collect();
        whole.is_some_and(|whole| whole.to_lowercase() == text.to_lowercase())
    }
}

impl Part {
    fn value<'a>(&'a self, tags: &'a [(String, String)]) -> Option<&'a str> {
        match self {
            Part::Text(text) => Some(text),
            Part::Tag { key, default } => tag_in(tags, key).or(default.as_deref()),
            Part::AnyText | Part::AnyCharacter => None,
        }
    }
}

fn without_first(text: &str) -> Option<&str> {
    let mut characters = text.chars();
    characters.next().map(|_| characters.as_str())
}
