//! Commands that are killed, or can't write.

use std::{
    fs,
    process::Stdio,
    time::{Duration, Instant},
};

use dynamo_test_cluster::cluster::TIMEOUT;

use super::{Shell, line, numbered, records};

/// The kernel kills a process in the write that passes this size, as abruptly as `kill -9` does.
const KILLED: &str = "ulimit -c 0 -f 1000;";
/// With the signal ignored, the write fails as on a full disk.
const FULL: &str = "trap '' XFSZ; ulimit -f 1000;";

#[test]
fn an_export_resumes_unless_its_file_has_changed_and_overwrites_nothing() {
    let shell = Shell::new(1, "16");
    let file = numbered(1000, 4096);
    shell.write("in", &file);
    shell.ok("dynamo bucket create b --mode last-write-wins && dynamo import in --bucket b");
    let export = |more: &str| format!("dynamo export --bucket b {more}");
    for (number, target) in ["out", "out.gz", "aws --format dynamodb"].into_iter().enumerate() {
        let name = target.split(' ').next().unwrap();
        assert_ne!(shell.run(&format!("{KILLED} {}", export(target))).0, Some(0), "{target}");
        shell.fails(&format!("dynamo import {name}"), 2, "Nothing was written");
        shell.fails(&export(target), 2, "holds an unfinished export");
        shell.fails(&export(&format!("{target} --resume --prefix k1")), 2, "with the prefix k1");
        let summary = shell.json(&export(&format!("{target} --resume --concurrency 3")));
        assert!(summary["keys"] == 1000 && summary["resumed_keys"] != 0, "{summary}");
        assert_eq!(shell.json(&format!("dynamo import {name} --bucket copy{number}"))["keys"], 1000);
        assert!(shell.records(&format!("copy{number}")) == records(&file), "{target}");
    }

    shell.write("out", "precious");
    shell.fails(&export("out"), 2, "out exists");
    shell.fails(&format!("{FULL} {}", export("out --force")), 3, "again with --resume");
    assert_eq!(shell.ok("cat out"), "precious");
    shell.fails(&format!("sed -i 2d out.partial; {}", export("out --force --resume")), 2, "has changed");
    let other_export = fs::File::open(shell.path("out.partial")).unwrap();
    other_export.lock().unwrap();
    shell.fails(&export("out --force"), 2, "another export");
    other_export.unlock().unwrap();
    assert_eq!(shell.json(&export("out --force"))["resumed_keys"], 0);
    assert_eq!(shell.ok("echo * aws/*"), "aws in out out.gz aws/AWSDynamoDB\n");

    shell.fails(&export("> /dev/full"), 3, "No space left");
    let (code, _, said) = shell.run(&export("| head -1"));
    assert_eq!((code, said.as_str()), (Some(0), ""));
}

#[test]
fn a_killed_import_resumes_unless_its_file_has_changed() {
    const BAD_LINES: usize = 10_000;
    let shell = Shell::new(1, "8");
    // Nothing reads the messages about the bad lines. So the import stands still among them until it is killed.
    let file = numbered(1500, 32) + &"?\n".repeat(BAD_LINES) + &line("last", "1");
    shell.write("in", &file);
    let mut import = shell.cluster.command(&["import", "in", "--skip-bad-lines", "--concurrency", "1"]);
    let mut import = import.current_dir(&shell.dir).stderr(Stdio::piped()).spawn().unwrap();
    let until = Instant::now() + TIMEOUT;
    while shell.run("ls in.import-????????").0 != Some(0) && Instant::now() < until {
        std::thread::sleep(Duration::from_millis(20));
    }
    import.kill().unwrap();
    import.wait().unwrap();

    let resume = "dynamo import in --skip-bad-lines --resume -o json";
    shell.write("in", file.replace("last", "lost"));
    shell.fails(resume, 2, "has changed");
    shell.write("in", &file);
    shell.fails(&format!("{resume} --winner file"), 2, "another --prefix or --winner");
    shell.ok("dynamo delete k0");
    let summary: serde_json::Value = shell.run(resume).1.parse().unwrap();
    assert!(summary["keys"] == 1501 && summary["failures"] == BAD_LINES && summary["resumed_keys"] != 0, "{summary}");
    assert!(shell.records("default") == records(&file)[1..], "all but the first key, which is not written again");
    assert_eq!(shell.ok("ls"), "in\n");
}
