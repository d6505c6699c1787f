//! Finds, describes and creates datasets: buckets and DynamoDB tables.
//!
//! This node may not have heard of a new bucket. It asks its peers before it lists the buckets, and before it says
//! that one does not exist. Otherwise a backup could leave a bucket out in silence.

use std::sync::Arc;

use dynamo_admission::Direction;
use dynamo_bucket_requests::{Refused, buckets::BucketSettings};
use dynamo_dynamodb_server::{
    ApiError,
    portable::{self, ItemFormat, PortableTable},
};
use dynamo_gossip::PeerState;
use dynamo_ring::NodeId;
use dynamo_wire::v1::{
    Bucket, BucketMode, Coverage, CreateDatasetResponse, Dataset, DescribeDatasetsRequest, DescribeDatasetsResponse,
    DynamoDbTable, ErrorCode, dataset::Kind,
};
use futures_util::future::join_all;

use super::{NodeRecords, invalid};
use crate::{
    cluster::{bucket_creation::create_bucket, features},
    front::Permit,
    tables,
};

impl NodeRecords {
    pub(super) async fn describe(
        &self,
        _: &Permit,
        request: DescribeDatasetsRequest,
    ) -> Result<DescribeDatasetsResponse, Refused> {
        self.check_serving()?;
        let coverage = Coverage::try_from(request.coverage);
        let coverage = coverage.map_err(|_| invalid("this node does not know the coverage", "upgrade the node"))?;

        // A caller that accepts a partial description gets what the nodes that answer know.
        let is_tolerated =
            |refused: &Refused| coverage == Coverage::BestEffort && refused.code == ErrorCode::NotEnoughReplicas;
        let mut partial = false;
        match self.learn_buckets_and_id(coverage).await {
            Ok(()) => {}
            Err(refused) if is_tolerated(&refused) => partial = true,
            Err(refused) => return Err(refused),
        }

        let mut datasets: Vec<Dataset> =
            self.node.buckets.list().iter().map(|settings| settings.to_wire().into()).collect();
        let mut closed = Vec::new();
        let mut unfilled = Vec::new();
        match portable::tables(&*self.dynamodb).await.map_err(api_refusal) {
            Ok(mut tables) => {
                closed.extend(tables.extract_if(.., |table| table.is_closed).map(dataset_of));
                unfilled.extend(tables.iter().filter(|table| table.is_unfilled).map(|table| table.name.clone()));
                datasets.extend(tables.into_iter().map(dataset_of));
            }
            Err(refused) if is_tolerated(&refused) => partial = true,
            Err(refused) => return Err(refused),
        }

        let view = self.node.cluster.view();
        Ok(DescribeDatasetsResponse {
            cluster: self.node.cluster.name.clone(),
            cluster_id: view.config.id().map(|id| id.to_string()).unwrap_or_default(),
            partitions: view.ring().partitions().get(),
            nodes: view.ring().members().len() as u32,
            replicas: view.ring().n().into(),
            datasets,
            key_bytes_max: self.node.limits.key_bytes as u64,
            value_bytes_max: self.node.limits.value_bytes as u64,
            partial,
            closed,
            unfilled,
            possible_loss: self.node.losses.possible(),
            has_accepted_loss: self.node.losses.has_accepted(),
        })
    }

    pub(super) async fn create(&self, permit: &Permit, dataset: Dataset) -> Result<CreateDatasetResponse, Refused> {
        permit.note_dataset(dataset.name());
        self.check_serving()?;
        let (dataset, created) = match dataset.kind.ok_or_else(unknown_kind)? {
            Kind::Bucket(bucket) => self.create_bucket(permit, bucket).await?,
            Kind::DynamodbTable(DynamoDbTable { name, definition, regions, .. }) => {
                self.node.front.check_tables()?;
                let created =
                    portable::create(self.dynamodb.database(), &*self.dynamodb, &name, &definition, &regions).await;
                created.map(|(table, created)| (dataset_of(table), created)).map_err(api_refusal)?
            }
        };
        if !created {
            permit.note_unchanged();
        }
        Ok(CreateDatasetResponse { dataset: Some(dataset), created })
    }

    /// An existing bucket of the same mode keeps its other settings.
    async fn create_bucket(&self, permit: &Permit, bucket: Bucket) -> Result<(Dataset, bool), Refused> {
        let wanted = settings_of(bucket, self.node.cluster.view().ring().n())?;
        if let Ok(found) = self.find_bucket(&wanted.name).await
            && found.gossip_mode() == wanted.gossip_mode()
        {
            return Ok((found.to_wire().into(), false));
        }
        match create_bucket(&self.node, &self.membership, permit, wanted).await {
            Ok(response) => Ok((response.bucket.unwrap_or_default().into(), response.created)),
            // The cluster has the most buckets that it can have. A client must not wait for that to pass.
            Err(Refused { code: ErrorCode::Overloaded, message }) => {
                Err(Refused::new(ErrorCode::InvalidArgument, message))
            }
            Err(refused) => Err(refused),
        }
    }

    /// Finds a bucket. It asks the peers before it says that there is none.
    pub(super) async fn find_bucket(&self, name: &str) -> Result<Arc<BucketSettings>, Refused> {
        if let Ok(bucket) = self.node.buckets.get(name) {
            return Ok(bucket);
        }
        let learnt = self.learn_buckets(Coverage::Unspecified).await;
        // If the peers could not be asked, the bucket may exist. Then that failure is the error.
        self.node.buckets.get(name).map_err(|unknown| learnt.err().unwrap_or(unknown))
    }

