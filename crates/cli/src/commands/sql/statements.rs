//! The little that the command has to know about a statement's text. The node parses it.

/// The statements that end with a semicolon, without their comments, and the one that has begun after them.
pub fn split(text: &str) -> (Vec<String>, Option<String>) {
    let mut all = Vec::new();
    let mut statement = String::new();
    let mut quote = None;
    let mut rest = text;
    while let Some(letter) = rest.chars().next() {
        let comment =
            [("--", "\n"), ("/*", "*/")].into_iter().find(|(begin, _)| quote.is_none() && rest.starts_with(begin));
        if let Some((begin, end)) = comment {
            match rest[begin.len()..].split_once(end) {
                Some((_, after)) => rest = after,
                None if begin == "--" => break,
                None => return (all, Some(statement + rest)),
            }
            statement.push(' ');
            continue;
        }
        match (letter, quote) {
            (';', None) => all.extend(trimmed(&std::mem::take(&mut statement))),
            _ => statement.push(letter),
        }
        quote = match quote {
            None => Some(letter).filter(|letter| ['\'', '"'].contains(letter)),
            open => open.filter(|open| *open != letter),
        };
        rest = &rest[letter.len_utf8()..];
    }
    (all, trimmed(&statement))
}

fn trimmed(statement: &str) -> Option<String> {
    Some(statement.trim().to_owned()).filter(|statement| !statement.is_empty())
}

/// The parts of a SELECT before and behind its FROM.
fn split_at_from(statement: &str) -> Option<(&str, &str)> {
    let upper = statement.to_ascii_uppercase();
    let is_word = |at: &usize| {
        upper[..*at].ends_with([' ', '\n', '\t', '*']) && upper[at + 4..].starts_with([' ', '\n', '\r', '\t', '"'])
    };
    let at = upper.match_indices("FROM").map(|(at, _)| at).find(is_word)?;
    Some((statement.get("SELECT".len()..at)?, statement[at + 4..].trim_start()))
}

/// The table of a SELECT, and whether it reads an index.
pub fn table(statement: &str) -> (String, bool) {
    let source = split_at_from(statement).map_or("", |(_, source)| source);
    let (name, rest) = match source.strip_prefix('"') {
        Some(quoted) => quoted.split_once('"').unwrap_or_default(),
        None => {
            source.split_at(source.find(|letter: char| letter == '.' || letter.is_whitespace()).unwrap_or(source.len()))
        }
    };
    (name.to_owned(), rest.trim_start().starts_with('.'))
}

/// A name in double quotes behind a comparison. It was probably meant as a string.
pub fn quoted_operand(statement: &str) -> Option<&str> {
    let mut behind = split_at_from(statement)?
        .1
        .split('\'')
        .step_by(2)
        .flat_map(|code| code.split(['=', '<', '>', '[', ',']).skip(1));
    behind.find_map(|rest| Some(rest.trim_start().strip_prefix('"')?.split_once('"')?.0))
}

/// The names of the columns that a SELECT asks for. `None` for `*`.
pub fn columns(statement: &str) -> Option<Vec<String>> {
    let paths = split_at_from(statement).map(|(paths, _)| paths.trim()).filter(|paths| *paths != "*")?;
    let name = |path: &str| path.rsplit('.').next().unwrap_or(path).trim().trim_matches('"').to_owned();
    Some(paths.split(',').map(name).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_semicolon_ends_a_statement_unless_it_is_quoted_or_in_a_comment() {
        let (all, rest) = split("-- a;\r\nA 'it''s;--' /* ; */\"é;\";; B; C 'x;");
        assert_eq!((all, rest.as_deref()), (vec!["A 'it''s;--'  \"é;\"".to_owned(), "B".to_owned()], Some("C 'x;")));
        assert_eq!(split("A; -- the end").1, None);
    }

    #[test]
    fn a_select_shows_its_table_and_its_columns() {
        assert_eq!(table("select * from \"a.b\" where x = 1.5"), ("a.b".to_owned(), false));
        assert_eq!(table("SELECT sent_from FROM T.by_x"), ("T".to_owned(), true));
        assert_eq!(columns("SELECT z, \"a b\", address.city FROM T").unwrap(), ["z", "a b", "city"]);
        assert_eq!([columns("SELECT * FROM T"), columns("é from "), columns("")], [None, None, None]);
    }
}
