//! Flags that several commands share, and how a command connects with them.

use std::{
    env,
    ffi::{OsStr, OsString},
    fs,
    os::unix::ffi::{OsStrExt, OsStringExt},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use clap::{
    Args,
    builder::{BoolishValueParser, PathBufValueParser, TypedValueParser},
};
use dynamo_client::{CallerFiles, Client, Config, Routing};
use dynamo_local_cluster::{control, layout::Layout};
pub use dynamo_terminal::formatting::shown;
use serde::Deserialize;

use crate::{failure::Failure, hints, output::Format, progress::Progress, tables::find, timeout::Timeout};

/// The client port of the first node of `dynamo local`.
pub const LOCAL_PORT: u16 = dynamo_local_cluster::DEFAULT_CLIENT_PORT;
/// Without `--endpoint`, this many ports from the first one on are tried. So the command also works if the first node
/// is down.
const LOCAL_ENDPOINTS: u16 = 5;
/// The port of `dynamo sandbox`.
pub const SANDBOX_PORT: u16 = 8000;
/// The default directory of `dynamo local`.
pub const LOCAL_DIR: &str = ".dynamo";

/// Treats empty environment variables as not set.
pub fn without_empty_variables(command: clap::Command) -> clap::Command {
    let command = command.mut_args(|arg| {
        let is_empty = arg.get_env().is_some_and(|name| env::var_os(name).is_some_and(|value| value.is_empty()));
        if is_empty { arg.env(None::<&'static str>) } else { arg }
    });
    command.mut_subcommands(without_empty_variables)
}

/// Parses the path of a file or folder. `~` stands for the home directory, also where the shell does not replace it,
/// as in `--dir=~/data` and in variables. The exception is a path that exists under this very name.
pub fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(from_home)
}

fn from_home(path: PathBuf) -> PathBuf {
    match (path.strip_prefix("~"), env::home_dir()) {
        (Ok(rest), Some(home)) if !path.exists() => home.join(rest),
        _ => path,
    }
}

/// Which key.
#[derive(Debug, Clone, Args)]
pub struct Key {
    /// The key; one that begins with a hyphen comes after --
    key: OsString,
    /// The key is given in base64, for keys that are not text
    #[arg(long)]
    key_base64: bool,
}

impl Key {
    /// The key as it was typed.
    pub fn given(&self) -> &OsStr {
        &self.key
    }

    /// The key as bytes.
    pub fn bytes(&self) -> Result<Bytes, Failure> {
        key_bytes(&self.key, self.key_base64)
    }
}

/// Decodes a key from the command line.
pub fn key_bytes(key: &OsStr, is_base64: bool) -> Result<Bytes, Failure> {
    if !is_base64 {
        return Ok(Bytes::copy_from_slice(key.as_bytes()));
    }
    dynamo_json::from_base64(key.as_bytes()).map_err(|error| {
        Failure::usage(format!("the key {} is no base64: {error}. Nothing was asked for", Path::new(key).display()))
    })
}

/// Parses an attribute of a DynamoDB table's key: its name and its type.
pub fn key_attribute(text: &str) -> Result<(String, String), &'static str> {
    let attribute = text.rsplit_once(':').map(|(name, kind)| (name.to_owned(), kind.to_uppercase()));
    let attribute = attribute.filter(|(name, kind)| !name.is_empty() && ["S", "N", "B"].contains(&kind.as_str()));
    attribute.ok_or("give a name and a type, such as id:S for strings, id:N for numbers or id:B for binary keys")
}

/// Which cluster to ask.
#[derive(Debug, Clone, Args)]
pub struct Endpoint {
    /// Nodes to ask, host:port, comma separated, tried in order [default: those of the local cluster in this folder,
    /// then 127.0.0.1:7400 to :7404, then a sandbox on :8000]
    #[arg(long, env = "DYNAMO_ENDPOINT", value_name = "HOST:PORT", hide_env_values = true)]
    pub endpoint: Option<String>,
    /// Send every request through these nodes, not straight to one that has the key: for forwarded ports and proxies
    #[arg(long, env = "DYNAMO_VIA_ENDPOINT", hide_env_values = true, value_parser = BoolishValueParser::new())]
    pub via_endpoint: bool,
    /// The zone in which this command runs. Requests go to its nodes first
    #[arg(long = "from-zone", env = "DYNAMO_FROM_ZONE", value_name = "ZONE", hide_env_values = true)]
    from_zone: Option<String>,
    /// In a box: commands are of about one size.
    #[command(flatten)]
    tls: Box<Tls>,
    /// File with defaults for these flags: {"endpoint": "host:port", "tls_ca": "ca.pem", ...};
    /// paths in it are as seen from where it is
    #[arg(long, env = "DYNAMO_PROFILE", value_name = "FILE", hide_env_values = true, value_parser = path())]
    profile: Option<PathBuf>,
}

/// The contents of a profile: flags without their dashes.
#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct Profile {
    endpoint: Option<String>,
    tls_ca: Option<PathBuf>,
    tls_cert: Option<PathBuf>,
    tls_key: Option<PathBuf>,
    tls_server_name: Option<String>,
    token_file: Option<PathBuf>,
}

