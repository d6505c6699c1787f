//! A network namespace for each machine, and a bridge that joins them with this program's namespace.
//!
//! Packets are dropped only where they arrive. A sender would learn at once that its own firewall has dropped one.

use std::net::Ipv4Addr;

use anyhow::Result;

use super::run_line;

const BRIDGE: &str = "machines";
/// The address of this program, and so of all clients.
const CLIENTS: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 254);

/// Dropping it removes the namespaces and the bridge.
#[derive(Debug)]
pub struct Network {
    machines: usize,
}

impl Network {
    pub(super) fn make(machines: usize) -> Result<Self> {
        run_line(&format!("ip link add name {BRIDGE} type bridge"))?;
        let mut network = Self { machines: 0 };
        run_line(&format!("ip address add {CLIENTS}/24 dev {BRIDGE}"))?;
        run_line(&format!("ip link set dev {BRIDGE} up"))?;
        for machine in 0..machines {
            let name = name(machine);
            run_line(&format!("ip netns add {name}"))?;
            run_line(&format!("ip link add name {name} type veth peer name eth0 netns {name}"))?;
            network.machines += 1;
            run_line(&format!("ip link set dev {name} master {BRIDGE} up"))?;
            run_in(machine, &format!("ip address add {}/24 dev eth0", Self::host(machine)))?;
            run_in(machine, "ip link set dev eth0 up")?;
            run_in(machine, "ip link set dev lo up")?;
        }
        Ok(network)
    }

    /// The address of a machine.
    pub fn host(machine: usize) -> Ipv4Addr {
        Ipv4Addr::new(10, 77, 0, machine as u8 + 1)
    }

    /// The file of a machine's namespace.
    pub(super) fn namespace(machine: usize) -> String {
        format!("/run/netns/{}", name(machine))
    }

    /// Drops all packets from one machine to another.
    ///
    /// # Errors
    /// `iptables` refuses. The same holds for the other methods.
    pub fn cut(&self, from: usize, to: usize) -> Result<()> {
        run_in(to, &format!("iptables -A INPUT -s {} -j DROP", Self::host(from)))
    }

    /// Drops this share of the packets that a machine receives, and of those that it sends. Its port `spared` loses
    /// none.
    pub fn lose(&self, machine: usize, percent: u8, spared: Option<u16>) -> Result<()> {
        if let Some(port) = spared {
            run_in(machine, &format!("iptables -A INPUT -p tcp --dport {port} -j ACCEPT"))?;
            run_line(&format!("iptables -A INPUT -p tcp --sport {port} -j ACCEPT"))?;
        }

        let some = format!("-m statistic --mode random --probability {} -j DROP", f64::from(percent) / 100.0);
        run_in(machine, &format!("iptables -A INPUT -i eth0 {some}"))?;
        let drop_sent = format!("iptables -A INPUT -s {} {some}", Self::host(machine));
        for other in (0..self.machines).filter(|other| *other != machine) {
            run_in(other, &drop_sent)?;
        }
        run_line(&drop_sent)
    }

    /// Drops no more packets.
    pub(super) fn heal(&self) -> Result<()> {
        for machine in 0..self.machines {
            run_in(machine, "iptables -F INPUT")?;
        }
        run_line("iptables -F INPUT")
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        // The kernel removes the interfaces of a namespace only later, and the next network needs their names.
        let machines = (0..self.machines).map(name);
        let lines = machines.flat_map(|name| [format!("ip link delete dev {name}"), format!("ip netns delete {name}")]);
        for line in lines.chain([format!("ip link delete dev {BRIDGE}")]) {
            if let Err(error) = run_line(&line) {
                dynamo_output::errln!("{error:#}");
            }
        }
    }
}

/// The name of a machine's namespace, and of its port of the bridge.
fn name(machine: usize) -> String {
    format!("machine-{}", machine + 1)
}

fn run_in(machine: usize, line: &str) -> Result<()> {
    run_line(&format!("nsenter --net={} {line}", Network::namespace(machine)))
}
