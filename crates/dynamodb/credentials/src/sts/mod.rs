//! The three calls of AWS's Security Token Service that SDKs make to get and to show temporary credentials.
//!
//! A request is a form, and a response is XML. `AssumeRoleWithWebIdentity` is not signed: its token proves who calls.

mod error;
mod request;
mod response;

use std::sync::Arc;

use dynamo_admission::{Caller, Rights, SessionInfo};
use dynamo_policy::{Action, NoFacts, Policy, PolicyKind, Resource, ResourceKind, Tags, is_own_account};

pub use self::{
    error::StsError,
    request::{FORM_BYTES_MAX, Request},
    response::Response,
};
use self::{
    request::{Call, SessionWanted},
    response::{Assumed, WebIdentityShown},
};
use crate::{
    Directory, Role,
    session::{DEFAULT_SECONDS, Session, TOKEN_BYTES_MAX, check_tags},
};

/// Answers the calls at one moment.
pub struct Sts<'a> {
    /// `None` if the port checks no access keys.
    pub directory: Option<&'a Directory>,
    /// The account in ARNs.
    pub account: &'a str,
    /// Seconds since 1970.
    pub now_s: u64,
}

/// What has become of a call.
pub struct Outcome {
    /// The caller. `None` if a web identity's token is not valid.
    pub caller: Option<Caller>,
    /// What the audit log says: the role, the session, and the keys of its tags.
    pub detail: String,
    /// The response, or the refusal.
    pub result: Result<Response, StsError>,
}

/// The caller that asks for a session.
struct Applicant<'a> {
    subject: &'a str,
    tags: Tags,
    /// As on AWS, the session of a session lasts at most an hour.
    seconds_max: u64,
}

