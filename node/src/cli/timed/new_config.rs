//! The configuration file that `timed init` writes for a node.

use crate::cli::failure::Failure;
use libp2p::Multiaddr;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use timecoin_common::files::create_private;
use timecoin_core::config::Profile;

/// The parts of a configuration file that differ between nodes.
pub struct NodePlan {
    /// Address on which the node listens for peers.
    pub listen_ip: Ipv4Addr,
    /// Port for peers; RPC, metrics and the block explorer have the next three.
    pub port: u16,
    /// Peers besides those of the genesis file.
    pub bootstrap: Vec<Multiaddr>,
    /// The value of `node.prune`.
    pub prune: Option<String>,
    /// The value of `node.archive`.
    pub is_archive: bool,
    /// The values of `validator.name` and `validator.contact`.
    pub(crate) profile: Profile,
}

impl NodePlan {
    /// Returns the plan of a node without a name, which keeps all blocks.
    pub(super) fn plain(listen_ip: Ipv4Addr, port: u16) -> Self {
        Self { listen_ip, port, bootstrap: Vec::new(), prune: None, is_archive: false, profile: Profile::default() }
    }
}

/// Writes `config.toml` into a node's directory.
pub fn write_config(directory: &Path, plan: &NodePlan) -> Result<(), Failure> {
    Ok(create_private(&directory.join("config.toml"), config_text(plan).as_bytes())?)
}

fn config_text(plan: &NodePlan) -> String {
    let NodePlan { listen_ip, port, bootstrap, prune, is_archive, profile } = plan;
    let [name, contact] = [("name", &profile.name), ("contact", &profile.contact)].map(|(key, text)| {
        format!("{}{key} = {}", if text.is_empty() { "#" } else { "" }, toml::Value::from(text.as_str()))
    });
    let history = match prune {
        Some(size) => format!(
            "# The oldest blocks are removed beyond this size. `archive = true` keeps all instead.\nprune = {}\n",
            toml::Value::from(size.as_str())
        ),
        None if *is_archive => "archive = true\n".to_owned(),
        None => String::new(),
    };
    let bootstrap = toml::Value::from(bootstrap.iter().map(ToString::to_string).collect::<Vec<_>>());
    // The other services listen on loopback unless the operator changes that.
    let service = |offset: u16| SocketAddr::new(Ipv4Addr::LOCALHOST.into(), port.saturating_add(offset));
    format!(
        "# A TimeCoin node. Keys that are not here have their defaults: `timed config default` lists all.\n\
         # Relative paths start in the directory of this file.\n\
         \n\
         [node]\n\
         data_dir = \"data\"\n\
         genesis = \"genesis.toml\"\n\
         key_file = \"node.key\"\n\
         {history}\
         \n\
         [network]\n\
         # On 0.0.0.0, this pair also listens on IPv6 if the machine has it.\n\
         listen = [\"/ip4/{listen_ip}/tcp/{port}\", \"/ip4/{listen_ip}/udp/{port}/quic-v1\"]\n\
         # Peers to join through besides those in the genesis file, each ending in /p2p/<peer id>.\n\
         bootstrap = {bootstrap}\n\
         \n\
         [validator]\n\
         # Empty: the node follows and relays, but does not vote.\n\
         key_file = \"validator.key\"\n\
         # Other operators see these beside your key.\n\
         {name}\n\
         {contact}\n\
         \n\
         [rpc]\n\
         listen = \"{}\"\n\
         \n\
         [metrics]\n\
         listen = \"{}\"\n\
         \n\
         [web]\n\
         listen = \"{}\"\n",
        service(1),
        service(2),
        service(3),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_written_configuration_is_valid() {
        let directory = tempfile::tempdir().unwrap();
        let profile = Profile { name: "Al's \"node\" \\ [rpc]".to_owned(), contact: "#ops".to_owned() };
        let plan = NodePlan { profile: profile.clone(), ..NodePlan::plain(Ipv4Addr::UNSPECIFIED, 65_000) };
        write_config(directory.path(), &plan).unwrap();
        let file = Some(directory.path().join("config.toml"));
        let sources = timecoin_core::config::Sources { file, ..Default::default() };
        let config = timecoin_core::config::parse(&timecoin_core::config::load(&sources).unwrap()).unwrap();
        assert_eq!(config.profile, Some(profile));
        assert_eq!(config.listen[0], "/ip4/0.0.0.0/tcp/65000".parse().unwrap());
        assert_eq!(timecoin_core::config::implied_ipv6(&config)[0], "/ip6/::/tcp/65000".parse().unwrap());
        assert_eq!(config.rpc.unwrap().listen, "127.0.0.1:65001".parse().unwrap());
        assert_eq!(config.web.unwrap().listen, "127.0.0.1:65003".parse().unwrap());
    }
}
