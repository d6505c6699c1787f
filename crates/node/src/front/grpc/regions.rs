//! Serves the replicators of this region and of others, and `dynamo region` (`regions.proto`).

use std::{sync::Arc, time::Duration};

use backon::{ConstantBuilder, Retryable};
use bytes::Bytes;
use dynamo_admission::{Cost, Intent, Kind, Right};
use dynamo_dynamodb_server::{
    ApiError, BoxFuture,
    regions::{self, RegionStatus, RejoinCall},
};
use dynamo_item::{Error, codec::Codec};
use dynamo_table_layer::regions::{
    Event,
    calls::{LinkCall, LocalCall},
    former::Differences,
    receiving::LinkAdmission,
};
use dynamo_wire::v1::{RegionMessage, RegionOrder, region_order::Order, regions_server::Regions};
use tonic::{Request, Response, Status};

use super::admitted;
use crate::{
    dynamodb::NodeApi,
    front::{self, Permit, Principal, Refusal},
    local_node::LocalNode,
    records::api_refusal,
    requests::reply::status,
};

/// Room for a batch, or for the heartbeat of a region with the most tables.
pub const MESSAGE_BYTES: usize = 16 << 20;

/// A write that gets no turn asks again. If it failed, the link would repeat its whole batch.
const ADMISSION_RETRIES: ConstantBuilder =
    ConstantBuilder::new().with_delay(Duration::from_millis(250)).with_max_times(20);

/// Serves `dynamo.v1.Regions`. Reading the logs does not yield to clients, because their writes make that work.
pub struct RegionsService(pub Arc<NodeApi>);

/// Gives another region's writes the fair share of one caller.
struct FairLinkAdmission<'a> {
    node: &'a Arc<LocalNode>,
    principal: &'a Arc<Principal>,
}

impl LinkAdmission for FairLinkAdmission<'_> {
    fn admit<'a>(&'a self, table: &'a str, items: usize, bytes: usize) -> BoxFuture<'a, Result<Box<dyn Send>, Error>> {
        Box::pin(async move {
            let intent = Intent { cost: Cost::of(items, 0, bytes), ..Intent::new("receive", Kind::Bulk, table) };
            let admit = || front::admit(self.node, self.principal, intent);
            match admit.retry(ADMISSION_RETRIES).when(|refusal| matches!(refusal, Refusal::Overloaded)).await {
                Ok(permit) => Ok(Box::new(permit) as Box<dyn Send>),
                Err(Refusal::Overloaded) => Err(Error::Overloaded),
                Err(Refusal::Stopping | Refusal::Denied(_)) => Err(Error::NotReady),
            }
        })
    }
}

type RpcResult = Result<Response<RegionMessage>, Status>;

fn to_response(result: Result<Bytes, ApiError>) -> RpcResult {
    result.map(|body| Response::new(RegionMessage { body })).map_err(|error| status(api_refusal(error)))
}

/// Only a caller that could scan the tables gets the keys of the items that differ.
fn status_to_json(mut status: RegionStatus, reads_tables: bool) -> Bytes {
    if !reads_tables {
        let flows = status.site.iter_mut().flat_map(|site| &mut site.links).flat_map(|link| &mut link.tables);
        for check in flows.filter_map(|flow| flow.check.as_mut()) {
            check.examples.clear();
        }
    }
    serde_json::to_vec(&status).expect("a status is JSON").into()
}

impl RegionsService {
    async fn serve_rejoin(&self, permit: &Permit, message: RegionMessage) -> Result<Bytes, ApiError> {
        let (ref table, call): (String, RejoinCall) = self.decode_call(message)?;
        let scans = &self.0.node.scans;
        permit.note_dataset(table);
        match call {
            RejoinCall::Begin { .. } => permit.note_change("rejoin".to_owned()),
            RejoinCall::Release(_) => permit.note_change("delete the copy from before a rejoin".to_owned()),
            RejoinCall::Keep => permit.note_change("keep a split table".to_owned()),
            RejoinCall::Compare { .. } => {
                permit.note_bulk(table);
                scans.wait().await;
            }
        }
        let body = regions::serve_rejoin(self.0.database(), &self.0.background(), table, call).await?;
        // A comparison reads both copies.
        scans.charge(Differences::decode(body.clone()).map_or(0, |page| 2 * page.read_bytes as usize));
        Ok(body)
    }

