//! Lists a program's commands under headings. clap knows only one list.

/// Headings, each with the names of its commands.
pub type Groups = [(&'static str, &'static [&'static str])];

/// A template for clap's help. `about` gives the description of a command.
pub fn template(groups: &Groups, about: impl Fn(&str) -> String) -> String {
    let width = groups.iter().flat_map(|(_, names)| *names).map(|name| name.len()).max().unwrap_or(0);
    let mut text = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (heading, names) in groups {
        text += &format!("\n{heading}:\n");
        for name in *names {
            text += &format!("  {name:width$}  {}\n", about(name));
        }
    }
    text + "\nOptions:\n{options}{after-help}"
}
