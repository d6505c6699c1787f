//! The flags that name a cluster and its credentials, and how a command connects with them.

use std::{
    env,
    ffi::OsString,
    fs,
    path::{Path, PathBuf},
};

use clap::{Args, builder::BoolishValueParser};
use dynamo_client::{CallerFiles, Client, Config, Routing};
use dynamo_local_cluster::{control, layout::Layout};
use serde::Deserialize;

use super::{LOCAL_DIR, LOCAL_PORT, SANDBOX_PORT, from_home, path};
use crate::{failure::Failure, hints, progress::Progress, tables::find, timeout::Timeout};

/// Without `--endpoint`, this many ports from the first one on are tried. So the command also works if the first node
/// is down.
const LOCAL_ENDPOINTS: u16 = 5;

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
    /// Boxed, so that the variants of the enum of commands are of about one size.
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
        let or = |given: Option<PathBuf>, in_profile: Option<PathBuf>| {
            given.or_else(|| Some(from.join(from_home(in_profile?))))
        };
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
            let has_credentials = certificate.is_some() || self.token_file.is_some() || self.tls_server_name.is_some();
            let why = "credentials need --tls-ca, because they are never sent in plaintext. Give the file of the \
                nodes' certificate authorities";
            return if has_credentials { Err(Failure::usage(why)) } else { Ok(None) };
        };
        let token = self.token_file.clone();
        let server_name = self.tls_server_name.clone();
        Ok(Some(CallerFiles { trust, certificate, token, server_name }))
    }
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
        let flags = [
            ("--endpoint", "DYNAMO_ENDPOINT", self.endpoint.as_ref().map(OsString::from)),
            ("--profile", "DYNAMO_PROFILE", self.profile.as_ref().map(OsString::from)),
            ("--tls-ca", "DYNAMO_TLS_CA", tls.tls_ca.as_ref().map(OsString::from)),
            ("--tls-cert", "DYNAMO_TLS_CERT", tls.tls_cert.as_ref().map(OsString::from)),
            ("--tls-key", "DYNAMO_TLS_KEY", tls.tls_key.as_ref().map(OsString::from)),
            ("--tls-server-name", "DYNAMO_TLS_SERVER_NAME", tls.tls_server_name.as_ref().map(OsString::from)),
            ("--token-file", "DYNAMO_TOKEN_FILE", tls.token_file.as_ref().map(OsString::from)),
        ];
        // An environment variable is still set when the user copies the command, so its flag is left out.
        let is_unset = |variable: &str| env::var_os(variable).is_none_or(|value| value.is_empty());
        for (flag, variable, value) in flags {
            if let Some(value) = value
                && is_unset(variable)
            {
                line += &format!(" {flag} {}", hints::shell_quote(value));
            }
        }
        if self.via_endpoint && is_unset("DYNAMO_VIA_ENDPOINT") {
            line += " --via-endpoint";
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
                if let Some(zone) = &self.from_zone {
                    client.prefer_zone(zone);
                }
                return Ok((config, client));
            }
            Err(error) if config.wants_tls => return Err(error.into()),
            Err(error) => Failure::from(error),
        };
        self.reach_behind_api(config, failure).await
    }

    /// Connects to the clients' port that a DynamoDB API names. Without an endpoint from the user, it tries the API of
    /// a sandbox. `failure` is that of the first attempt, and stands if there is no API either.
    async fn reach_behind_api(&self, config: Config, failure: Failure) -> Result<(Config, Client), Failure> {
        let sandbox = Config { endpoints: vec![format!("127.0.0.1:{SANDBOX_PORT}")], ..config.clone() };
        let Some(port) = find::api_port(if self.is_given() { &config } else { &sandbox }).await else {
            return Err(failure);
        };
        let Some(endpoint) = port.endpoint else {
            let api = port.url.authority();
            if !self.is_given() {
                return Err(failure.and(&format!("For the DynamoDB API at {api}, add --endpoint {api}")));
            }
            return Err(Failure::usage(format!(
                "{api} is a DynamoDB API, and this command needs the clients' port, usually {LOCAL_PORT}: nothing was \
                 read or written. `table`, `sql`, `console`, and the commands with --table work here"
            )));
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::Exit;

    #[test]
    fn nothing_is_shown_in_plaintext_and_half_a_pair_is_none() {
        let file = |name: &str| Some(PathBuf::from(name));
        let refused = |tls: Tls, says: &str| match tls.files() {
            Err(Failure::Message(Exit::Usage, why)) => assert!(why.contains(says), "{why}"),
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
        assert!(matches!(given(half).config(), Err(Failure::Message(Exit::Usage, _))));
        for (text, says) in [("{", "line 1"), (r#"{"tls_cat": "x"}"#, "tls_cat")] {
            fs::write(&file, text).unwrap();
            let Err(Failure::Message(Exit::Usage, why)) = given(Tls::default()).config() else {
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
}
