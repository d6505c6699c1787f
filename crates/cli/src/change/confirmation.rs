//! Flags by which the user accepts what a change may lose.

use clap::Args;

/// The flags.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Args)]
pub struct Meant {
    /// Accept fewer nodes, or fewer zones, than N
    #[arg(long)]
    pub allow_fewer_than_n: bool,
    /// Accept the loss of acknowledged writes held only by nodes that are down for good, or whose disks were
    /// emptied and are not filled again; without this such a change is refused, or waits
    #[arg(long)]
    pub accept_loss: bool,
}

impl Meant {
    /// The flags that are set, each with a leading blank.
    pub fn flags(self) -> String {
        let flag = |said: bool, flag: &'static str| if said { flag } else { "" };
        [flag(self.allow_fewer_than_n, " --allow-fewer-than-n"), flag(self.accept_loss, " --accept-loss")].concat()
    }
}