impl Sts<'_> {
    /// Runs a call. `signer` has signed it, and is `None` only if the call [needs no signature](Request::is_signed).
    pub fn answer(&self, request: &Request, signer: Option<Caller>) -> Outcome {
        match (&request.0, signer) {
            (Call::GetCallerIdentity, Some(caller)) => {
                let result = Ok(Response::caller_identity(&caller, self.account));
                Outcome { caller: Some(caller), detail: String::new(), result }
            }
            (Call::AssumeRole(wanted, tags), Some(caller)) => {
                let result = self.assume_role(&caller, wanted, tags);
                Outcome { caller: Some(caller), detail: detail(wanted, tags), result }
            }
            (Call::AssumeRoleWithWebIdentity(wanted, token), _) => self.assume_role_with_token(wanted, token),
            (_, None) => unreachable!("the listener checks the signature of a signed call"),
        }
    }

    fn directory(&self) -> Result<&Directory, StsError> {
        self.directory.ok_or_else(|| {
            StsError::denied(
                "this cluster accepts any access key, so it has no roles, and would enforce no session's policy: give \
                 it a folder of keys, see docs/using/ROLES.md",
            )
        })
    }

    /// The role with this ARN.
    fn role(&self, arn: &str) -> Result<Option<&Role>, StsError> {
        let fields = Vec::from_iter(arn.splitn(6, ':'));
        let ["arn", _, "iam", "", account, resource] = fields[..] else {
            return Err(StsError::validation(format!("{arn:.200} is no ARN of a role")));
        };
        if !is_own_account(account, self.account) {
            let own = self.account;
            return Err(StsError::denied(format!(
                "the role is of the account {account:.40}, and this cluster is {own}"
            )));
        }
        let directory = self.directory()?;
        Ok(resource.strip_prefix("role/").and_then(|name| directory.role(name)))
    }

    fn assume_role(&self, caller: &Caller, wanted: &SessionWanted, tags: &Tags) -> Result<Response, StsError> {
        let role = self.role(&wanted.role_arn)?;
        let identity = &caller.rights.identities[0];
        let refusal = |action: Action, reason: &str| {
            let user = response::arn_of(caller, self.account);
            let action = action.name();
            let role = &wanted.role_arn;
            StsError::denied(format!(
                "User: {user} is not authorized to perform: {action} on resource: {role} because {reason}"
            ))
        };
        let Some(role) = role.filter(|role| role.trusts_caller(&identity.name)) else {
            return Err(refusal(Action::AssumeRole, "the role does not exist, or does not trust the caller"));
        };

        // A session can't shed or change its tags by assuming a role, because they may say which tenant it is.
        let inherited = caller.session.iter().flat_map(|session| session.tags.iter());
        let tags = Vec::from_iter(inherited.chain(tags).cloned());
        check_tags(&tags).map_err(|why| StsError::new(400, "InvalidParameterValue", why))?;
        // The role's trust allows both actions, as a table's policy would. The caller's policies can still deny them.
        let trust = Policy::allowing_all();
        let resource = Resource::new(ResourceKind::Role, &role.name);
        for action in [Some(Action::AssumeRole), (!tags.is_empty()).then_some(Action::TagSession)].into_iter().flatten()
        {
            let request = dynamo_policy::Request { action, resource, facts: &NoFacts };
            identity.decide(&request, Some(&trust)).map_err(|reason| refusal(action, &reason.to_string()))?;
        }

        let applicant = match &caller.session {
            Some(session) => Applicant { subject: &session.subject, tags, seconds_max: DEFAULT_SECONDS },
            None => Applicant { subject: caller.name(), tags, seconds_max: u64::MAX },
        };
        self.begin_session(role, wanted, applicant).map(Response::assumed_role)
    }

    fn assume_role_with_token(&self, wanted: &SessionWanted, token: &str) -> Outcome {
        let identity = match self.directory().and_then(|directory| Ok(directory.web_identity(token)?)) {
            Ok(identity) => identity,
            Err(error) => return Outcome { caller: None, detail: detail(wanted, &[]), result: Err(error) },
        };
        let subject = identity.subject.as_str();
        let begin = || {
            let Some(role) = self.role(&wanted.role_arn)?.filter(|role| role.trusts_subject(&identity.issuer, subject))
            else {
                return Err(StsError::denied(format!(
                    "Not authorized to perform sts:AssumeRoleWithWebIdentity on resource: {} because the role does not \
                     exist, or does not trust {subject}",
                    wanted.role_arn
                )));
            };
            let applicant = Applicant { subject, tags: identity.tags.clone(), seconds_max: u64::MAX };
            let shown = WebIdentityShown { subject, provider: &identity.issuer, audience: &identity.audience };
            Ok(Response::assumed_role_with_web_identity(self.begin_session(role, wanted, applicant)?, &shown))
        };

        // It has no rights of its own, but it is no stranger either.
        let rights = Rights { identities: vec![dynamo_policy::Identity::default()], ..Rights::default() };
        let mut caller = Caller::new("web-identity", Arc::new(rights));
        let info = SessionInfo { name: None, role_id: String::new(), subject: subject.to_owned(), tags: Vec::new() };
        caller.session = Some(Arc::new(info));
        Outcome { caller: Some(caller), detail: detail(wanted, &identity.tags), result: begin() }
    }

    fn begin_session(
        &self,
        role: &Role,
        wanted: &SessionWanted,
        applicant: Applicant<'_>,
    ) -> Result<Assumed, StsError> {
        if let Some(key) = role.refused_tag(&applicant.tags) {
            return Err(StsError::denied(format!(
                "Not authorized to perform sts:TagSession on resource: {} because the role does not list {key} among \
                 its session tags",
                wanted.role_arn
            )));
        }
        let seconds_max = role.session_seconds_max.min(applicant.seconds_max);
        let seconds = wanted.seconds.unwrap_or(DEFAULT_SECONDS.min(seconds_max));
        if seconds > seconds_max {
            return Err(StsError::validation(format!(
                "The requested DurationSeconds exceeds the MaxSessionDuration set for this role, or the hour of a \
                 session that another session begins: ask for at most {seconds_max}"
            )));
        }
        let policy = wanted.policy.as_deref().map(|text| self.session_policy(text)).transpose()?;
        let sealing_key = self.directory()?.sealing_key().ok_or_else(|| {
            let why =
                "the node has no sealing key for sessions: add one to its folder of keys, see docs/using/ROLES.md";
            StsError::new(503, "ServiceUnavailable", why)
        })?;

        let session = Session {
            role: role.name.clone(),
            role_id: role.id.clone(),
            name: wanted.name.clone(),
            subject: applicant.subject.to_owned(),
            end_s: self.now_s + seconds,
            tags: applicant.tags,
            policy,
        };
        let key = sealing_key.seal(serde_json::to_vec(&session).expect("it has only texts and a number"));
        if key.token.len() > TOKEN_BYTES_MAX {
            let why =
                format!("the session's policy and tags make a token of over {TOKEN_BYTES_MAX} bytes: shorten them");
            return Err(StsError::new(400, "PackedPolicyTooLarge", why));
        }
        Ok(Assumed::new(key, &session, self.account))
    }

    /// The policy as the token carries it: without blanks.
    fn session_policy(&self, text: &str) -> Result<String, StsError> {
        let malformed = |why| StsError::new(400, "MalformedPolicyDocument", format!("the session's policy: {why}"));
        let policy = Policy::parse(text, PolicyKind::Session).map_err(malformed)?;
        policy.check(self.account, None).map_err(malformed)?;
        let short = serde_json::from_str::<serde_json::Value>(text).expect("it was parsed").to_string();
        Ok(if short.len() < text.len() { short } else { text.to_owned() })
    }
}

/// A tag's value may be a tenant's part of its keys, so the audit log does not get it.
fn detail(wanted: &SessionWanted, tags: &[(String, String)]) -> String {
    let role = wanted.role_arn.split_once(":role/").map_or("", |(_, name)| name);
    let mut detail = format!("role={role} session={}", wanted.name);
    if !tags.is_empty() {
        detail += &format!(" tags={}", Vec::from_iter(tags.iter().map(|(key, _)| key.as_str())).join(","));
    }
    if wanted.policy.is_some() {
        detail += " Policy";
    }
    detail
}