/// Credentials and trusted authorities. They are files, so that no secret appears in a command line.
#[derive(Debug, Clone, Default, Args)]
struct Tls {
    /// Use TLS, and trust these certificate authorities (PEM)
    #[arg(
        long,
        env = "DYNAMO_TLS_CA",
        value_name = "FILE",
        hide_env_values = true,
        value_parser = path()
    )]
    tls_ca: Option<PathBuf>,
    /// Certificate to show (PEM)
    #[arg(
        long,
        env = "DYNAMO_TLS_CERT",
        value_name = "FILE",
        hide_env_values = true,
        value_parser = path()
    )]
    tls_cert: Option<PathBuf>,
    /// Its key (PEM)
    #[arg(long, env = "DYNAMO_TLS_KEY", value_name = "FILE", hide_env_values = true, value_parser = path())]
    tls_key: Option<PathBuf>,
    /// Name to expect in the nodes' certificates, instead of the endpoint's host
    #[arg(long, env = "DYNAMO_TLS_SERVER_NAME", value_name = "NAME", hide_env_values = true)]
    tls_server_name: Option<String>,
    /// Bearer token to show
    #[arg(long, env = "DYNAMO_TOKEN_FILE", value_name = "FILE", hide_env_values = true, value_parser = path())]
    token_file: Option<PathBuf>,
}

impl Tls {
    /// Takes missing flags from a profile. Its paths are relative to `from`.
    fn or(self, profile: Profile, from: &Path) -> Self {
        let or = |given: Option<PathBuf>, said: Option<PathBuf>| given.or_else(|| Some(from.join(from_home(said?))));
        // Certificate and key always come from the same source.
        let (tls_cert, tls_key) = match (self.tls_cert, self.tls_key) {
            (None, None) => (or(None, profile.tls_cert), or(None, profile.tls_key)),
            given => given,
        };
        Self {
            tls_ca: or(self.tls_ca, profile.tls_ca),
            tls_cert,
            tls_key,
            tls_server_name: self.tls_server_name.or(profile.tls_server_name),
            token_file: or(self.token_file, profile.token_file),
        }
    }

    fn files(&self) -> Result<Option<CallerFiles>, Failure> {
        let certificate = match (self.tls_cert.clone(), self.tls_key.clone()) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            _ => return Err(Failure::usage("--tls-cert and --tls-key go together: give both, or neither")),
        };
        let Some(trust) = self.tls_ca.clone() else {
            let shows = certificate.is_some() || self.token_file.is_some() || self.tls_server_name.is_some();
            let why = "credentials need --tls-ca, because they are never sent in plaintext. Give the file of the \
                nodes' certificate authorities";
            return if shows { Err(Failure::usage(why)) } else { Ok(None) };
        };
        let token = self.token_file.clone();
        let server_name = self.tls_server_name.clone();
        Ok(Some(CallerFiles { trust, certificate, token, server_name }))
    }
}

