//! Commands that `dynamo` carries out. This program runs it with a forwarded port as its endpoint, and tells it which
//! authorities to trust and which certificate to show.

use std::{env, ffi::OsString, fs, os::unix::process::ExitStatusExt, path::PathBuf, process::ExitCode};

use dynamo_crd::{TlsMode, names};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::Api;
use tempfile::TempDir;
use tokio::{
    process::Command,
    signal::unix::{SignalKind, signal},
};

use crate::{
    credentials, dynamodb,
    failure::{EXIT_UNAVAILABLE, Failure},
    forward,
    target::Target,
};

const BUNDLE: &str = "ca.crt";
/// A shell reports a process that a signal has ended as this number plus that of the signal.
const EXIT_SIGNALLED: u8 = 128;
const SIGINT: u8 = 2;
const SIGTERM: u8 = 15;

/// Runs `dynamo`, and returns its exit code.
pub async fn run(target: &Target, command: &str, arguments: &[OsString]) -> Result<ExitCode, Failure> {
    let program = program();
    let asks_for_help = arguments.iter().any(|argument| argument == "--help" || argument == "-h");
    let mut child = Command::new(&program);
    child.arg(command).args(arguments).env("DYNAMO_CALLED_AS", &target.command_line);

    // The forwarded ports and the files with credentials must last until the child has ended.
    let mut resources = None;
    let mut credentials_note = None;
    if !asks_for_help {
        let forwarded = forward::start(target, forward::ANY_PORT, forward::CLIENT_PORT).await?;
        let environment = environment(target, forwarded.port, arguments).await?;
        child.envs(environment.variables.iter().cloned());
        credentials_note.clone_from(&environment.credentials_note);
        let dynamodb =
            if uses_the_api(command, arguments) { dynamodb::prepare(target, &mut child).await? } else { None };
        resources = Some((forwarded, dynamodb, environment));
    }

    // A signal's default action would leave the certificate's key in its file.
    let mut interrupts = signal(SignalKind::interrupt())?;
    let mut terminations = signal(SignalKind::terminate())?;
    let status = tokio::select! {
        status = child.status() => status,
        // Ctrl-C at the prompt ends a statement, and must not end the forwarding.
        _ = interrupts.recv(), if command != "sql" => return Ok(ExitCode::from(EXIT_SIGNALLED + SIGINT)),
        _ = terminations.recv() => return Ok(ExitCode::from(EXIT_SIGNALLED + SIGTERM)),
    };
    let status = status.map_err(|error| {
        Failure::Unavailable(format!(
            "{} can't be run ({error}): put the `dynamo` command beside this one or on the PATH",
            program.display()
        ))
    })?;
    drop(resources);

    // Commands for tables and for files of backups succeed without a certificate.
    if let Some(note) = credentials_note
        && !status.success()
    {
        dynamo_output::errln!("{note}");
    }
    let code = status.code().or(status.signal().map(|signal| i32::from(EXIT_SIGNALLED) + signal));
    Ok(ExitCode::from(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(EXIT_UNAVAILABLE)))
}

/// Whether a command talks to the DynamoDB API, so that it needs that port too.
fn uses_the_api(command: &str, arguments: &[OsString]) -> bool {
    let names_table =
        arguments.iter().any(|word| word == "--table" || word.as_encoded_bytes().starts_with(b"--table="));
    match command {
        "console" | "table" | "sql" => true,
        "get" | "put" | "delete" | "bench" => names_table,
        "region" => names_table && arguments.first().is_some_and(|word| word == "add" || word == "remove"),
        _ => false,
    }
}

/// Whether an environment variable is set. An empty one counts as not set, as in `dynamo`.
pub fn is_set(variable: &str) -> bool {
    env::var_os(variable).is_some_and(|value| !value.is_empty())
}

/// How `dynamo` reaches the nodes.
pub struct Environment {
    /// Its environment variables.
    pub variables: Vec<(&'static str, String)>,
    /// A note if the nodes demand credentials, and there are none.
    pub credentials_note: Option<String>,
    /// The files that the variables refer to. They are deleted when this is dropped.
    _folder: Option<TempDir>,
}

/// Prepares `dynamo` with these arguments for a forwarded port.
pub async fn environment(target: &Target, port: u16, arguments: &[OsString]) -> Result<Environment, Failure> {
    let mut variables = vec![
        ("DYNAMO_ENDPOINT", format!("127.0.0.1:{port}")),
        // The nodes' own addresses can't be reached from here.
        ("DYNAMO_VIA_ENDPOINT", "true".to_owned()),
    ];
    let Some(bundle) = bundle(target).await? else {
        return Ok(Environment { variables, credentials_note: None, _folder: None });
    };
    let folder = TempDir::with_prefix("kubectl-dynamo-")?;
    let file = folder.path().join(BUNDLE);
    fs::write(&file, bundle)?;
    // What the user has set stays, such as certificates and tokens.
    if !is_set("DYNAMO_TLS_CA") {
        variables.push(("DYNAMO_TLS_CA", file.display().to_string()));
    }
    if !is_set("DYNAMO_TLS_SERVER_NAME") {
        variables.push(("DYNAMO_TLS_SERVER_NAME", target.service_host()));
    }

    let mut credentials_note = None;
    if !credentials::are_given(arguments) {
        match credentials::certificate(target, folder.path()).await? {
            Some(certificate) => variables.extend(certificate),
            None => credentials_note = credentials::note_if_needed(target),
        }
    }
    Ok(Environment { variables, credentials_note, _folder: Some(folder) })
}

/// The authorities to trust, in PEM. `None`: the nodes use plaintext.
async fn bundle(target: &Target) -> Result<Option<String>, Failure> {
    let tls = &target.cluster.spec.tls;
    let missing = |what: &str| {
        Failure::Unavailable(format!("{what} has no {BUNDLE} yet: the nodes' certificates can't be verified"))
    };
    match tls.mode {
        TlsMode::Plaintext => Ok(None),
        TlsMode::OperatorCA => {
            let name = names::trust(&target.name);
            let maps: Api<ConfigMap> = Api::namespaced(target.client.clone(), &target.namespace);
            let doing = format!("reading ConfigMap {name}");
            let found = maps.get_opt(&name).await.map_err(|error| Failure::api(doing, &error))?;
            let bundle = found.and_then(|map| map.data?.remove(BUNDLE));
            bundle.map(Some).ok_or_else(|| missing(&format!("ConfigMap {name}")))
        }
        TlsMode::Secret if is_set("DYNAMO_TLS_CA") => Ok(Some(String::new())),
        TlsMode::Secret => {
            let name = tls.secret_name.clone().unwrap_or_default();
            let secrets: Api<Secret> = Api::namespaced(target.client.clone(), &target.namespace);
            let doing =
                format!("reading {BUNDLE} of Secret {name} (or set DYNAMO_TLS_CA to a file with the authorities)");
            let found = secrets.get_opt(&name).await.map_err(|error| Failure::api(doing, &error))?;
            let bytes = found
                .and_then(|secret| secret.data?.remove(BUNDLE))
                .ok_or_else(|| missing(&format!("Secret {name}")))?;
            Ok(Some(String::from_utf8_lossy(&bytes.0).into_owned()))
        }
    }
}

/// Finds `dynamo` beside this program, or else on the PATH.
fn program() -> PathBuf {
    let beside = env::current_exe().ok().and_then(|own| Some(own.parent()?.join("dynamo")));
    beside.filter(|path| path.is_file()).unwrap_or_else(|| PathBuf::from("dynamo"))
}
