//! Searches for a seed that takes certain branches, to replace one that has drifted.

use dynamo_output::outln;
use dynamo_sim::{Plan, TraceMode};

use super::{Args, one, report};

/// Runs one seed after the other. Returns true at the first that takes all branches, and false at one that fails.
pub fn run(args: &Args) -> Result<bool, String> {
    let (first, end) = args.seeds.expect("--reaching requires --seeds");
    let branches = args.reaching.join(" and ");
    for seed in first..end {
        let plan = Plan { seed, ..one::plan(args, seed)? };
        let result = dynamo_sim::run(&plan, TraceMode::No, args.variant());
        if result.violation.is_some() {
            report::one(&plan, &result);
            return Ok(false);
        }
        if args.reaching.iter().all(|branch| result.coverage.has(branch)) {
            outln!("seed {seed} ({}) takes {branches}", plan.scenario);
            return Ok(true);
        }
    }
    outln!("no seed of {first}..{end} takes {branches}: try more seeds, or edit the plan");
    Ok(false)
}