    async fn serve_replicator(&self, permit: &Permit, message: RegionMessage) -> Result<Bytes, ApiError> {
        let scans = &self.0.node.scans;
        let call = self.decode_call(message)?;
        // A copy shares the background rate of scans.
        let is_copy = matches!(call, LocalCall::Scan { .. });
        if is_copy {
            scans.wait().await;
        }
        if let LocalCall::Decide { table: (name, _), event } = &call {
            permit.note_dataset(name);
            permit.note_change(event.0.summary());
        }

        let body = regions::serve_local(self.0.database(), &self.0.background(), call).await?;
        scans.charge(if is_copy { body.len() } else { 0 });
        Ok(body)
    }

    async fn serve_link(&self, permit: &Permit, message: RegionMessage) -> Result<Bytes, ApiError> {
        let call: LinkCall = self.decode_call(message)?;
        let tables = call.tables_of_items().join(",");
        if !tables.is_empty() {
            permit.note_bulk(&tables);
        }

        let admission = FairLinkAdmission { node: &self.0.node, principal: permit.principal() };
        let note_change = |change| permit.note_change(change);
        regions::serve_link(self.0.api(), &self.0.background(), call, &admission, &note_change).await
    }

    /// Also refuses the call if the node does not serve.
    fn decode_call<T: Codec>(&self, RegionMessage { body }: RegionMessage) -> Result<T, ApiError> {
        if !self.0.is_serving() {
            return Err(ApiError::unavailable("the node is starting or stopping: nothing was read or written"));
        }
        let unknown = "the node does not know the replicator's call: nothing was read or written; upgrade it";
        T::decode(body).ok_or_else(|| ApiError::validation(unknown))
    }
}

#[tonic::async_trait]
impl Regions for RegionsService {
    async fn describe(&self, request: Request<RegionMessage>) -> RpcResult {
        let (permit, _) = admitted(request);
        let status = regions::status(self.0.database(), &self.0.background()).await;
        let reads_tables =
            permit.principal().caller.rights.have(Right::Backup) && self.0.node.front.check_tables().is_ok();
        to_response(status.map(|status| status_to_json(status, reads_tables)))
    }

    async fn order(&self, request: Request<RegionOrder>) -> RpcResult {
        let (permit, RegionOrder { table, order }) = admitted(request);
        let (what, event) = match order {
            Some(Order::Remove(region)) => (format!("remove {region:.32} by force"), Event::Remove(region)),
            Some(Order::Repair(_)) => ("repair".to_owned(), Event::Restart(None)),
            Some(Order::Check(_)) => ("check".to_owned(), Event::Check),
            None => return Err(Status::invalid_argument("the node does not know the order: nothing was changed")),
        };
        permit.note_dataset(&table);
        permit.note_change(what);
        let ordered = regions::apply_admin_event(self.0.database(), &self.0.background(), &table, &event).await;
        to_response(ordered.map(|()| Bytes::new()))
    }

    async fn rejoin(&self, request: Request<RegionMessage>) -> RpcResult {
        let (permit, message) = admitted(request);
        to_response(self.serve_rejoin(&permit, message).await)
    }

    async fn replicate(&self, request: Request<RegionMessage>) -> RpcResult {
        let (permit, message) = admitted(request);
        to_response(self.serve_replicator(&permit, message).await)
    }

    async fn link(&self, request: Request<RegionMessage>) -> RpcResult {
        let (permit, message) = admitted(request);
        to_response(self.serve_link(&permit, message).await)
    }
}

#[cfg(test)]
mod tests {
    use dynamo_table_layer::regions::records::{Check, LinkReport, Site};
    use serde_json::json;

    use super::*;

    #[test]
    fn the_keys_that_differ_are_shown_only_to_a_role_that_could_scan_them() {
        let flow = json!({
            "table": "t", "id": 1, "state": "sending", "lag_ms": 0, "backlog": 0, "copied_percent": 0,
            "copied_items": 0, "check": Check { examples: vec!["alice".to_owned()], ..Check::default() },
        });
        for is_shown in [false, true] {
            let link = LinkReport { tables: vec![serde_json::from_value(flow.clone()).unwrap()], ..Default::default() };
            let site = Some(Site { links: vec![link], ..Site::default() });
            let json = status_to_json(RegionStatus { site, ..RegionStatus::default() }, is_shown);
            assert_eq!(String::from_utf8_lossy(&json).contains("alice"), is_shown);
        }
    }
}
