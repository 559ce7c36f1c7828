//! A program starts a node from a configuration, as `timed` does.

use std::path::Path;
use std::time::Duration;
use timecoin_core::config::{ConfigError, Effective, GenesisFile, Sources, load};
use timecoin_core::node::{NodeBuilder, NodeError};
use timecoin_protocol::bounds::BOND_UNITS_MIN;
use timecoin_testkit::{bond, devnet, key};

fn configuration(home: &Path, further: &str) -> Effective {
    let ports = "network.listen = ['/ip4/127.0.0.1/tcp/0']\nrpc.listen = '127.0.0.1:0'\nweb.enabled = false";
    let file = home.join("config.toml");
    std::fs::write(&file, format!("{ports}\nmetrics.listen = '127.0.0.1:0'\n{further}")).unwrap();
    load(&Sources { file: Some(file), ..Sources::default() }).unwrap()
}

fn write_genesis(home: &Path) {
    let genesis = devnet("builder", 10, [bond(key(1, 0).public(), BOND_UNITS_MIN)]);
    let file = GenesisFile::new(genesis);
    std::fs::write(home.join("genesis.toml"), file.to_toml().unwrap()).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_builder_restarts_its_node_with_its_settings_and_ports() {
    let home = tempfile::tempdir().unwrap();
    write_genesis(home.path());
    let effective = configuration(home.path(), &format!("metrics.watch = ['berlin={}']", key(1, 0).public()));
    let mut builder = NodeBuilder::from_config(&effective).unwrap();
    let first = builder.start().await.unwrap();
    builder.listen_as(&first);
    let (addresses, rpc) = (first.addresses.clone(), first.rpc);
    assert!(first.stop(Duration::from_secs(60)).await);

    let second = builder.start().await.unwrap();
    assert_eq!((&second.addresses, second.rpc), (&addresses, rpc));
    assert_eq!(second.view.watched.load()[0].name, "berlin");
    assert!(matches!(builder.start().await, Err(NodeError::Start(_))), "the data directory is in use");
    assert!(second.stop(Duration::from_secs(60)).await);
}

#[test]
fn a_builder_reports_missing_files() {
    let home = tempfile::tempdir().unwrap();
    let effective = configuration(home.path(), "validator.key_file = 'lost.key'");
    assert!(matches!(NodeBuilder::from_config(&effective), Err(NodeError::Config(ConfigError::NoGenesis(_)))));
    write_genesis(home.path());
    assert!(matches!(NodeBuilder::from_config(&effective), Err(NodeError::Key(_))));
}
