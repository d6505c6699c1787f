//! Makes one run, from a seed or a file.

use std::fs;

use dynamo_sim::{Plan, Scenario, TraceMode};

use super::{Args, Output, report};

/// Makes the run. Returns true if no violation was found.
pub fn run(args: &Args) -> Result<bool, String> {
    let plan = plan(args, args.seed.unwrap_or(0))?;
    if let Some(path) = &args.keep {
        fs::write(path, plan.to_yaml()).map_err(|error| format!("{} was not written: {error}", path.display()))?;
    }
    let trace_mode = if args.trace { TraceMode::Printed } else { TraceMode::No };
    let result = dynamo_sim::run(&plan, trace_mode, args.variant());
    match args.output {
        Output::Text => report::one(&plan, &result),
        Output::Json => report::one_json(&plan, &result),
    }
    if args.coverage {
        report::coverage(&result.coverage);
    }
    Ok(result.violation.is_none())
}

/// The plan of --replay, or else that of the seed.
pub fn plan(args: &Args, seed: u64) -> Result<Plan, String> {
    if let Some(path) = &args.replay {
        let text = fs::read_to_string(path).map_err(|error| format!("{} can't be read: {error}", path.display()))?;
        return Plan::from_yaml(&text).map_err(|error| format!("{} is no run: {error}", path.display()));
    }
    Ok(args.scenario()?.unwrap_or_else(|| Scenario::of_seed(seed)).plan(seed))
}