/// For whom the output is.
#[derive(Debug, Clone, Copy, Args)]
pub struct Output {
    /// For people or for programs
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    pub output: Format,
}

impl Output {
    /// Whether the output is for a program.
    pub fn json(self) -> bool {
        self.output == Format::Json
    }
}

/// Which bucket.
#[derive(Debug, Clone, Args)]
pub struct Bucket {
    /// Bucket of the key
    #[arg(long, default_value = dynamo_wire::DEFAULT_BUCKET, value_name = "NAME")]
    pub bucket: String,
}

impl Endpoint {
    /// The settings for the client library.
    pub fn config(&self) -> Result<Config, Failure> {
        let profile = self.profile()?;
        let from = self.profile.as_deref().and_then(Path::parent).unwrap_or(Path::new(""));
        let config = match self.endpoint.as_deref().or(profile.endpoint.as_deref()) {
            Some(list) => Config::parse(list)?,
            None => Config::new(local_endpoints(Path::new(LOCAL_DIR))),
        };
        Ok(Config { tls: Tls::clone(&self.tls).or(profile, from).files()?, ..config })
    }

    /// Whether the user has named a cluster.
    pub fn is_given(&self) -> bool {
        self.endpoint.is_some() || self.profile.is_some()
    }

    fn profile(&self) -> Result<Profile, Failure> {
        let Some(path) = &self.profile else { return Ok(Profile::default()) };
        let cannot = |why: String| Failure::usage(format!("--profile {}: {why}", path.display()));
        let bytes = fs::read(path).map_err(|error| cannot(error.to_string()))?;
        let text = dynamo_text::decode(bytes).map_err(|error| cannot(error.to_string()))?;
        serde_json::from_str(&text).map_err(|error| cannot(error.to_string()))
    }

    /// A command that the user can copy, for the same cluster: with the name of this program, and the flags that were
    /// given.
    pub fn command(&self, command: &str) -> String {
        let mut line = format!("{} {command}", hints::program());
        let tls = &self.tls;
        let via = self.via_endpoint.then(|| OsString::from("true"));
        let flags = [
            ("--endpoint", "DYNAMO_ENDPOINT", self.endpoint.as_ref().map(OsString::from)),
            ("--profile", "DYNAMO_PROFILE", self.profile.as_ref().map(OsString::from)),
            ("--tls-ca", "DYNAMO_TLS_CA", tls.tls_ca.as_ref().map(OsString::from)),
            ("--tls-cert", "DYNAMO_TLS_CERT", tls.tls_cert.as_ref().map(OsString::from)),
            ("--tls-key", "DYNAMO_TLS_KEY", tls.tls_key.as_ref().map(OsString::from)),
            ("--tls-server-name", "DYNAMO_TLS_SERVER_NAME", tls.tls_server_name.as_ref().map(OsString::from)),
            ("--token-file", "DYNAMO_TOKEN_FILE", tls.token_file.as_ref().map(OsString::from)),
            ("--via-endpoint", "DYNAMO_VIA_ENDPOINT", via),
        ];
        for (flag, variable, value) in flags {
            // An environment variable is still set when the user copies the command.
            let Some(value) = value.filter(|_| env::var_os(variable).is_none_or(|value| value.is_empty())) else {
                continue;
            };
            line = match flag {
                "--via-endpoint" => format!("{line} {flag}"),
                _ => format!("{line} {flag} {}", hints::word(value)),
            };
        }
        line
    }

    /// The default routing, unless all requests have to pass the endpoints.
    pub fn routing(&self) -> Routing {
        if self.via_endpoint { Routing::Server } else { Routing::Coordinator }
    }

    /// Connects with the default routing.
    pub async fn connect(&self) -> Result<Client, Failure> {
        self.connect_with(Routing::Coordinator).await
    }

