//! Chooses the source of credentials as the AWS CLI does, so that both sign as the same identity.
//!
//! The default chain of `aws-config` would choose another identity in these cases:
//!
//! - It ignores `AWS_DEFAULT_PROFILE`.
//! - It prefers a profile's keys to the web identity of a pod, and a profile's program to its keys.
//! - It ends at the instance metadata.
//!
//! This module runs no program and makes no connection.

use std::path::PathBuf;

use super::{
    Audience, Credentials, Error, KEY, LOCAL, Lookup, SECRET, TOKEN, checked_keys,
    files::{self, KeyFile},
    http_client::HttpClient,
    read_text,
    source::{Role, Source, Sso, Sts},
};
use crate::location::{
    profile::{AwsProfile, ChosenBy},
    s3::checked_endpoint,
    variable,
};

const ENVIRONMENT: &str = "the environment";
const TOKEN_FILE: &str = "AWS_WEB_IDENTITY_TOKEN_FILE";
const RELATIVE_URI: &str = "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI";
const FULL_URI: &str = "AWS_CONTAINER_CREDENTIALS_FULL_URI";
/// The name of a role's session, unless the user gives one.
const SESSION_NAME: &str = "dynamo-backup";

impl Lookup<'_> {
    /// Takes the first source that is there, in the order of docs/reference/AWS.md.
    pub fn find(&self) -> Result<Credentials, Error> {
        let audience = self.audience;
        if let Some(path) = self.path {
            let source = KeyFile::Path(path.to_owned()).into_source(files::read(path)?, files::is_pipe(path));
            return Ok(Credentials::new(path.display().to_string(), source, audience));
        }
        if self.uses_variables()
            && let Some(source) = self.environment_keys()?
        {
            return Ok(Credentials::new(ENVIRONMENT, source, audience));
        }

        let profile = match self.profile {
            Some(profile) => profile,
            None => &AwsProfile::read(None)?,
        };
        // A misspelt profile must not lead to another identity.
        if profile.chosen_by != ChosenBy::Default && profile.settings.is_empty() {
            return Err(no_credentials(profile));
        }
        if let Some(credentials) = self.find_for_profile(profile)? {
            return Ok(credentials);
        }
        if let Some(source) = self.container()? {
            return Ok(Credentials::new("the container's agent", source, audience));
        }

        match (audience, profile.chosen_by) {
            (Audience::Cluster, _) | (Audience::AnyServer, ChosenBy::Default) => Ok(Credentials::local()),
            (Audience::S3, ChosenBy::Default) => Err(Error::refused(format!(
                "there are no keys for S3. Set {KEY} and {SECRET}, or AWS_PROFILE, or name a file or folder with \
                 --s3-credentials"
            ))),
            _ => Err(no_credentials(profile)),
        }
    }

    /// A profile that a flag names wins over the keys and the web identity in the environment.
    fn uses_variables(&self) -> bool {
        self.profile.is_none_or(|profile| profile.chosen_by != ChosenBy::Flag)
    }

    fn environment_keys(&self) -> Result<Option<Source>, Error> {
        if variable(KEY).is_none() && variable(SECRET).is_none() {
            return Ok(None);
        }
        let keys = checked_keys(ENVIRONMENT, |name| match variable(name) {
            // A cluster without access keys takes any secret, so one of the two variables is enough.
            None if self.audience == Audience::Cluster && name != TOKEN => Ok(Some(LOCAL.to_owned())),
            value => Ok(value),
        })?;
        Ok(Some(Source::Fixed(keys)))
    }

    /// The sources that depend on the chosen profile. The web identity is one, because the profile's role comes first.
    fn find_for_profile(&self, profile: &AwsProfile) -> Result<Option<Credentials>, Error> {
        let chain = ProfileChain { lookup: self, chosen: profile };
        let mut origin = format!("the profile {}", profile.name);
        // A cluster knows only its own sessions, and makes them at the address of its tables.
        let [sts, tables] = ["STS", "DYNAMODB"].map(|service| profile.endpoint(service).map(|endpoint| endpoint.url));
        let is_role_of_cluster =
            sts.is_some() && sts == tables && (profile.has("ROLE_ARN") || variable(TOKEN_FILE).is_some());
        let source = if self.audience == Audience::Cluster && !is_role_of_cluster {
            // The default profile's program is meant for AWS, and may open a browser or ask for a password.
            keys_or_program(profile, profile.chosen_by != ChosenBy::Default)?
        } else if has_role(profile) {
            Some(chain.role(profile, &[])?)
        } else if self.uses_variables() && variable(TOKEN_FILE).is_some() {
            origin = TOKEN_FILE.to_owned();
            chain.without_role(profile, true)?
        } else {
            chain.without_role(profile, self.uses_variables())?
        };
        Ok(source.map(|source| Credentials::new(origin, source, self.audience)))
    }

    /// `None` unless a variable names the agent. `aws-config` checks that the address is a safe one.
    fn container(&self) -> Result<Option<Source>, Error> {
        match (variable(RELATIVE_URI), variable(FULL_URI)) {
            (None, None) => Ok(None),
            (Some(path), _) if !path.starts_with('/') => {
                Err(Error::refused(format!("{RELATIVE_URI} is no path. Begin it with /")))
            }
            // `aws-config` panics for a host without a scheme.
            (None, Some(url)) if !url.starts_with("http://") && !url.starts_with("https://") => {
                Err(Error::refused(format!("{FULL_URI} is no URL. Begin it with http:// or https://")))
            }
            _ => Ok(Some(Source::Container(HttpClient::for_agent(self.authorities())))),
        }
    }

    fn authorities(&self) -> Option<PathBuf> {
        self.authorities.map(PathBuf::from).or_else(|| variable("AWS_CA_BUNDLE").map(PathBuf::from))
    }
}

