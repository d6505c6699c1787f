//! Runs a program that prints keys as a `credential_process` does. The program may talk to the user.

use std::process::{Command, Stdio};

use super::{Error, Lease};
use crate::tasks::compute;

pub(super) enum Program {
    /// It knows roles and SSO, and keeps their sessions.
    AwsCli { profile: String },
    /// The command line of a `credential_process`.
    Shell(String),
}

impl Program {
    pub(super) async fn fetch(&self) -> Result<Lease, Error> {
        let mut command;
        let (name, advice) = match self {
            Self::AwsCli { profile } => {
                command = Command::new("aws");
                command.args(["configure", "export-credentials", "--format=process", &format!("--profile={profile}")]);
                ("`aws configure export-credentials`", "Roles and SSO need version 2 of the AWS CLI, and a valid login")
            }
            Self::Shell(line) => {
                command = Command::new("sh");
                command.args(["-c", line]);
                ("the credential_process", "Check it in the profile")
            }
        };
        let failed = |why: String| Error::refused(format!("{name} gives no credentials: {why}. {advice}"));
        let ran = compute(move || command.stdin(Stdio::inherit()).stderr(Stdio::inherit()).output()).await;
        let output = ran.map_err(|error| failed(error.to_string()))?;
        if !output.status.success() {
            return Err(failed(format!("it has ended with {}", output.status)));
        }
        Lease::parse(name, &output.stdout, "SessionToken")
    }
}
