//! Writes the responses of STS.

use dynamo_admission::Caller;
use jiff::Timestamp;
use quick_xml::escape::escape;

use crate::{sealing::SessionKey, session::Session};

const NAMESPACE: &str = "https://sts.amazonaws.com/doc/2011-06-15/";

/// The response to a call that has succeeded. It has no `Debug`, because it may hold a secret.
pub struct Response {
    operation: &'static str,
    /// The elements of its result.
    members: String,
}

/// The elements that describe a new session.
pub(super) struct Assumed(String);

pub(super) struct WebIdentityShown<'a> {
    pub subject: &'a str,
    pub provider: &'a str,
    pub audience: &'a str,
}

pub(super) fn element(name: &str, text: &str) -> String {
    format!("<{name}>{}</{name}>", escape(text))
}

pub(super) fn document(root: &str, content: &str) -> String {
    format!("<{root} xmlns=\"{NAMESPACE}\">{content}</{root}>\n")
}

fn session_arn(account: &str, role: &str, session: &str) -> String {
    format!("arn:aws:sts::{account}:assumed-role/{role}/{session}")
}

pub(super) fn arn_of(caller: &Caller, account: &str) -> String {
    let name = caller.name().split_once(':').map_or("", |(_, name)| name);
    match caller.session.as_ref().and_then(|session| session.name.as_ref()) {
        Some(session) => session_arn(account, name, session),
        None => format!("arn:aws:iam::{account}:user/{name}"),
    }
}

impl Assumed {
    pub fn new(key: SessionKey, session: &Session, account: &str) -> Self {
        let end = Timestamp::from_second(session.end_s as i64).expect("the clock is within 9,000 years");
        let credentials = [
            element("AccessKeyId", &key.id),
            element("SecretAccessKey", &key.secret),
            element("SessionToken", &key.token),
            element("Expiration", &end.to_string()),
        ];
        let user = [
            element("AssumedRoleId", &format!("{}:{}", session.role_id, session.name)),
            element("Arn", &session_arn(account, &session.role, &session.name)),
        ];
        Self(format!(
            "<Credentials>{}</Credentials><AssumedRoleUser>{}</AssumedRoleUser>",
            credentials.concat(),
            user.concat()
        ))
    }
}

impl Response {
    pub(super) fn caller_identity(caller: &Caller, account: &str) -> Self {
        let user_id = match &caller.session {
            Some(session) => format!("{}:{}", session.role_id, session.name.as_deref().unwrap_or_default()),
            None => caller.name().to_string(),
        };
        let members =
            [element("Arn", &arn_of(caller, account)), element("UserId", &user_id), element("Account", account)];
        Self { operation: "GetCallerIdentity", members: members.concat() }
    }

    pub(super) fn assumed_role(Assumed(members): Assumed) -> Self {
        Self { operation: "AssumeRole", members }
    }

    pub(super) fn assumed_role_with_web_identity(Assumed(session): Assumed, shown: &WebIdentityShown<'_>) -> Self {
        let members = [
            session,
            element("SubjectFromWebIdentityToken", shown.subject),
            element("Provider", shown.provider),
            element("Audience", shown.audience),
        ];
        Self { operation: "AssumeRoleWithWebIdentity", members: members.concat() }
    }

    /// The body of the response.
    pub fn to_xml(&self, request_id: &str) -> String {
        let Self { operation, members } = self;
        let metadata = element("RequestId", request_id);
        let content =
            format!("<{operation}Result>{members}</{operation}Result><ResponseMetadata>{metadata}</ResponseMetadata>");
        document(&format!("{operation}Response"), &content)
    }
}