/// Follows the chosen profile to the profiles on which its role depends.
struct ProfileChain<'a> {
    lookup: &'a Lookup<'a>,
    /// Its settings name STS for all roles of the chain.
    chosen: &'a AwsProfile,
}

impl ProfileChain<'_> {
    /// The role of a profile. `dependents` names the profiles that have led here.
    fn role(&self, profile: &AwsProfile, dependents: &[&str]) -> Result<Source, Error> {
        // The AWS CLI asks for the code, and keeps the session for later commands.
        if profile.has("MFA_SERIAL") {
            return Ok(Source::AwsCli { profile: profile.name.clone() });
        }
        let caller = match (profile.get("SOURCE_PROFILE"), profile.get("CREDENTIAL_SOURCE")) {
            (Some(name), None) => self.source_profile(profile, &name, dependents)?,
            (None, Some(name)) => self.credential_source(profile, &name)?,
            _ => return Err(invalid(profile, "has a role_arn. Give it either source_profile or credential_source")),
        };
        let role = Role {
            sts: self.sts()?,
            arn: required(profile, "ROLE_ARN")?,
            session_name: profile.get("ROLE_SESSION_NAME").unwrap_or_else(|| SESSION_NAME.to_owned()),
            duration_s: profile.get("DURATION_SECONDS").and_then(|seconds| seconds.parse().ok()),
        };
        Ok(Source::Role { role, external_id: profile.get("EXTERNAL_ID"), caller: Box::new(caller) })
    }

    /// The keys with which `profile` assumes its role, if they come from the profile `name`.
    fn source_profile(&self, profile: &AwsProfile, name: &str, dependents: &[&str]) -> Result<Source, Error> {
        let source = profile.sibling(name);
        let has_keys = source.has(KEY) || source.has(SECRET);
        // A profile may name itself, and then assumes its role with its own keys.
        if dependents.contains(&name) || (name == profile.name && !has_keys) {
            return Err(invalid(
                profile,
                &format!("has the source_profile {name}, which leads back to it. Change one"),
            ));
        }
        if has_role(&source) && !has_keys {
            return self.role(&source, &[dependents, &[&profile.name]].concat());
        }
        let missing =
            || invalid(profile, &format!("has the source_profile {name}, which has no credentials. Add them"));
        self.without_role(&source, false)?.ok_or_else(missing)
    }

    /// The keys with which `profile` assumes its role, if they come from outside of the files.
    fn credential_source(&self, profile: &AwsProfile, name: &str) -> Result<Source, Error> {
        let source = match name.to_ascii_lowercase().as_str() {
            "environment" => self.lookup.environment_keys()?,
            "ecscontainer" => self.lookup.container()?,
            "ec2instancemetadata" => Some(Source::Instance(HttpClient::for_agent(None))),
            _ => {
                let why = "has an unknown credential_source. Use Environment, EcsContainer or Ec2InstanceMetadata";
                return Err(invalid(profile, why));
            }
        };
        source.ok_or_else(|| invalid(profile, &format!("has the credential_source {name}. Set the variables for it")))
    }

    /// The first source of a profile that needs no other keys.
    fn without_role(&self, profile: &AwsProfile, uses_variables: bool) -> Result<Option<Source>, Error> {
        if let Some(source) = self.web_identity(profile, uses_variables)? {
            return Ok(Some(source));
        }
        if profile.has("SSO_ACCOUNT_ID") || profile.has("SSO_ROLE_NAME") {
            return self.sso(profile).map(Some);
        }
        // `aws-config` would need a second library for cryptography to read the session of `aws login`.
        if profile.has("LOGIN_SESSION") && !files::has_keys(profile.in_credentials_file()) {
            return Ok(Some(Source::AwsCli { profile: profile.name.clone() }));
        }
        keys_or_program(profile, true)
    }

    /// Each setting of a web identity comes from its variable, or else from the profile.
    fn web_identity(&self, profile: &AwsProfile, uses_variables: bool) -> Result<Option<Source>, Error> {
        let setting = |name: &str| match variable(&format!("AWS_{name}")) {
            Some(value) if uses_variables => Some(value),
            _ => profile.get(name),
        };
        let Some(token_file) = setting("WEB_IDENTITY_TOKEN_FILE").map(PathBuf::from) else { return Ok(None) };
        let Some(arn) = setting("ROLE_ARN") else {
            return Err(Error::refused("the web identity has no role. Set AWS_ROLE_ARN, or role_arn in the profile"));
        };
        read_text(&token_file)?;

        let sts = self.sts()?;
        if sts.endpoint.as_ref().is_some_and(|url| !url.starts_with("https://")) {
            return Err(Error::refused(
                "a web identity is never sent in plaintext. Use https:// in AWS_ENDPOINT_URL_STS",
            ));
        }
        let session_name = setting("ROLE_SESSION_NAME").unwrap_or_else(|| SESSION_NAME.to_owned());
        Ok(Some(Source::WebIdentity { role: Role { sts, arn, session_name, duration_s: None }, token_file }))
    }

    fn sso(&self, profile: &AwsProfile) -> Result<Source, Error> {
        let session_name = profile.get("SSO_SESSION");
        let session = session_name.as_ref().and_then(|name| profile.section("sso-session", name));
        if let (Some(name), None) = (&session_name, session) {
            return Err(invalid(profile, &format!("has an unknown sso_session. Add the section [sso-session {name}]")));
        }
        let session_setting = |name: &str| match session.and_then(|session| session.get(name)) {
            Some(value) => Ok(value.clone()),
            None => required(profile, name),
        };
        Ok(Source::Sso(Sso {
            http_client: HttpClient::for_service(self.lookup.authorities()),
            start_url: session_setting("SSO_START_URL")?,
            region: session_setting("SSO_REGION")?,
            account_id: required(profile, "SSO_ACCOUNT_ID")?,
            role_name: required(profile, "SSO_ROLE_NAME")?,
            session_name,
        }))
    }

    fn sts(&self) -> Result<Sts, Error> {
        let endpoint = self.chosen.endpoint("STS");
        Ok(Sts {
            http_client: HttpClient::for_service(self.lookup.authorities()),
            region: self.lookup.region.to_owned(),
            endpoint: endpoint.map(|endpoint| checked_endpoint(&endpoint.url, "the STS endpoint")).transpose()?,
            is_fips: self.chosen.is_on("USE_FIPS_ENDPOINT"),
            is_dual_stack: self.chosen.is_on("USE_DUALSTACK_ENDPOINT"),
        })
    }
}