    /// The same for a command that runs as a Job. A new pod reaches nothing until the network's policies and a mesh's
    /// proxy know it, and each further attempt of a Job is a new pod. So in Kubernetes this waits.
    pub async fn connect_as_job(&self, timeout: Timeout) -> Result<Client, Failure> {
        if env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
            let config = self.config()?;
            timeout.repeat(&Progress::default(), || Client::connect(config.clone())).await?;
        }
        self.connect().await
    }

    /// Connects with the given routing.
    pub async fn connect_with(&self, routing: Routing) -> Result<Client, Failure> {
        Ok(self.reach(routing).await?.1)
    }

    /// Connects, and also returns the settings that have worked. If no node answers at the endpoint, that may be the
    /// DynamoDB API of a sandbox or a local cluster, which names its clients' port.
    pub async fn reach(&self, routing: Routing) -> Result<(Config, Client), Failure> {
        let config = Config { routing: if self.via_endpoint { Routing::Server } else { routing }, ..self.config()? };
        let failure = match Client::connect(config.clone()).await {
            Ok(client) => {
                self.from_zone.iter().for_each(|zone| client.prefer_zone(zone));
                return Ok((config, client));
            }
            Err(error) if config.wants_tls => return Err(error.into()),
            Err(error) => Failure::from(error),
        };
        let sandbox = Config { endpoints: vec![format!("127.0.0.1:{SANDBOX_PORT}")], ..config.clone() };
        let Some(port) = find::api_port(if self.is_given() { &config } else { &sandbox }).await else {
            return Err(failure);
        };
        let Some(endpoint) = port.endpoint else {
            let api = port.url.authority();
            let fate = "nothing was read or written";
            return Err(match self.is_given() {
                true => Failure::usage(format!(
                    "{api} is a DynamoDB API, and this command needs the clients' port, usually {LOCAL_PORT}: {fate}. \
                     `table`, `sql`, `console`, and the commands with --table work here"
                )),
                false => failure.and(&format!("For the DynamoDB API at {api}, add --endpoint {api}")),
            });
        };
        if !self.is_given() {
            dynamo_output::errln!("note: using the sandbox at {}", port.url.authority());
        }
        find::note_unused_key("A key is only for DynamoDB tables");
        let config = Config { endpoints: vec![endpoint], ..config };
        Ok((config.clone(), Client::connect(config).await?))
    }
}

/// Where to look for a local cluster: first the nodes that run now, because a cluster that has grown and shrunk may
/// use none of its first ports. Other machines are left out: the file may have been copied from elsewhere.
fn local_endpoints(dir: &Path) -> Vec<String> {
    let running = Layout::existing(dir).ok().and_then(|layout| control::running(&layout).ok()).unwrap_or_default();
    let mut endpoints: Vec<String> = running.into_iter().map(|row| row.endpoint).collect();
    endpoints.retain(|endpoint| endpoint.starts_with("127.0.0.1:"));
    for port in LOCAL_PORT..LOCAL_PORT + LOCAL_ENDPOINTS {
        let endpoint = format!("127.0.0.1:{port}");
        if !endpoints.contains(&endpoint) {
            endpoints.push(endpoint);
        }
    }
    endpoints
}