    pub(super) async fn open_table(&self, table: &DynamoDbTable, direction: Direction) -> Result<ItemFormat, Refused> {
        self.node.front.check_tables()?;
        if !tables::are_active(&self.node).await? {
            let why = format!("there is no DynamoDB table {:?}: nothing was read or written", table.name);
            return Err(Refused::new(ErrorCode::UnknownBucket, why));
        }
        portable::open(self.dynamodb.database(), &*self.dynamodb, &table.name, table.id, direction)
            .await
            .map_err(api_refusal)
    }

    /// A new cluster needs its id before a backup describes it.
    async fn learn_buckets_and_id(&self, coverage: Coverage) -> Result<(), Refused> {
        self.learn_buckets(coverage).await?;
        features::found(&self.node, &self.membership).await.map_err(|refused| self.without_majority(refused))
    }

    /// Returns once this node knows each bucket that existed before the call.
    async fn learn_buckets(&self, coverage: Coverage) -> Result<(), Refused> {
        let are_agreed = self.node.cluster.view().config.buckets().is_some();
        if !are_agreed || coverage == Coverage::AllNodes {
            self.merge_members_buckets(coverage).await?;
        }
        // Until a loss is accepted no majority may vote, and what is left has to be saved and restored before that.
        if are_agreed && !self.node.losses.is_ring_frozen() {
            features::newest(&self.node).await.map_err(|refused| self.without_majority(refused))?;
        }
        Ok(())
    }

    /// Names the members that are down. A caller that accepts a partial response goes on after this code.
    fn without_majority(&self, refused: Refused) -> Refused {
        let view = self.node.cluster.view();
        let down = self.membership.with_gossip(|gossip| {
            features::names(view.ring().members().iter().filter(|member| gossip.state(member.id) != PeerState::Up))
        });
        let why = match down {
            Some(down) => format!(
                "only a majority knows all buckets, and there is no answer from {down}: nothing was read or written; \
                 start these nodes, or wait for them"
            ),
            None => refused.message,
        };
        Refused::new(ErrorCode::NotEnoughReplicas, why)
    }

    /// Merges the members' tables of buckets into this node's. Fails if the members that don't answer are so many that
    /// they could have created a bucket and acknowledged writes to it among themselves.
    async fn merge_members_buckets(&self, coverage: Coverage) -> Result<(), Refused> {
        let view = Arc::clone(&self.node.cluster.view());
        let ring = view.ring();
        let members = view.ring().members();
        let answered = join_all(members.iter().map(|member| self.learn_buckets_from(member.id))).await;
        let silent = members.iter().zip(answered).filter(|(_, answered)| !answered);
        let mut silent: Vec<&str> = silent.map(|(member, _)| member.name.as_str()).collect();

        let tolerated = if coverage == Coverage::AllNodes { 0 } else { ring.replicas() / 2 };
        let is_enough = silent.len() <= tolerated && self.node.buckets.are_complete();
        if silent.is_empty() || is_enough {
            return Ok(());
        }
        silent.sort_unstable();
        let why = format!(
            "some buckets may be known only to nodes that don't answer ({}): nothing was read or written; start these \
             nodes, or wait for them",
            silent.join(", ")
        );
        Err(Refused::new(ErrorCode::NotEnoughReplicas, why))
    }

    /// Returns whether the member has answered.
    async fn learn_buckets_from(&self, member: NodeId) -> bool {
        if member == self.node.cluster.me {
            return true;
        }
        let Some(buckets) = self.peers.buckets(member).await else { return false };
        self.membership.on_message(member, buckets);
        true
    }
}

/// The bucket may come from a cluster with a larger N, or of a later release.
fn settings_of(bucket: Bucket, n: u8) -> Result<BucketSettings, Refused> {
    if bucket.is_table() {
        return BucketSettings::table(&bucket.name);
    }
    if bucket.data_type().is_none() {
        BucketMode::try_from(bucket.mode).map_err(|_| unknown_kind())?;
    }
    let r = bucket.r.min(n.into());
    let w = bucket.w.min(n.into());
    BucketSettings::from_wire(&Bucket { r, w, ..bucket }, n)
}

fn dataset_of(PortableTable { name, id, definition, regions, .. }: PortableTable) -> Dataset {
    DynamoDbTable { name, id, definition, regions }.into()
}

pub(super) fn unknown_kind() -> Refused {
    invalid("the dataset is no bucket or table that this node knows", "name one, or upgrade the node")
}

/// An error of the DynamoDB API, as the clients' port reports it.
pub fn api_refusal(error: ApiError) -> Refused {
    let code = match error.name() {
        "ResourceNotFoundException" => ErrorCode::UnknownBucket,
        "ResourceInUseException" => ErrorCode::BucketConflict,
        "ThrottlingException" => ErrorCode::Overloaded,
        "ServiceUnavailable" => ErrorCode::NotEnoughReplicas,
        _ if error == ApiError::from(dynamo_item::Error::MayBeWritten) => ErrorCode::MayBeWritten,
        "InternalServerError" => ErrorCode::Internal,
        _ => ErrorCode::InvalidArgument,
    };
    Refused::new(code, error.message())
}
