//! Calls that are signed for another region of their table.

use dynamo_item::Error;

use super::{cut, in_regions};
use crate::support::json;

#[test]
fn this_cluster_answers_for_another_region_only_while_that_one_is_away() {
    in_regions(|[eu, _], faults, pass| {
        let mut signed = eu.peer();
        signed.signed_for = Some("us");
        let tags = json!({"ResourceArn": "arn:aws:dynamodb:us:000000000000:table/things"});

        // The other region is well, and this cluster can't store the request for it.
        eu.state().sabotage = Some((|request| request.is_write(), Error::NoMajority, false));
        signed.refuses("DescribeTable", json!({}), "ServiceUnavailable");
        signed.refuses("ListTagsOfResource", tags.clone(), "ServiceUnavailable");
        eu.state().sabotage = None;

        cut(faults);
        pass(10);
        assert_eq!(signed.ok("DescribeTable", json!({}))["Table"]["TableStatus"], "ACTIVE");
        assert_eq!(signed.ok("ListTagsOfResource", tags), json!({"Tags": []}));
    });
}