/// A key as an argument that the user can copy to a shell. If needed, with the flag for its bucket.
pub fn to_copy(bucket: &str, key: &[u8]) -> String {
    let bucket = match bucket {
        "" | dynamo_wire::DEFAULT_BUCKET => String::new(),
        other => format!("--bucket {} ", hints::word(other)),
    };
    let apart = if key.starts_with(b"-") { "-- " } else { "" };
    format!("{bucket}{apart}{}", hints::word(OsString::from_vec(key.to_vec())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::Exit;

    #[test]
    fn nothing_is_shown_in_plaintext_and_half_a_pair_is_none() {
        let file = |name: &str| Some(PathBuf::from(name));
        let refused = |tls: Tls, says: &str| match tls.files() {
            Err(Failure::Told(Exit::Usage, why)) => assert!(why.contains(says), "{why}"),
            other => panic!("{other:?}"),
        };
        assert!(Tls::default().files().unwrap().is_none());
        refused(Tls { token_file: file("t"), ..Tls::default() }, "--tls-ca");
        refused(Tls { tls_server_name: Some("n".into()), ..Tls::default() }, "--tls-ca");
        refused(Tls { tls_cert: file("c"), tls_key: file("k"), ..Tls::default() }, "--tls-ca");
        refused(Tls { tls_ca: file("a"), tls_cert: file("c"), ..Tls::default() }, "go together");
        let whole = Tls { tls_ca: file("a"), tls_cert: file("c"), tls_key: file("k"), ..Tls::default() };
        let files = whole.files().unwrap().unwrap();
        assert_eq!((Some(files.trust), files.certificate), (file("a"), file("c").zip(file("k"))));
    }

    #[test]
    fn a_profile_answers_where_nothing_is_given_and_its_paths_are_as_seen_from_it() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("profile.json");
        let given = |tls: Tls| Endpoint {
            from_zone: None,
            endpoint: None,
            via_endpoint: false,
            tls: Box::new(tls),
            profile: Some(file.clone()),
        };
        let text =
            r#"{"endpoint": "a:1,b:2", "tls_ca": "ca.pem", "tls_cert": "c", "tls_key": "/k", "token_file": "t"}"#;
        fs::write(&file, text).unwrap();
        let config = given(Tls::default()).config().unwrap();
        let files = config.tls.unwrap();
        assert_eq!((config.endpoints, files.trust), (vec!["a:1".into(), "b:2".into()], dir.path().join("ca.pem")));
        assert_eq!(files.certificate, Some((dir.path().join("c"), "/k".into())));
        // Flags win over the profile. Certificate and key are taken together.
        let own = Tls { tls_cert: Some("own".into()), tls_key: Some("key".into()), ..Tls::default() };
        let endpoint = Endpoint { endpoint: Some("c:3".into()), ..given(own) };
        let config = endpoint.config().unwrap();
        assert_eq!(config.endpoints, ["c:3"]);
        assert_eq!(config.tls.unwrap().certificate, Some(("own".into(), "key".into())));
        let half = Tls { tls_cert: Some("own".into()), ..Tls::default() };
        assert!(matches!(given(half).config(), Err(Failure::Told(Exit::Usage, _))));
        for (text, says) in [("{", "line 1"), (r#"{"tls_cat": "x"}"#, "tls_cat")] {
            fs::write(&file, text).unwrap();
            let Err(Failure::Told(Exit::Usage, why)) = given(Tls::default()).config() else {
                panic!("{text} is taken")
            };
            assert!(why.contains("profile.json") && why.contains(says), "{why}");
        }
    }

    #[test]
    fn the_local_cluster_in_this_folder_comes_before_the_first_ports_and_leads_to_this_machine_alone() {
        let dir = tempfile::tempdir().unwrap();
        let first = ["127.0.0.1:7400", "127.0.0.1:7401", "127.0.0.1:7402", "127.0.0.1:7403", "127.0.0.1:7404"];
        assert_eq!(local_endpoints(dir.path()), first);
        let row = |endpoint: &str| format!(r#"{{"id":"n","zone":"z","pid":1,"endpoint":"{endpoint}","dir":"d"}}"#);
        let rows = ["127.0.0.1:7405", "10.0.0.1:7400", "127.0.0.1:7403"].map(row).join(",");
        fs::write(dir.path().join("cluster.json"), format!(r#"{{"nodes":[{rows}]}}"#)).unwrap();
        let others = ["127.0.0.1:7400", "127.0.0.1:7401", "127.0.0.1:7402", "127.0.0.1:7404"];
        assert_eq!(local_endpoints(dir.path()), [&["127.0.0.1:7405", "127.0.0.1:7403"][..], &others].concat());
    }

    #[test]
    fn a_key_to_copy_is_one_word_of_a_shell_and_no_flag() {
        assert_eq!(to_copy("default", b"cart:alice"), "cart:alice");
        assert_eq!(to_copy("b", b"two words"), "--bucket b 'two words'");
        assert_eq!(to_copy("b", b"-k"), "--bucket b -- -k");
        assert_eq!(to_copy("default", b"it's $HOME"), "'it'\\''s $HOME'");
    }
}
