//! Chooses the endpoints, the region and the credentials for one end of a copy, which may be at AWS.

use std::{path::PathBuf, sync::Arc};

use dynamo_backup::location::{Audience, AwsProfile, Lookup};
use dynamo_terminal::failure::Failure;
use reqwest::Url;

use crate::{api::Api, aws_hosts::AwsHosts, signer::Signer, urls::parse_url};

/// The word that stands for the endpoints which AWS's tools would use.
const AWS: &str = "aws";

/// What the user says about a server.
pub struct ServerFlags<'a> {
    /// `--from` or `--to`, for messages.
    pub flag: &'a str,
    /// `aws`, or URLs with commas.
    pub address: &'a str,
    /// A profile of AWS's tools.
    pub profile: Option<&'a str>,
    /// The region to sign for.
    pub region: Option<&'a str>,
    /// The URLs for streams, with commas.
    pub streams: Option<&'a str>,
    /// A file with further authorities to trust.
    pub ca: Option<&'a PathBuf>,
}

/// The clients of a server.
pub struct Server {
    /// For tables and items.
    pub api: Api,
    /// For DynamoDB Streams, which has endpoints of its own at AWS.
    pub streams: Api,
    /// Whether the user has said `aws`, or has given one of AWS's host names.
    pub is_aws: bool,
}

impl ServerFlags<'_> {
    /// Makes no connection yet.
    pub fn open(&self) -> Result<Server, Failure> {
        let profile = AwsProfile::read(self.profile)?;
        let given = match self.address {
            AWS => self.configured(&profile, "DYNAMODB", "tables")?,
            list => Some(self.urls(list)?),
        };
        let hosts = match &given {
            Some(urls) => urls[0].host_str().and_then(AwsHosts::of),
            None => Some(AwsHosts {
                region: profile.region(self.region)?,
                is_fips: profile.is_on("USE_FIPS_ENDPOINT"),
                is_dual_stack: profile.is_on("USE_DUALSTACK_ENDPOINT"),
            }),
        };
        let region = profile.region(self.region.or(hosts.as_ref().map(|hosts| hosts.region.as_str())))?;
        let tables = match given {
            Some(urls) => urls,
            None => self.urls(&hosts.as_ref().expect("an end without a URL is at AWS").tables())?,
        };
        let streams = self.streams(&profile, hosts.as_ref())?.unwrap_or_else(|| tables.clone());

        let is_aws = self.address == AWS || hosts.is_some();
        // With a profile for this very end, the user says that it needs keys.
        let audience = if is_aws || self.profile.is_some() { Audience::ServerWithKeys } else { Audience::AnyServer };
        let lookup = Lookup { audience, path: None, profile: Some(&profile), region: &region, authorities: None };
        let signer = Arc::new(Signer::find(&lookup)?);
        let api = |urls: &[Url]| Api::of_any(urls, self.ca.cloned(), signer.clone());
        Ok(Server { api: api(&tables)?, streams: api(&streams)?, is_aws })
    }

    /// `None` if the endpoint of the tables also serves their streams.
    fn streams(&self, profile: &AwsProfile, hosts: Option<&AwsHosts>) -> Result<Option<Vec<Url>>, Failure> {
        if let Some(list) = self.streams {
            return self.urls(list).map(Some);
        }
        if self.address == AWS
            && let Some(urls) = self.configured(profile, "DYNAMODB_STREAMS", "streams")?
        {
            return Ok(Some(urls));
        }
        hosts.map(|hosts| self.urls(&hosts.streams())).transpose()
    }

    /// The endpoint that a variable or the profile puts in the place of AWS's.
    fn configured(&self, profile: &AwsProfile, service: &str, what: &str) -> Result<Option<Vec<Url>>, Failure> {
        let Some(endpoint) = profile.endpoint(service) else { return Ok(None) };
        let origin = endpoint.origin;
        let url = parse_url(&endpoint.url).map_err(|why| Failure::usage(format!("{origin}: {why}")))?;
        // The user may have set it for an application, and may have forgotten it.
        dynamo_output::errln!("note: {} aws has its {what} at {url}, as {origin} says", self.flag);
        Ok(Some(vec![url]))
    }

    fn urls(&self, list: &str) -> Result<Vec<Url>, Failure> {
        let wrong = |why| Failure::usage(format!("{}: {why}, or aws", self.flag));
        list.split(',').map(|url| parse_url(url.trim()).map_err(wrong)).collect()
    }
}
