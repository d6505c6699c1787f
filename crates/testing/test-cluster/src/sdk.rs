//! Starts local clusters, installs the SDKs, and runs clients that know nothing but a cluster's endpoint.

use std::{
    env,
    ffi::OsStr,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use dynamo_test_support::{
    files::repository,
    ports::ten_ports,
    processes::run_tool,
    tools::{cache, minio},
};

use crate::cluster::{Cluster, dynamo};

const CACHE: &str = "dynamo-sdks";

/// Starts a cluster with few partitions. `flags` are further flags of `dynamo local`.
pub fn cluster(nodes: usize, flags: &[&str]) -> Cluster {
    Cluster::start(nodes, &[&["--partitions", "8"], flags].concat())
}

/// The URL of each node's DynamoDB API.
pub fn endpoints(cluster: &Cluster) -> Vec<String> {
    let described = cluster.described();
    described["nodes"].as_array().unwrap().iter().map(|node| node["dynamodb"].as_str().unwrap().to_owned()).collect()
}

/// A command for a client of this endpoint. It has dummy keys, and none of the user's AWS settings or proxies.
pub fn client(program: impl AsRef<OsStr>, endpoint: &str) -> Command {
    let mut command = Command::new(program);
    let kept = env::vars_os()
        .filter(|(name, _)| ["PATH", "HOME", "TMPDIR", "DYNAMO_SCREENSHOTS"].iter().any(|kept| name == kept));
    command.stdin(Stdio::null()).env_clear().envs(kept).envs([
        ("AWS_ENDPOINT_URL", endpoint),
        ("AWS_ENDPOINT_URL_DYNAMODB", endpoint),
        ("AWS_ENDPOINT_URL_DYNAMODB_STREAMS", endpoint),
        ("AWS_ACCESS_KEY_ID", "local"),
        ("AWS_SECRET_ACCESS_KEY", "local"),
        ("AWS_REGION", "us-east-1"),
        ("AWS_DEFAULT_REGION", "us-east-1"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
        ("AWS_CONFIG_FILE", "/dev/null"),
        ("AWS_SHARED_CREDENTIALS_FILE", "/dev/null"),
        ("PYTHONUTF8", "1"),
    ]);
    command.env("PYTHONPYCACHEPREFIX", cache(CACHE).join("bytecode"));
    command
}

/// Runs a command. Returns its standard output, or all that it printed if it failed.
pub fn run(command: &mut Command) -> Result<String, String> {
    let output = run_tool(command).map_err(|error| format!("{:?} can't be started: {error}", command.get_program()))?;
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    if output.status.success() { Ok(out) } else { Err(format!("{command:?}: {}\n{out}{err}", output.status)) }
}

/// Runs a command that must succeed, and returns its standard output.
pub fn ok(command: &mut Command) -> String {
    run(command).unwrap_or_else(|why| panic!("{why}"))
}

/// A cached folder that `install` fills, once for each `recipe`.
pub fn installed(name: &str, recipe: &str, install: impl FnOnce(&Path) -> Result<(), String>) -> PathBuf {
    let name = format!("{name}-{:016x}", xxhash_rust::xxh3::xxh3_64(recipe.as_bytes()));
    let folder = cache(CACHE).join(&name);
    fs::create_dir_all(cache(CACHE)).unwrap();
    let lock = File::create(cache(CACHE).join(format!("{name}.lock"))).unwrap();
    lock.lock().unwrap();

    // Tests in several processes share the cache. The mark is written last, so a broken installation is repeated.
    let mark = folder.join(".installed");
    if !mark.exists() {
        let _ = fs::remove_dir_all(&folder);
        fs::create_dir(&folder).unwrap();
        install(&folder).unwrap_or_else(|why| panic!("this test needs {name}, which can't be installed: {why}"));
        fs::write(mark, "").unwrap();
    }
    folder
}

/// The Python of a virtual environment with tests/sdk/requirements.txt. The AWS CLI is beside it.
pub fn python() -> PathBuf {
    python_with("tests/sdk/requirements.txt")
}

/// The same with another file of the repository. A `.python-version` beside that file chooses the interpreter.
pub fn python_with(requirements: &str) -> PathBuf {
    let file = repository(requirements);
    let python = |arguments: &[&str]| {
        let mut command = Command::new("python3");
        command.args(arguments).current_dir(file.parent().unwrap());
        command
    };
    let requirements = &fs::read_to_string(&file).unwrap();
    // A virtual environment works only with the interpreter that made it.
    let interpreter = ok(&mut python(&["-VV"]));
    let folder = installed("python", &(interpreter + requirements), |folder| {
        run(python(&["-m", "venv"]).arg(folder))?;
        fs::write(folder.join("requirements.txt"), requirements).unwrap();
        let install = ["install", "--quiet", "--no-compile", "--disable-pip-version-check", "-r", "requirements.txt"];
        run(Command::new(folder.join("bin/pip")).args(install).current_dir(folder))?;
        Ok(())
    });
    folder.join("bin/python")
}

/// A folder whose `node_modules` has the JavaScript SDK.
pub fn javascript() -> PathBuf {
    let package = &fs::read_to_string(repository("docs/examples/twitter/package.json")).unwrap();
    installed("javascript", package, |folder| {
        fs::write(folder.join("package.json"), package).unwrap();
        let install = ["install", "--ignore-scripts", "--no-audit", "--no-fund"];
        run(Command::new("npm").args(install).current_dir(folder))?;
        Ok(())
    })
}

/// Writes the file from which tests/sdk/recovery.py starts an S3 server.
pub fn prepare_s3(dir: &Path) {
    let s3 = serde_json::json!({"program": minio(), "address": format!("127.0.0.1:{}", ten_ports() + 9)});
    fs::write(dir.join("s3.json"), s3.to_string()).unwrap();
}

/// Runs `module.function` of tests/sdk against a new cluster. The nodes and the function find `files` in the
/// same folder, `$FILES` in the flags.
pub fn check(function: &str, nodes: usize, flags: &[&str], files: impl FnOnce(&Path)) {
    let python = python();
    let dir = tempfile::tempdir().unwrap();
    files(dir.path());
    let flags: Vec<_> = flags.iter().map(|flag| flag.replace("$FILES", dir.path().to_str().unwrap())).collect();
    let cluster = cluster(nodes, &flags.iter().map(String::as_str).collect::<Vec<_>>());

    let (module, _) = function.split_once('.').unwrap();
    let mut command = client(python, &endpoints(&cluster)[0]);
    let generated_key = cluster.dir().join("access-keys/owner");
    if generated_key.exists() {
        command.env_remove("AWS_ACCESS_KEY_ID").env_remove("AWS_SECRET_ACCESS_KEY");
        command.env("AWS_SHARED_CREDENTIALS_FILE", generated_key);
    }
    command.args(["-c", &format!("import {module}; {function}()")]).current_dir(repository("tests/sdk"));
    print!("{}", ok(command.env("DYNAMO", dynamo()).env("CLUSTER", cluster.dir()).env("FILES", dir.path())));
}

/// Runs a script of the repository in `folder`, against one node, its archiver and MinIO.
pub fn run_with_s3(folder: &Path, python: &Path, script: &str) {
    check("transfers.program", 1, &["--set=dynamodb.open_s3_folders=[s3://*]"], |dir| {
        prepare_s3(dir);
        fs::write(dir.join("command.json"), serde_json::json!([folder, python, repository(script)]).to_string())
            .unwrap();
    });
}