/// Keys in the credentials file come before the program, and keys in the config file after it.
fn keys_or_program(profile: &AwsProfile, may_run_program: bool) -> Result<Option<Source>, Error> {
    if may_run_program
        && !files::has_keys(profile.in_credentials_file())
        && let Some(command_line) = profile.get("CREDENTIAL_PROCESS")
    {
        return Ok(Some(Source::Program { command_line }));
    }
    if !files::has_keys(Some(&profile.settings)) {
        return Ok(None);
    }
    let keys = files::keys_of(profile)?;
    Ok(Some(KeyFile::Profile(profile.name.clone()).into_source(keys, profile.is_from_pipe())))
}

/// Whether the profile assumes a role with other keys. With a token file, its role is that of a web identity.
fn has_role(profile: &AwsProfile) -> bool {
    profile.has("ROLE_ARN") && !profile.has("WEB_IDENTITY_TOKEN_FILE")
}

fn required(profile: &AwsProfile, name: &str) -> Result<String, Error> {
    profile.get(name).ok_or_else(|| invalid(profile, &format!("lacks {}. Add it", name.to_ascii_lowercase())))
}

fn invalid(profile: &AwsProfile, why: &str) -> Error {
    Error::refused(format!("the profile {} {why}", profile.name))
}

fn no_credentials(profile: &AwsProfile) -> Error {
    invalid(profile, &format!("has no credentials in AWS's files. Add them, or set {KEY} and {SECRET}"))
}
