//! The steps that delete a bucket (`buckets.proto`). Each can be repeated.

use dynamo_wire::v1::{
    BucketDeletionRequest, BucketState, DescribeBucketRequest, ListBucketsRequest, buckets_client::BucketsClient,
};

use crate::{channel::NodeChannel, client::Client, error::Error};

type Service = BucketsClient<NodeChannel>;

impl Client {
    /// All buckets, also those that are being deleted.
    ///
    /// # Errors
    /// No node answers.
    pub async fn bucket_states(&self) -> Result<Vec<BucketState>, Error> {
        let list = async |mut node: Service| node.list_states(ListBucketsRequest {}).await;
        Ok(self.call_any(Service::new, list).await?.into_inner().buckets)
    }

    /// Checks that a bucket could be deleted now, and returns its generation. It changes nothing.
    ///
    /// # Errors
    /// The bucket does not exist or is the default one. A node is down, or has a full disk.
    pub async fn plan_bucket_deletion(&self, name: &str) -> Result<BucketState, Error> {
        let request = DescribeBucketRequest { name: name.to_owned() };
        let plan = async move |mut node: Service| node.plan_deletion(request.clone()).await;
        Ok(self.call_any(Service::new, plan).await?.into_inner())
    }

    /// Makes all nodes refuse the bucket's clients. This can't be undone. Next, delete its keys through
    /// [`Client::records`], under the name `NAME#GENERATION`.
    ///
    /// # Errors
    /// A node does not confirm it. The deletion may have begun all the same.
    pub async fn begin_bucket_deletion(&self, name: &str, generation: u64) -> Result<(), Error> {
        let request = BucketDeletionRequest { name: name.to_owned(), generation };
        let begin = async move |mut node: Service| node.begin_deletion(request.clone()).await;
        self.call_any(Service::new, begin).await?;
        Ok(())
    }

    /// Frees the name and the place of a bucket that is being deleted. Keys that are left can't be reached any more,
    /// and stay on the disks.
    ///
    /// # Errors
    /// The deletion has not begun, or a node does not confirm its end.
    pub async fn finish_bucket_deletion(&self, name: &str, generation: u64) -> Result<(), Error> {
        let request = BucketDeletionRequest { name: name.to_owned(), generation };
        let finish = async move |mut node: Service| node.finish_deletion(request.clone()).await;
        self.call_any(Service::new, finish).await?;
        Ok(())
    }
}
