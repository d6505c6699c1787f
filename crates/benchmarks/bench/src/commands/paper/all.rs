//! Runs all of the paper's experiments, one after the other.

use anyhow::Result;
use clap::{FromArgMatches, Subcommand};

use super::{
    Experiment, Output, Results,
    measured::{Measured, Rate},
};

/// All of them, each with its own flags' defaults but for these (loads real nodes)
#[derive(Debug, Clone, clap::Args)]
pub struct Command {
    #[command(flatten)]
    pub measured: Measured,
    #[command(flatten)]
    pub rate: Rate,
    /// Of what is computed
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub seed: u64,
}

impl Command {
    /// Runs the experiments. If one fails, the results of those before it are kept.
    pub async fn run(&self, output: &Output) -> Result<Results> {
        let mut all = Results::default();
        for name in ["fig4", "fig5", "fig6", "fig8", "table2", "versions"] {
            // Boxed, because this command is itself one of the experiments.
            let results = Box::pin(self.experiment(name)?.run(output.clone())).await?;
            all.rows.extend(results.rows);
            all.text += &format!("{name}\n\n{}\n", results.text);
        }
        Ok(all)
    }

    /// An experiment with its own defaults, and with the flags that were given here.
    fn experiment(&self, name: &str) -> Result<Experiment> {
        let command = Experiment::augment_subcommands(clap::Command::new("paper"));
        let mut experiment = Experiment::from_arg_matches(&command.try_get_matches_from(["paper", name])?)?;
        match &mut experiment {
            Experiment::Fig4(flags) | Experiment::Fig5(flags) => {
                flags.measured = self.measured.clone();
                flags.rate = self.rate;
            }
            Experiment::Table2(flags) => {
                flags.measured = self.measured.clone();
                flags.rate = self.rate;
            }
            Experiment::Versions(flags) => flags.measured = self.measured.clone(),
            Experiment::Fig6(flags) => flags.seed = self.seed,
            Experiment::Fig8(flags) => flags.seed = self.seed,
            Experiment::All(_) => unreachable!("`all` does not run itself"),
        }
        Ok(experiment)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Cli {
        #[command(subcommand)]
        experiment: Experiment,
    }

    fn all(flags: &str) -> Command {
        match Cli::try_parse_from(["paper", "all"].into_iter().chain(flags.split(' '))).unwrap().experiment {
            Experiment::All(command) => command,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn each_is_told_what_was_said_and_keeps_its_own_defaults() {
        let all = all("--rate 77 --keys 5 --seed 9 --busy");
        let Experiment::Fig5(fig5) = all.experiment("fig5").unwrap() else { panic!() };
        assert_eq!(
            (fig5.rate.per_s, fig5.measured.keys.count, fig5.measured.loading.busy, fig5.every),
            (77, 5, true, 10)
        );
        let Experiment::Table2(table2) = all.experiment("table2").unwrap() else { panic!() };
        assert_eq!((table2.rate.per_s, table2.measured.keys.count, table2.nodes), (77, 5, 6));
        let Experiment::Versions(versions) = all.experiment("versions").unwrap() else { panic!() };
        assert_eq!((versions.measured.keys.count, versions.editors, versions.skew), (5, 32, vec![0.0, 0.9]));
        let Experiment::Fig6(fig6) = all.experiment("fig6").unwrap() else { panic!() };
        assert_eq!((fig6.seed, fig6.keys), (9, 1_000_000));
        let Experiment::Fig8(fig8) = all.experiment("fig8").unwrap() else { panic!() };
        assert_eq!((fig8.seed, fig8.samples), (9, 25));
    }
}
