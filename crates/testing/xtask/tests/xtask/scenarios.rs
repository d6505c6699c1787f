//! Checks which scenarios `e2e/run --within` runs, without kind (e2e/README.md).

use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt, path::PathBuf, process::Command};

use crate::style::{files, top};

/// Each scenario that a change brings in adds minutes to CI. These two limits keep an ordinary change to a few.
const FILES_OF_A_SUBJECT_MAX: usize = 25;
const SCENARIOS_OF_A_FILE_MAX: usize = 2;

#[test]
fn each_scenario_declares_a_narrow_subject() {
    let mut scenarios_of: BTreeMap<PathBuf, Vec<String>> = BTreeMap::new();
    for entry in fs::read_dir(top().join("e2e/scenarios")).unwrap().map(Result::unwrap) {
        let (name, text) = (entry.file_name().into_string().unwrap(), fs::read_to_string(entry.path()).unwrap());
        let lines = text.lines().filter_map(|line| line.strip_prefix("# subject: "));
        let paths: Vec<&str> = lines.flat_map(str::split_whitespace).collect();
        assert!(
            !paths.is_empty(),
            "e2e/scenarios/{name} has no subject: below its summary, add a line `# subject: PATH...` with the few \
             files whose change has to run it (e2e/README.md)"
        );
        for path in &paths {
            assert!(
                top().join(path).exists(),
                "the subject of e2e/scenarios/{name} names {path}, which does not exist"
            );
        }
        let subject: Vec<PathBuf> = paths.into_iter().flat_map(files).collect();
        assert!(subject.len() <= FILES_OF_A_SUBJECT_MAX, "the subject of {name} is too broad: {subject:#?}");
        subject.into_iter().for_each(|file| scenarios_of.entry(file).or_default().push(name.clone()));
    }
    for (file, names) in scenarios_of {
        assert!(names.len() <= SCENARIOS_OF_A_FILE_MAX, "{file:?} is the subject of too many scenarios: {names:?}");
    }
}

/// A repository with the real `e2e/run` and `e2e/choose`, six scenarios, and empty scripts in place of kind. The
/// subject of scenario N is the folder `src/N` and the file `N.rs`.
struct Repository(tempfile::TempDir);

impl Repository {
    fn new() -> Self {
        let repository = Self(tempfile::tempdir().unwrap());
        for name in ["run", "choose", "kind/lib.sh", "kind/versions"] {
            repository.write(&format!("e2e/{name}"), &fs::read_to_string(top().join("e2e").join(name)).unwrap());
        }
        for name in ["kind/build", "kind/up", "kind/down", "images/build"] {
            repository.write(&format!("e2e/{name}"), "#!/bin/sh\necho nothing\n");
        }
        repository.write("e2e/lib/scenario", "#!/bin/sh\necho \"ran $(basename \"$1\" .sh)\"\n");
        (1..=6).for_each(|number| repository.write_scenario(number, "true"));
        repository.ok("git init --quiet");
        repository.commit(0, "1.rs", "old");
        repository
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn write_scenario(&self, number: u32, steps: &str) {
        let text = format!("#\n# A summary.\n# subject: src/{number}\n# subject: {number}.rs\n{steps}\n");
        self.write(&format!("e2e/scenarios/{number}.sh"), &text);
    }

    fn commit(&self, hour: u32, file: &str, line: &str) {
        self.write(file, &format!("{line}\n"));
        let date = 1_700_000_000 + hour * 3600;
        let git = "git -c user.name=test -c user.email=test@example.com";
        self.ok(&format!("git add . && GIT_COMMITTER_DATE='{date} +0000' {git} commit --quiet --message change"));
    }

    fn run(&self, line: &str) -> (bool, String) {
        let mut bash = Command::new("bash");
        bash.args(["-c", &format!("exec 2>&1; {line}")]).current_dir(&self.0).env_clear();
        bash.env("PATH", std::env::var_os("PATH").unwrap()).env("HOME", self.0.path().join(".git/home"));
        let output = bash.output().unwrap();
        (output.status.success(), String::from_utf8(output.stdout).unwrap())
    }

    fn ok(&self, line: &str) -> String {
        let (succeeded, said) = self.run(line);
        assert!(succeeded, "{line}: {said}");
        said
    }

    /// The scenarios that a command runs, in their order.
    fn ran(&self, line: &str) -> String {
        self.ok(line).lines().filter_map(|line| line.strip_prefix("ran ")).collect()
    }
}

#[test]
fn the_scenarios_whose_subject_any_commit_of_the_change_touched_run_even_without_time() {
    let repository = Repository::new();
    repository.commit(10, "1.rs", "an earlier change");
    repository.commit(20, "src/5/deep/file.rs", "#[code]");
    repository.commit(21, "2.rs", "code");
    repository.commit(22, "3.rs", "  // a comment");
    repository.write_scenario(4, "# a comment\ntrue");
    repository.write_scenario(6, "true again");
    repository.commit(23, "src/4/tests.rs", "code");
    repository.commit(24, "README.md", "words");

    assert_eq!(repository.ran("e2e/run --within 0"), "625");
    let said = repository.ok("e2e/run --within 0");
    for words in
        ["the change: 5 commits", "always   1 lines changed: src/5/deep/file.rs", "NOT RUN", "3 passed, 0 failed"]
    {
        assert!(said.contains(words), "{words}: {said}");
    }
    let with_time = repository.ran("e2e/run --within 1000");
    assert!(with_time.starts_with("625") && with_time.len() == 6, "{with_time}");

    assert_eq!(repository.ran("DYNAMO_E2E_BASE=HEAD~6 e2e/run --within 0"), "1625");
    assert_eq!(repository.ran("DYNAMO_E2E_BASE=HEAD~2 e2e/run --within 0"), "6");
    // A change that is too broad runs the most changed ones, and says so.
    let broad = "DYNAMO_E2E_ALWAYS_MAX=2 e2e/run --within 0";
    assert_eq!(repository.ran(broad), "62");
    assert!(repository.ok(broad).contains("the subjects of 3 scenarios have changed, and only 2 are sure to run"));
    let (succeeded, said) = repository.run("DYNAMO_E2E_BASE=nowhere e2e/run --within 0");
    assert!(!succeeded && said.contains("no commit 'nowhere'") && !said.contains("ran "), "{said}");
}

#[test]
fn other_scenarios_take_turns_by_the_commit_and_each_clone_runs_the_same() {
    let repository = Repository::new();
    let mut firsts = Vec::new();
    for hour in 1..=6 {
        repository.commit(hour, "README.md", &format!("words {hour}"));
        let first = repository.ran("e2e/run --within 0");
        assert_eq!(first.len(), 1, "a run has one scenario at least");
        let in_a_clone = format!("git clone --quiet . .git/{hour} && cd .git/{hour} && e2e/run --within 1000");
        assert!("123456".repeat(2).contains(&repository.ran(&in_a_clone)));
        assert_eq!(repository.ran(&format!(".git/{hour}/e2e/run --within 0")), first);
        firsts.push(first);
    }
    assert!(firsts.iter().any(|first| *first != firsts[0]), "{firsts:?}");
}
