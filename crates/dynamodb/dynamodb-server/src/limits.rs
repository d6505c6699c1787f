//! Finds the limits that a call has to keep, and words the refusals as DynamoDB does. The node counts the units.
//!
//! Demands are in halves of capacity units, because an eventually consistent read costs half a unit.

use dynamo_admission::{Demand, Direction, Limit, LimitId};
use dynamo_table_layer::definition::{Extensions, Units};
use serde::{Deserialize, Serialize};

use crate::{
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Extra, Result},
};

/// A write costs one capacity unit for each started piece of this size.
pub(crate) const WRITE_UNIT_BYTES: usize = 1024;
/// So does a consistent read.
pub(crate) const READ_UNIT_BYTES: usize = 4096;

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
    /// That of an access key, of a role, or of their grant.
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
    /// The limit of the call's access key or role.
    fn key_limit(&self, direction: Direction) -> Option<Limit>;
    /// The limit of the caller's grant.
    fn grant_limit(&self, direction: Direction) -> Option<Limit>;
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
        let halves = 2 * size.div_ceil(WRITE_UNIT_BYTES).max(1) as u32;
        Self { table, global: None, direction: Direction::Write, demand: Demand::Item(halves) }
    }
}

fn in_direction<T: Copy>(units: Units<T>, direction: Direction) -> T {
    match direction {
        Direction::Read => units.read,
        Direction::Write => units.write,
    }
}

/// The limit that a table's or an index's definition sets, in units a second.
fn defined_limit(extensions: &Extensions, direction: Direction, setting: TableLimits) -> Option<(LimitKind, u64)> {
    let (kind, units) = match (extensions.provisioned, setting) {
        (Some(units), TableLimits::All) => (LimitKind::Provisioned, in_direction(units, direction)),
        (None, TableLimits::All | TableLimits::OnDemand) => {
            (LimitKind::OnDemand, in_direction(extensions.on_demand, direction)?)
        }
        _ => return None,
    };
    // DynamoDB takes -1 for no limit.
    Some((kind, units.try_into().ok().filter(|units| *units > 0)?))
}

/// The limits that apply to a call's needs.
#[derive(Default)]
struct Reservation<'a> {
    demands: Vec<(Limit, Demand)>,
    /// What each of these limits is of, for the message.
    subjects: Vec<LimitSubject<'a>>,
}

#[derive(Clone, Copy)]
struct LimitSubject<'a> {
    kind: LimitKind,
    need: &'a Need<'a>,
    index: Option<&'a str>,
    is_of_grant: bool,
}

impl<'a> Reservation<'a> {
    /// Adds the limits of a need's table, of its indexes, of the caller and of its grant.
    fn add(&mut self, meter: &dyn Meter, need: &'a Need<'a>) {
        let &Need { table, global, direction, demand } = need;
        let indexes = &table.definition.global_indexes;
        if global.is_none() {
            self.add_defined(meter, need, None, &table.definition.extensions, demand);
        }
        for (number, index) in indexes.iter().enumerate() {
            if direction == Direction::Write {
                // A write uses the units of each index that it changes, but only its leader knows which these are. So
                // it only needs each index to have some left.
                self.add_defined(meter, need, Some(&index.name), &index.extensions, Demand::Item(0));
            } else if global == Some(number) {
                self.add_defined(meter, need, Some(&index.name), &index.extensions, demand);
            }
        }
        for (limit, is_of_grant) in [(meter.key_limit(direction), false), (meter.grant_limit(direction), true)] {
            let Some(limit) = limit else { continue };
            let index = global.map(|number| indexes[number].name.as_str());
            self.demands.push((limit, demand));
            self.subjects.push(LimitSubject { kind: LimitKind::Key, need, index, is_of_grant });
        }
    }

    fn add_defined(
        &mut self,
        meter: &dyn Meter,
        need: &'a Need<'a>,
        index: Option<&'a str>,
        extensions: &Extensions,
        demand: Demand,
    ) {
        let Some((kind, units)) = defined_limit(extensions, need.direction, meter.table_limits()) else { return };
        self.demands.push((Limit { id: LimitId::of_table(&need.table.name, index, need.direction), units }, demand));
        self.subjects.push(LimitSubject { kind, need, index, is_of_grant: false });
    }
}

impl Context<'_> {
    /// Reserves the units of all these needs, or of none. Call it before their first request.
    pub fn reserve_units(&self, needs: &[Need<'_>]) -> Result<()> {
        if let Some(meter) = self.call.meter {
            let mut reservation = Reservation::default();
            for need in needs {
                reservation.add(meter, need);
            }
            let Reservation { demands, subjects } = reservation;
            if !demands.is_empty()
                && let Err(position) = meter.take(&demands)
            {
                let subject = subjects[position];
                let (limit, _) = &demands[position];
                self.report.lock().exceeded = Some((subject.need.table.name.clone(), subject.kind));
                return Err(self.exceeded(subject, limit.units));
            }
        }
        self.note_attempt(needs);
        Ok(())
    }

    #[cold]
    fn exceeded(&self, LimitSubject { kind, need, index, is_of_grant }: LimitSubject<'_>, units: u64) -> ApiError {
        let table = &need.table.name;
        let direction = format!("{:?}", need.direction);
        let subject =
            index.map_or_else(|| format!("the table {table}"), |index| format!("the index {index} of {table}"));
        let (reason, limit) = match kind {
            LimitKind::Key if is_of_grant => ("AccountLimit", "limit of the namespace's grant".to_owned()),
            LimitKind::Key => ("AccountLimit", "limit of the access key or role".to_owned()),
            LimitKind::Provisioned => ("ProvisionedThroughput", format!("provisioned throughput of {subject}")),
            LimitKind::OnDemand => ("MaxOnDemandThroughput", format!("maximum on-demand throughput of {subject}")),
        };
        let message = format!(
            "the {limit}, {units} {} units a second, is used up: nothing was read or written; try again later, or \
             raise it",
            direction.to_lowercase()
        );
        let arn = self.arn_scope().table_arn(table);
        let (noun, resource) = match index {
            Some(index) => ("Index", format!("{arn}/index/{index}")),
            None => ("Table", arn),
        };
        let extra = Extra::Throttled { reason: format!("{noun}{direction}{reason}Exceeded"), resource };
        ApiError { extra: Some(Box::new(extra)), ..ApiError::new(ErrorKind::Exceeded(kind), message) }
    }
}
