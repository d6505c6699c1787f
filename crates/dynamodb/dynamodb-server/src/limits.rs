//! Finds the limits that a call has to keep, and words the refusals as DynamoDB does. The node counts the units.

use dynamo_admission::{Demand, Direction, Limit, LimitId};
use dynamo_table_layer::definition::Billing;
use serde::{Deserialize, Serialize};

use crate::{
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Extra, Result},
};

/// Which throughput in a table's definition limits the table.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TableLimits {
    /// None.
    Ignore,
    /// The `OnDemandThroughput` of a table that pays per request. A client states it only to get a limit, but many
    /// state a small `ProvisionedThroughput` only because `CreateTable` needs one.
    #[default]
    OnDemand,
    /// That, and the `ProvisionedThroughput` of all other tables.
    All,
}

/// The kinds of limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LimitKind {
    /// That of an access key.
    Key,
    /// `ProvisionedThroughput`.
    Provisioned,
    /// `OnDemandThroughput`.
    OnDemand,
}

/// The node's side of the limits, for one call.
pub trait Meter: Sync {
    /// The cluster's setting.
    fn table_limits(&self) -> TableLimits;
    /// The limit of the call's access key.
    fn key_limit(&self, direction: Direction) -> Option<Limit>;
    /// See [`Limits::take`](dynamo_admission::Limits::take).
    ///
    /// # Errors
    /// The position of a limit that is used up.
    fn take(&self, demands: &[(Limit, Demand)]) -> Result<(), usize>;
}

/// What a call is about to do with a table, or with the global index of this number.
#[derive(Clone, Copy)]
pub(crate) struct Need<'a> {
    pub table: &'a Table,
    pub global: Option<usize>,
    pub direction: Direction,
    pub demand: Demand,
}

impl<'a> Need<'a> {
    pub fn to_read(table: &'a Table, is_consistent: bool) -> Self {
        Self { table, global: None, direction: Direction::Read, demand: Demand::Item(1 + u32::from(is_consistent)) }
    }

    /// `size` is that of the item, or of the key if the call does not bring a whole item.
    pub fn to_write(table: &'a Table, size: usize) -> Self {
        let halves = 2 * size.div_ceil(1024).max(1) as u32;
        Self { table, global: None, direction: Direction::Write, demand: Demand::Item(halves) }
    }
}

fn stored(billing: &Billing, direction: Direction, setting: TableLimits) -> Option<(LimitKind, u64)> {
    let (kind, units) = match (billing.provisioned, setting) {
        (Some(units), TableLimits::All) => (LimitKind::Provisioned, units[direction as usize]),
        (None, TableLimits::All | TableLimits::OnDemand) => {
            (LimitKind::OnDemand, billing.on_demand[direction as usize]?)
        }
        _ => return None,
    };
    // DynamoDB takes -1 for no limit.
    Some((kind, units.try_into().ok().filter(|units| *units > 0)?))
}

impl Context<'_> {
    /// Reserves the units of all these needs, or of none. Call it before their first request.
    pub fn take(&self, needs: &[Need<'_>]) -> Result<()> {
        let mut demands = Vec::new();
        let mut subjects = Vec::new();
        for (meter, need) in self.call.meter.iter().flat_map(|meter| needs.iter().map(move |need| (meter, need))) {
            let &Need { table, global, direction, demand } = need;
            let indexes = table.definition.global_indexes.iter().enumerate();
            // A write uses the units of each index that it changes, but only its leader knows which these are.
            let used = indexes.filter(|(number, _)| direction == Direction::Write || Some(*number) == global);
            let of_index = if direction == Direction::Write { Demand::Item(0) } else { demand };
            let own = global.is_none().then_some((None, &table.definition.billing, demand));
            for (index, billing, demand) in
                own.into_iter().chain(used.map(|(_, index)| (Some(&*index.name), &index.billing, of_index)))
            {
                let Some((kind, units)) = stored(billing, direction, meter.table_limits()) else { continue };
                demands.push((Limit { id: LimitId::of_table(&table.name, index, direction), units }, demand));
                subjects.push((kind, need, index));
            }
            if let Some(limit) = meter.key_limit(direction) {
                demands.push((limit, demand));
                subjects.push((
                    LimitKind::Key,
                    need,
                    global.map(|number| &*table.definition.global_indexes[number].name),
                ));
            }
        }
        if let Some(Err(at)) = self.call.meter.filter(|_| !demands.is_empty()).map(|meter| meter.take(&demands)) {
            let (kind, need, index) = subjects[at];
            self.report.lock().exceeded = Some((need.table.name.clone(), kind));
            return Err(self.exceeded(kind, need, index, demands[at].0.units));
        }
        self.note_attempt(needs);
        Ok(())
    }

    #[cold]
    fn exceeded(&self, kind: LimitKind, need: &Need<'_>, index: Option<&str>, units: u64) -> ApiError {
        let table = &need.table.name;
        let direction = format!("{:?}", need.direction);
        let subject =
            index.map_or_else(|| format!("the table {table}"), |index| format!("the index {index} of {table}"));
        let (reason, limit) = match kind {
            LimitKind::Key => ("AccountLimit", "limit of the access key".to_owned()),
            LimitKind::Provisioned => ("ProvisionedThroughput", format!("provisioned throughput of {subject}")),
            LimitKind::OnDemand => ("MaxOnDemandThroughput", format!("maximum on-demand throughput of {subject}")),
        };
        let message = format!(
            "the {limit}, {units} {} units a second, is used up: nothing was read or written; try again later, or \
             raise it",
            direction.to_lowercase()
        );
        let arn = self.arn_scope().table_arn(table);
        let (noun, resource) = index.map_or(("Table", arn.clone()), |index| ("Index", format!("{arn}/index/{index}")));
        let extra = Extra::Throttled { reason: format!("{noun}{direction}{reason}Exceeded"), resource };
        ApiError { extra: Some(Box::new(extra)), ..ApiError::new(ErrorKind::Exceeded(kind), message) }
    }
}
