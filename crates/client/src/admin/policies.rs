//! An administrator's calls about policies. They can be repeated.

use dynamo_wire::v1::{self, dynamo_db_admin_client::DynamoDbAdminClient};

use crate::{client::Client, error::Error};

impl Client {
    /// Whether an access key or a role may do something, by the policies of the first node that answers.
    ///
    /// # Errors
    /// No node answers, or the question names no caller or no action.
    pub async fn check_policy(&self, question: &v1::CheckPolicyRequest) -> Result<v1::CheckPolicyResponse, Error> {
        let check = async |mut admin: DynamoDbAdminClient<_>| admin.check_policy(question.clone()).await;
        Ok(self.call_any(DynamoDbAdminClient::new, check).await?.into_inner())
    }

    /// Makes a call of the DynamoDB API about a table's definition, as an administrator. No policy applies to it. The
    /// next node gets the call if one does not answer, so it must be one that can be repeated.
    ///
    /// # Errors
    /// No node answers.
    pub async fn call_as_administrator(&self, operation: &str, json: &str) -> Result<v1::DynamoDbCallResponse, Error> {
        let request = v1::DynamoDbCallRequest { operation: operation.to_owned(), json: json.to_owned() };
        let call = async |mut admin: DynamoDbAdminClient<_>| admin.call(request.clone()).await;
        Ok(self.call_any(DynamoDbAdminClient::new, call).await?.into_inner())
    }
}
