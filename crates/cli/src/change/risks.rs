//! Flags by which the user accepts what a change may lose.

use clap::Args;

/// The flags.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Args)]
pub struct AcceptedRisks {
    /// Accept fewer nodes, or fewer zones, than N
    #[arg(long)]
    pub allow_fewer_than_n: bool,
    /// Accept the loss of acknowledged writes held only by nodes that are down for good, or whose disks were
    /// emptied and are not filled again; without this such a change is refused, or waits
    #[arg(long)]
    pub accept_loss: bool,
}

impl AcceptedRisks {
    /// The flags that are set, each with a leading blank.
    pub fn flags(self) -> String {
        let mut flags = String::new();
        if self.allow_fewer_than_n {
            flags += " --allow-fewer-than-n";
        }
        if self.accept_loss {
            flags += " --accept-loss";
        }
        flags
    }
}
