//! Checks the style of pages and code: lines have at most 120 columns, and no link is broken.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Component, Path, PathBuf},
    process::Command,
};

const COLUMNS: usize = 120;

pub(crate) fn top() -> PathBuf {
    fs::canonicalize(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../..")).unwrap()
}

/// The files of the repository that git knows.
pub(crate) fn files(pattern: &str) -> Vec<PathBuf> {
    let listed = Command::new("git").args(["ls-files", "--", pattern]).current_dir(top()).output().unwrap();
    assert!(listed.status.success(), "git can't list the files of {}", top().display());
    let names = String::from_utf8(listed.stdout).unwrap();
    let files: Vec<_> = names.lines().map(PathBuf::from).filter(|name| top().join(name).is_file()).collect();
    assert!(!files.is_empty(), "there is no {pattern}");
    files
}

/// The lines of a page that are not code, with their numbers.
fn prose(page: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut in_code = false;
    page.lines().enumerate().filter_map(move |(number, line)| {
        let fence = line.trim_start().starts_with("```");
        in_code ^= fence;
        (!fence && !in_code).then_some((number + 1, line))
    })
}

fn is_long(line: &str) -> bool {
    line.chars().count() > COLUMNS && !line.contains("://")
}

#[test]
fn lines_of_pages_and_code_have_at_most_120_columns() {
    let mut long = Vec::new();
    for name in files("*.md") {
        let page = fs::read_to_string(top().join(&name)).unwrap();
        let lines = prose(&page).filter(|(_, line)| is_long(line) && !line.trim_start().starts_with(['|', '!']));
        long.extend(lines.map(|(number, _)| format!("{}:{number}", name.display())));
    }
    // The API server shows the comments of the custom resource to users, who see no line ends.
    for name in files("*.rs").iter().filter(|name| !name.starts_with("crates/wire/generated")) {
        let shown = |line: &str| name.starts_with("crates/kubernetes/crd/src") && line.trim_start().starts_with("//");
        let source = fs::read_to_string(top().join(name)).unwrap();
        let lines = source.lines().enumerate();
        let lines = lines.filter(|(_, line)| is_long(line) && !shown(line));
        long.extend(lines.map(|(number, _)| format!("{}:{}", name.display(), number + 1)));
    }
    assert!(long.is_empty(), "wrap these lines at {COLUMNS} columns:\n{}", long.join("\n"));
}

/// The name by which a heading can be linked to.
fn anchor(heading: &str) -> String {
    let text = heading.trim_start_matches('#').trim().to_lowercase();
    let kept = text.chars().filter(|letter| letter.is_alphanumeric() || [' ', '-', '_'].contains(letter));
    kept.map(|letter| if letter == ' ' { '-' } else { letter }).collect()
}

fn anchors(page: &str) -> BTreeSet<String> {
    prose(page).filter(|(_, line)| line.starts_with('#')).map(|(_, line)| anchor(line)).collect()
}

/// What the links of a line lead to.
fn targets(line: &str) -> impl Iterator<Item = &str> {
    line.split("](").skip(1).filter_map(|rest| rest.split_once(')')).map(|(target, _)| target)
}

/// A path without `..`, as git has it.
fn resolved(path: &Path) -> PathBuf {
    let mut parts = Vec::new();
    for part in path.components() {
        match part {
            Component::ParentDir => drop(parts.pop()),
            Component::CurDir => {}
            part => parts.push(part),
        }
    }
    parts.iter().collect()
}

#[test]
fn links_of_pages_lead_to_files_and_headings() {
    let pages: BTreeMap<PathBuf, String> =
        files("*.md").into_iter().map(|name| (name.clone(), fs::read_to_string(top().join(name)).unwrap())).collect();
    let mut broken = Vec::new();
    let mut seen = 0;
    for (name, page) in &pages {
        for (number, line) in prose(page) {
            for target in targets(line).filter(|target| !target.contains("://")) {
                seen += 1;
                let (file, heading) = target.split_once('#').unwrap_or((target, ""));
                let folder = name.parent().unwrap_or(Path::new(""));
                let to = if file.is_empty() { name.clone() } else { resolved(&folder.join(file)) };
                let heading_is_there =
                    heading.is_empty() || pages.get(&to).is_none_or(|page| anchors(page).contains(heading));
                if !top().join(&to).exists() || !heading_is_there {
                    broken.push(format!("{}:{number}: {target}", name.display()));
                }
            }
        }
    }
    assert!(seen > 100, "only {seen} links were found");
    assert!(broken.is_empty(), "these links lead nowhere:\n{}", broken.join("\n"));
}

/// Messages, alerts, comments and manifests name a page from the top of the repository.
#[test]
fn pages_that_other_files_name_are_there_with_their_headings() {
    let mut broken = Vec::new();
    let mut seen = 0;
    let is_recorded = |name: &PathBuf| name.iter().any(|part| part == "fixtures" || part == "stored");
    for name in files("*").into_iter().filter(|name| !is_recorded(name) && !name.ends_with(file!())) {
        let text = fs::read_to_string(top().join(&name)).unwrap_or_default();
        for word in text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"/.#_-".contains(letter)) {
            let Some((page, heading)) = word.find("docs/").and_then(|at| word[at..].split_once(".md")) else {
                continue;
            };
            let heading = heading.trim_end_matches('.').strip_prefix('#');
            let page = fs::read_to_string(top().join(format!("{page}.md")));
            seen += 1;
            if !page.is_ok_and(|page| heading.is_none_or(|heading| anchors(&page).contains(heading))) {
                broken.push(format!("{}: {word}", name.display()));
            }
        }
    }
    assert!(seen > 100, "only {seen} names of pages were found");
    assert!(broken.is_empty(), "these lead nowhere:\n{}", broken.join("\n"));
}

#[test]
fn each_alert_links_its_runbook_and_the_index_links_each_page() {
    let text = |path: &str| fs::read_to_string(top().join(path)).unwrap();
    let rules = text("charts/dynamo-operator/alerts/rules.yaml");
    let alerts = Vec::from_iter(rules.split("- alert: ").skip(1));
    assert!(alerts.len() > 30, "the rules were not understood");
    for alert in alerts {
        let name = alert.lines().next().unwrap().to_lowercase();
        let link = format!("/docs/operating/ALERTS.md#{name}");
        assert!(alert.lines().any(|line| line.contains("runbook_url:") && line.ends_with(&link)), "{name}");
    }
    let index = text("docs/README.md");
    for page in files("docs/*.md").iter().filter(|page| !page.ends_with("README.md")) {
        let link = format!("]({})", page.strip_prefix("docs").unwrap().display());
        assert!(index.contains(&link), "docs/README.md lacks {}", page.display());
    }
}
