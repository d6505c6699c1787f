//! A real S3 server on loopback: the MinIO that `.ci/s3` installs. It has the bucket `backups`.

use std::{fs, path::PathBuf, process::Command};

use dynamo_test_cluster::user::{KEY, Running, SECRET, User};
use dynamo_test_support::{ports::reserve, processes::run_to_end, tools::minio};
use serde_json::json;

pub const KMS_KEY: &str = "dummy-kms-key";

pub struct Server {
    process: Option<Running>,
    program: PathBuf,
    owner: User,
    pub address: String,
    pub url: String,
}

impl Server {
    pub fn start() -> Self {
        Self::start_as(&User::new(), "http")
    }

    pub fn start_with_tls((certificate, key): (String, String)) -> Self {
        let owner = User::new();
        owner.write("certs/public.crt", certificate);
        owner.write("certs/private.key", key);
        // Some tests give the server a wrong certificate, and still have to know when it is ready.
        owner.write(".curlrc", "insecure");
        Self::start_as(&owner, "https")
    }

    fn start_as(owner: &User, scheme: &str) -> Self {
        let address = reserve().to_string();
        fs::create_dir_all(owner.path("data/backups")).unwrap();
        let url = format!("{scheme}://{address}");
        let mut server = Self { process: None, program: minio(), owner: owner.clone(), address, url };
        server.restart();
        server
    }

    /// As `kill -9`.
    pub fn kill(&mut self) {
        self.process = None;
    }

    pub fn restart(&mut self) {
        let mut command = self.owner.program(&self.program);
        command.args(["server", "--address", &self.address, "--certs-dir", "certs"]).arg(self.owner.path("data"));
        command.envs([("MINIO_ROOT_USER", KEY), ("MINIO_ROOT_PASSWORD", SECRET)]);
        command.envs(["MINIO_UPDATE", "MINIO_CALLHOME_ENABLE", "MINIO_BROWSER"].map(|name| (name, "off")));
        command.env("MINIO_DOMAIN", "localhost").env("MINIO_KMS_SECRET_KEY", format!("{KMS_KEY}:{}=", "A".repeat(43)));
        let mut process = Running::start(&mut command);
        let is_ready = || run_to_end(&mut self.curl("s3", "/minio/health/cluster")).status.success();
        process.until("the S3 server is ready", is_ready);
        self.process = Some(process);
    }

    /// The number of objects in a folder of the bucket.
    pub fn objects(&self, folder: &str) -> usize {
        let objects = self.owner.path("data/backups").join(folder).read_dir().into_iter().flatten().flatten();
        objects.filter(|object| object.path().join("xl.meta").exists()).count()
    }

    /// Limits the bucket. 0 removes the limit.
    pub fn set_quota(&self, bytes: u64) {
        let quota = json!({ "size": bytes, "quota": bytes, "quotatype": "hard" }).to_string();
        let mut curl = self.curl("s3", "/minio/admin/v3/set-bucket-quota?bucket=backups");
        Running::start(curl.args(["-X", "PUT", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", "-d", &quota]))
            .ends(0, "");
    }

    /// Creates a bucket with Object Lock, and so with versions.
    pub fn create_locked_bucket(&self, name: &str) {
        let mut curl = self.curl("s3", &format!("/{name}"));
        curl.args(["-X", "PUT", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
        Running::start(curl.args(["-H", "x-amz-bucket-object-lock-enabled: true"])).ends(0, "");
    }

    /// Whether the server says that an object is encrypted with [`KMS_KEY`].
    pub fn is_encrypted(&self, path: &str) -> bool {
        let mut curl = self.curl("s3", path);
        Running::start(curl.args(["-I", "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])).ends(0, "").contains(KMS_KEY)
    }

    /// Temporary keys with these rights: the access key, the secret and the session token.
    pub fn temporary_keys(&self, rights: &[&str]) -> [String; 3] {
        let allow = json!({ "Effect": "Allow", "Action": rights, "Resource": ["arn:aws:s3:::*"] });
        let policy = format!("Policy={}", json!({ "Version": "2012-10-17", "Statement": [allow] }));
        let form = ["-d", "Action=AssumeRole&Version=2011-06-15", "--data-urlencode", &policy];
        let response = Running::start(self.curl("sts", "/").args(form)).ends(0, "");
        ["<AccessKeyId>", "<SecretAccessKey>", "<SessionToken>"]
            .map(|tag| response.split_once(tag).unwrap().1.split_once('<').unwrap().0.to_owned())
    }

    fn curl(&self, service: &str, path: &str) -> Command {
        let mut curl = self.owner.program("curl");
        curl.args(["-sSf", "--max-time", "60", "--aws-sigv4", &format!("aws:amz:us-east-1:{service}")]);
        curl.args(["--user", &format!("{KEY}:{SECRET}"), &format!("{}{path}", self.url)]);
        curl
    }
}

/// The rights that the docs name: the first two to read, and all to write.
pub const RIGHTS: [&str; 4] = ["s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject"];

/// The text of an AWS credentials file.
pub fn credentials_file([key, secret, token]: &[String; 3]) -> String {
    format!("[default]\naws_access_key_id = {key}\naws_secret_access_key = {secret}\naws_session_token = {token}\n")
}
