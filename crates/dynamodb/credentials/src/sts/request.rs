//! Reads the form of a call. Each parameter is obeyed or refused.

use std::collections::BTreeMap;

use dynamo_policy::Tags;

use super::StsError;
use crate::{SESSION_SECONDS, session::TAGS_MAX};

/// Room for the longest token, policy and tags, with their escapes.
pub const FORM_BYTES_MAX: usize = 128 << 10;
const ARN_BYTES_MAX: usize = 2048;
/// As on AWS. Only a role can make its sessions shorter.
const SECONDS_MIN: u64 = 900;

/// A call with well-formed parameters. It has no `Debug`, because it may hold a token.
pub struct Request(pub(super) Call);

pub(super) enum Call {
    GetCallerIdentity,
    AssumeRole(SessionWanted, Tags),
    AssumeRoleWithWebIdentity(SessionWanted, String),
}

pub(super) struct SessionWanted {
    pub role_arn: String,
    pub name: String,
    pub seconds: Option<u64>,
    pub policy: Option<String>,
}

impl Request {
    /// Reads the body of a request.
    ///
    /// # Errors
    /// The call is unknown, or a parameter is wrong.
    pub fn parse(body: &[u8]) -> Result<Request, StsError> {
        let mut form = Form::parse(body)?;
        form.take("Version");
        let call = match form.take("Action").as_deref() {
            Some("GetCallerIdentity") => Call::GetCallerIdentity,
            Some("AssumeRole") => Call::AssumeRole(form.session(None)?, form.tags()?),
            Some("AssumeRoleWithWebIdentity") => {
                Call::AssumeRoleWithWebIdentity(form.session(Some("web-identity"))?, form.required("WebIdentityToken")?)
            }
            other => {
                let why = format!(
                    "the action {:.80?} is not supported: this port answers AssumeRole, AssumeRoleWithWebIdentity and \
                     GetCallerIdentity, and calls of DynamoDB that have the header X-Amz-Target",
                    other.unwrap_or_default()
                );
                return Err(StsError::new(400, "InvalidAction", why));
            }
        };
        // An SDK sends an empty list as its bare name.
        match form.0.iter().find(|(name, value)| !value.is_empty() || name.contains('.')) {
            Some((name, _)) => {
                Err(StsError::validation(format!("the parameter {name:.80} is not supported: leave it out")))
            }
            None => Ok(Request(call)),
        }
    }

    /// Its name.
    pub fn operation(&self) -> &'static str {
        match self.0 {
            Call::GetCallerIdentity => "GetCallerIdentity",
            Call::AssumeRole(..) => "AssumeRole",
            Call::AssumeRoleWithWebIdentity(..) => "AssumeRoleWithWebIdentity",
        }
    }

    /// Whether it needs a signature.
    pub fn is_signed(&self) -> bool {
        !matches!(self.0, Call::AssumeRoleWithWebIdentity(..))
    }
}

/// The parameters that were not taken yet.
struct Form(BTreeMap<String, String>);

impl Form {
    fn parse(body: &[u8]) -> Result<Form, StsError> {
        let mut parameters = BTreeMap::new();
        for (name, value) in form_urlencoded::parse(body) {
            if parameters.insert(name.to_string(), value.into_owned()).is_some() {
                return Err(StsError::validation(format!("the form has the parameter {name:.80} twice")));
            }
        }
        Ok(Form(parameters))
    }

    fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)
    }

    fn required(&mut self, name: &str) -> Result<String, StsError> {
        self.take(name).ok_or_else(|| StsError::validation(format!("the parameter {name} is missing")))
    }

    fn session(&mut self, default_name: Option<&str>) -> Result<SessionWanted, StsError> {
        let role_arn = self.required("RoleArn")?;
        if role_arn.len() > ARN_BYTES_MAX || !role_arn.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(StsError::validation(format!(
                "RoleArn has at most {ARN_BYTES_MAX} ASCII characters, and no blanks"
            )));
        }
        let name = match default_name {
            Some(default) => self.take("RoleSessionName").unwrap_or_else(|| default.to_owned()),
            None => self.required("RoleSessionName")?,
        };
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"_+=,.@-".contains(&byte);
        if !(2..=64).contains(&name.len()) || !name.bytes().all(is_allowed) {
            return Err(StsError::validation("RoleSessionName has 2 to 64 ASCII letters, digits and _+=,.@-"));
        }
        let allowed = SECONDS_MIN..=*SESSION_SECONDS.end();
        let seconds = match self.take("DurationSeconds").map(|text| text.parse()) {
            None => None,
            Some(Ok(seconds)) if allowed.contains(&seconds) => Some(seconds),
            Some(_) => {
                return Err(StsError::validation(format!(
                    "DurationSeconds is from {SECONDS_MIN} to {}",
                    allowed.end()
                )));
            }
        };
        Ok(SessionWanted { role_arn, name, seconds, policy: self.take("Policy") })
    }

    fn tags(&mut self) -> Result<Tags, StsError> {
        // Each tag is passed on to further sessions here.
        self.0.retain(|name, _| !name.starts_with("TransitiveTagKeys.member."));
        let mut tags = Tags::new();
        // One more than a session may have, so that the refusal names the limit.
        for number in 1..=TAGS_MAX + 1 {
            let Some(key) = self.take(&format!("Tags.member.{number}.Key")) else { break };
            tags.push((key, self.required(&format!("Tags.member.{number}.Value"))?));
        }
        crate::session::check_tags(&tags).map_err(StsError::validation)?;
        Ok(tags)
    }
}
