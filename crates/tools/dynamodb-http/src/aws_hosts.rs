//! The host names of DynamoDB and its streams at AWS, by the endpoint rules of AWS's SDKs.

/// A group of regions with its own domains.
struct Partition {
    region_prefix: &'static str,
    domain: &'static str,
    dual_stack_domain: &'static str,
}

const PARTITIONS: [Partition; 3] = [
    Partition { region_prefix: "cn-", domain: "amazonaws.com.cn", dual_stack_domain: "api.amazonwebservices.com.cn" },
    Partition { region_prefix: "eusc-", domain: "amazonaws.eu", dual_stack_domain: "api.amazonwebservices.eu" },
    Partition { region_prefix: "", domain: "amazonaws.com", dual_stack_domain: "api.aws" },
];

/// The public endpoints of a region, in one of their variants.
#[derive(Debug, PartialEq, Eq)]
pub struct AwsHosts {
    pub region: String,
    pub is_fips: bool,
    pub is_dual_stack: bool,
}

impl AwsHosts {
    /// Recognises a public endpoint of DynamoDB, that of an account, or that of a VPC.
    pub fn of(host: &str) -> Option<Self> {
        let below = |domain: &str| host.trim_end_matches('.').strip_suffix(domain)?.strip_suffix('.');
        let dual_stack = PARTITIONS.iter().find_map(|partition| below(partition.dual_stack_domain));
        let name = dual_stack.or_else(|| PARTITIONS.iter().find_map(|partition| below(partition.domain)))?;
        // The name ends with the service and the region, as in `ACCOUNT.ddb.REGION`.
        let mut labels = name.strip_suffix(".vpce").unwrap_or(name).rsplit('.');
        let region = labels.next()?;
        let is_fips = match labels.next()? {
            "dynamodb" | "ddb" => false,
            "dynamodb-fips" | "ddb-fips" => true,
            _ => return None,
        };
        Some(Self { region: region.to_owned(), is_fips, is_dual_stack: dual_stack.is_some() })
    }

    /// The URL for tables and items.
    pub fn tables(&self) -> String {
        self.url("dynamodb")
    }

    /// The URL for streams.
    pub fn streams(&self) -> String {
        self.url(if self.is_dual_stack { "streams-dynamodb" } else { "streams.dynamodb" })
    }

    fn url(&self, service: &str) -> String {
        let region = &self.region;
        let partition = PARTITIONS.iter().find(|partition| region.starts_with(partition.region_prefix));
        let partition = partition.expect("the last partition takes any region");
        let domain = if self.is_dual_stack { partition.dual_stack_domain } else { partition.domain };
        // In GovCloud the usual host of IPv4 is the one for FIPS.
        let is_fips_anyway = region.starts_with("us-gov-") && !self.is_dual_stack;
        let fips = if self.is_fips && !is_fips_anyway { "-fips" } else { "" };
        format!("https://{service}{fips}.{region}.{domain}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_variant_has_the_host_that_the_sdks_use() {
        for (region, is_fips, is_dual_stack, host) in [
            ("eu-west-1", false, false, "dynamodb.eu-west-1.amazonaws.com"),
            ("us-east-2", true, false, "dynamodb-fips.us-east-2.amazonaws.com"),
            ("us-east-2", false, true, "dynamodb.us-east-2.api.aws"),
            ("us-gov-west-1", true, false, "dynamodb.us-gov-west-1.amazonaws.com"),
            ("us-gov-west-1", true, true, "dynamodb-fips.us-gov-west-1.api.aws"),
            ("cn-north-1", false, true, "dynamodb.cn-north-1.api.amazonwebservices.com.cn"),
            ("eusc-de-east-1", false, false, "dynamodb.eusc-de-east-1.amazonaws.eu"),
        ] {
            let hosts = AwsHosts { region: region.to_owned(), is_fips, is_dual_stack };
            assert_eq!(hosts.tables(), format!("https://{host}"));
            assert_eq!(AwsHosts::of(host).unwrap().region, region);
        }
    }

    #[test]
    fn a_host_gives_the_endpoint_of_its_streams() {
        for (host, streams) in [
            ("dynamodb.cn-north-1.amazonaws.com.cn", "streams.dynamodb.cn-north-1.amazonaws.com.cn"),
            ("dynamodb-fips.us-west-2.amazonaws.com", "streams.dynamodb-fips.us-west-2.amazonaws.com"),
            ("dynamodb-fips.us-west-2.api.aws", "streams-dynamodb-fips.us-west-2.api.aws"),
            ("111122223333.ddb.eu-west-1.amazonaws.com", "streams.dynamodb.eu-west-1.amazonaws.com"),
            ("111122223333.ddb.eu-west-1.api.aws.", "streams-dynamodb.eu-west-1.api.aws"),
            ("vpce-1a2b-5e6f.dynamodb.eu-west-1.vpce.amazonaws.com", "streams.dynamodb.eu-west-1.amazonaws.com"),
        ] {
            assert_eq!(AwsHosts::of(host).unwrap().streams(), format!("https://{streams}"));
        }
    }

    #[test]
    fn a_cluster_behind_a_load_balancer_of_aws_is_not_aws() {
        for host in [
            "dynamodb-1a2b.elb.eu-west-1.amazonaws.com",
            "vpce-1a2b.vpce-svc-3c4d.eu-west-1.vpce.amazonaws.com",
            "dynamodb.eu-west-1.amazonaws.com.example.com",
            "dynamodb.example.com",
            "amazonaws.com",
        ] {
            assert_eq!(AwsHosts::of(host), None, "{host}");
        }
    }
}
