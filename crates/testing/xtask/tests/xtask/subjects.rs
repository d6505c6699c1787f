//! Checks which steps and scenarios CI takes for a change, and that `.ci/run full` has them all.

use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt, path::PathBuf, process::Command};

use crate::style::{files, top};

/// Each scenario that a change brings in adds minutes to CI. These two limits keep an ordinary change to a few.
const FILES_OF_A_SUBJECT_MAX: usize = 25;
const SCENARIOS_OF_A_FILE_MAX: usize = 2;

#[test]
fn each_scenario_declares_a_narrow_subject() {
    let mut scenarios_of: BTreeMap<PathBuf, Vec<String>> = BTreeMap::new();
    for entry in fs::read_dir(top().join("e2e/scenarios")).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        let text = fs::read_to_string(entry.path()).unwrap();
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
        for file in subject {
            scenarios_of.entry(file).or_default().push(name.clone());
        }
    }
    for (file, names) in scenarios_of {
        assert!(names.len() <= SCENARIOS_OF_A_FILE_MAX, "{file:?} is the subject of too many scenarios: {names:?}");
    }
}

fn rows(file: &str) -> Vec<Vec<String>> {
    let text = fs::read_to_string(top().join(file)).unwrap();
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.map(|line| line.split_whitespace().map(str::to_owned).collect()).collect()
}

#[test]
fn each_step_with_a_subject_has_a_shard_and_paths_that_exist() {
    let function = |step: &str| step.split(':').next().unwrap().to_owned();
    let in_full: Vec<String> = rows(".ci/shards").iter().flat_map(|row| &row[1..]).map(|step| function(step)).collect();
    for row in rows(".ci/subjects") {
        assert!(in_full.contains(&function(&row[0])), ".ci/shards lacks {}", row[0]);
        assert!(row.len() > 3 && row[3..].iter().all(|path| top().join(path).exists()), "a path is missing: {row:?}");
    }
}

/// A repository with the real `.ci/choose`, the step `suite:0`, and six scenarios. The subject of number N is the
/// folder `src/N` and the file `N.rs`.
struct Repository(tempfile::TempDir);

impl Repository {
    fn new() -> Self {
        let repository = Self(tempfile::tempdir().unwrap());
        repository.write(".ci/choose", &fs::read_to_string(top().join(".ci/choose")).unwrap());
        repository.write(".ci/subjects", "# A comment.\nsuite:0 150 300 src/0 0.rs\n");
        for number in 1..=6 {
            repository.write_scenario(number, "true");
        }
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
        // Time for three scenarios.
        let output = bash.env("DYNAMO_CI_SECONDS", "900").output().unwrap();
        (output.status.success(), String::from_utf8(output.stdout).unwrap())
    }

    fn ok(&self, line: &str) -> String {
        let (succeeded, printed) = self.run(line);
        assert!(succeeded, "{line}: {printed}");
        printed
    }

    /// The numbers that a command chooses, in their order.
    fn ran(&self, line: &str) -> String {
        self.ok(line).lines().filter_map(|line| line.strip_prefix("run ")?.split_once(':')?.1.get(..1)).collect()
    }
}

#[test]
fn the_steps_whose_subject_any_commit_of_the_change_touched_run_in_a_fixed_order() {
    let repository = Repository::new();
    repository.commit(10, "1.rs", "an earlier change");
    repository.commit(20, "src/5/deep/file.rs", "#[code]");
    repository.commit(21, "2.rs", "three\nnew\nlines");
    repository.commit(22, "3.rs", "  // a comment");
    repository.write_scenario(4, "# a comment\ntrue");
    repository.write_scenario(6, "true again");
    repository.commit(23, "src/4/tests.rs", "code");
    repository.commit(24, "README.md", "words");

    assert_eq!(repository.ran(".ci/choose"), "256");
    assert_eq!(repository.ran("DYNAMO_CI_SECONDS=9000 .ci/choose"), "256");
    assert_eq!(repository.ran("DYNAMO_CI_BASE=HEAD~2 .ci/choose"), "6");
    let (succeeded, printed) = repository.run("DYNAMO_CI_BASE=nowhere .ci/choose");
    assert!(!succeeded && printed.contains("no commit 'nowhere'") && !printed.contains("run "), "{printed}");

    // A scenario would fit beside the suite, but not with empty caches.
    repository.commit(25, "0.rs", &"code\n".repeat(9));
    assert_eq!(repository.ran(".ci/choose"), "0");
    let printed = repository.ok(".ci/choose");
    assert!(printed.contains("the change: 6 commits") && printed.contains("left  scenarios:5"), "{printed}");
}

#[test]
fn a_further_commit_in_no_new_subject_leaves_the_choice_as_it_is() {
    let repository = Repository::new();
    repository.commit(1, "README.md", "words");
    assert_eq!(repository.ran(".ci/choose"), "");

    for number in 2..=5 {
        repository.commit(2, &format!("{number}.rs"), "code");
    }
    assert_eq!(repository.ran(".ci/choose"), "234");
    repository.commit(3, "README.md", "other words");
    repository.commit(4, "5.rs", &"a long mend\n".repeat(50));
    assert_eq!(repository.ran(".ci/choose"), "234");
    assert_eq!(repository.ran("git clone --quiet . .git/clone && .git/clone/.ci/choose"), "234");
}
