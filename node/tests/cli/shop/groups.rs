//! Money under several keys: the guide, and the mishaps of set-up, signing and sending.

use crate::page::{scripts, section};
use crate::shop::net::{ANN, Net, RICH, SHOP, TIME, by, key, owner};
use crate::shop::proxy::hoarder;
use crate::shop::signers::{SIGNERS, TOKEN_PROGRAMS, sh, shell, start_agent_and_token, write_signer};
use serde_json::{Value, json};
use timecoin_client::wallet::Draft;
use timecoin_common::files::read_key;
use timecoin_harness::{Process, Ran, has_programs, run, until};
use timecoin_protocol::address::{Owner, address_text};
use timecoin_protocol::block::CommittedBlock;
use timecoin_protocol::codec::{decode, encode};
use timecoin_protocol::group::{ABSENT, Entry, Group, member_digest};
use timecoin_protocol::keys::{PublicKey, Signature};
use timecoin_protocol::transaction::{Lock, Output, Transaction, TransactionBody, spend_digest};

const PAGE: &str = include_str!("../../../docs/GROUPS.md");
/// The numbers of the members' keys. No other test money belongs to them.
pub const MEMBERS: [u16; 3] = [11, 12, 13];

fn group_of(need: usize, numbers: impl IntoIterator<Item = u16>) -> Group {
    let mut members: Vec<PublicKey> = numbers.into_iter().map(|number| key(number).public()).collect();
    members.sort();
    Group::new(need, members).unwrap()
}

/// Makes the wallet `team.json`, pays it three coins of 2,000 TIME, and returns its address.
pub fn found(net: &Net, need: usize, numbers: impl IntoIterator<Item = u16>) -> String {
    let mut line = format!("wallet group team.json --network devnet --need {need}");
    for number in numbers {
        std::fs::write(net.path(&format!("{number}.pub")), format!("public:{}", key(number).public())).unwrap();
        line.push_str(&format!(" {number}.pub"));
    }
    net.cli(&line).ok();
    let address = team(net, "address").first_line();
    for coin in 0..3 {
        net.send(RICH, &address, &format!("2000 --id {coin}"));
    }
    address
}

/// Returns a network under rule set 4 with a funded group of two of three, and its address.
fn with_team() -> (Net, String) {
    let net = Net::new();
    let address = found(&net, 2, MEMBERS);
    (net, address)
}

pub fn team(net: &Net, line: &str) -> Ran {
    net.cli(&format!("--keystore team.json {}", line.replace("PAYEE", &net.address(SHOP))))
}

pub fn sign(net: &Net, number: u16, file: &str) -> Ran {
    net.cli(&format!("{} sign {file} --yes", by(number)))
}

/// Signs a file with the first two members, and submits it.
pub fn complete(net: &Net, file: &str) -> Ran {
    sign(net, MEMBERS[0], file).ok();
    sign(net, MEMBERS[1], file).ok();
    team(net, &format!("submit {file}"))
}

fn read(net: &Net, file: &str) -> Transaction {
    std::fs::read_to_string(net.path(file)).unwrap().parse::<Draft>().unwrap().transactions()[0].clone()
}

/// Writes a copy of `pay.json` with another transaction.
fn forge(net: &Net, file: &str, body: TransactionBody, slots: Vec<Signature>) {
    let mut draft: Value = serde_json::from_slice(&std::fs::read(net.path("pay.json")).unwrap()).unwrap();
    draft["transactions"] = json!([hex::encode(encode(&Transaction::new(body, slots)))]);
    std::fs::write(net.path(file), draft.to_string()).unwrap();
}

fn paid(net: &Net) -> u64 {
    net.money(&net.address(SHOP))
}

#[test]
fn the_guide_pays_bonds_earns_and_moves_to_a_new_group() {
    if !has_programs(&TOKEN_PROGRAMS) {
        return;
    }
    // The second validator has no bond until the group makes one.
    let net = Net::with(|genesis| _ = genesis.outputs.remove(1));
    let _validator = Process::start(net.timed(2).args(["--bootstrap", &net.peer]));
    std::os::unix::fs::symlink(SIGNERS, net.path("signers")).unwrap();
    let _agent = start_agent_and_token(&net, "ben dan");
    let validator = read_key(&net.path("net/node-2/validator.key")).unwrap().public();
    let follow = |heading: &str, index: usize| {
        // The members agree to what `sign` shows.
        let script = scripts(section(PAGE, heading))[index].replace(" sign ", " sign --yes ");
        let script = script.replace("validator.key", "net/node-2/validator.key");
        run(shell(&net, &script).env("TIME_CLI_PASSPHRASE_FILE", "passphrase").env("KEY", validator.to_string())).ok()
    };
    let balance = |wallet: &str| net.cli(&format!("--json --keystore {wallet} balance")).json();
    follow("1. Exchange public keys", 0);
    follow("1. Exchange public keys", 1);
    let address = team(&net, "address").first_line();
    net.send(RICH, &address, "1500");
    assert!(follow("2. Make a test payment", 0).out.contains("1 of 2 signatures"));

    let members = [
        "--keystore ann.json --passphrase-file passphrase",
        "--signer signers/ssh_agent.py",
        "--signer signers/pkcs11.py",
    ];
    for (round, first) in members.iter().enumerate() {
        team(&net, &format!("send PAYEE 1 --id {round} --unsigned {round}.json")).ok();
        let sign_as = |member| sh(&net, &format!("time-cli {member} sign {round}.json --yes")).ok();
        sign_as(first);
        assert!(sign_as(first).err.contains("signed already"));
        team(&net, &format!("submit {round}.json")).fails_with("1 of 2 signatures");
        sign_as(&members[(round + 1) % 3]);
        team(&net, &format!("submit {round}.json")).ok();
    }
    assert_eq!(paid(&net), 4 * TIME);

    follow("3. Bond", 0);
    assert_eq!(balance("team.json")["bonded"], 1_000 * TIME);
    until("a reward", || balance("team.json")["spendable"].as_u64() > Some(496 * TIME));

    sh(&net, "rm -r tokens").ok();
    follow("4. Replace a lost key", 0);
    follow("4. Replace a lost key", 1);
    assert_eq!(balance("team.json")["bonded"], 0);
    let checked = follow("Check that it worked", 0).out;
    assert!(checked.contains("2 of 3") && checked.contains("spendable"), "{checked}");
    until("the end of the unbonding time", || balance("new.json")["spendable"].as_u64() > Some(1_495 * TIME));
    let by_ben_and_dan = "ssh-add dan; time-cli --keystore new.json send $PAYEE 1400 --unsigned new-pay.json
        for member in 1 2; do time-cli --signer signers/ssh_agent.py sign new-pay.json --yes; done
        time-cli --keystore new.json submit new-pay.json";
    sh(&net, by_ben_and_dan).ok();
    assert_eq!(paid(&net), 1_404 * TIME);

    follow("4. Replace a lost key", 2);
    assert_eq!(net.cli("--keystore restored.json address").first_line(), address);
}

#[test]
fn members_that_are_repeated_groups_no_keys_or_of_small_order_are_refused() {
    let net = Net::new();
    let address = found(&net, 2, MEMBERS);
    let group = |rest: &str| net.cli(&format!("wallet group other.json --network devnet {rest}"));
    for (content, cause) in [
        (format!("public:{}", key(11).public()).to_uppercase(), "11.pub and bad.pub have the same key"),
        (std::fs::read_to_string(net.path("team.json")).unwrap(), "the key of a group"),
        (format!("public:{}", group_of(1, MEMBERS).key()), "the key of a group"),
        (format!("public:{}", "00".repeat(32)), "no secret key has this public key"),
        (format!("public:{}", "02".repeat(32)), "no secret key has this public key"),
        (address.clone(), "no public key"),
        (key(14).public().to_string(), "may be a secret key"),
    ] {
        std::fs::write(net.path("bad.pub"), content).unwrap();
        group("--need 2 11.pub 12.pub bad.pub").fails_with(cause);
    }
    group("--need 0 11.pub 12.pub").fails_with("1 to 2");
    group("--need 3 11.pub 12.pub").fails_with("1 to 2");
    group("--need 1 11.pub").fails_with("--public-key");
    net.cli("--keystore main.json wallet create --network mainnet").ok();
    net.cli("--keystore main.json wallet export main.pub --keys 1").ok();
    group("--need 1 11.pub main.json").fails_with("wallet export");
    group("--need 1 11.pub main.pub").fails_with("Mainnet");
    assert!(group("--need 2 13.pub 11.pub 12.pub").ok().out.contains(&address), "the order does not matter");

    let file = std::fs::read_to_string(net.path("team.json")).unwrap();
    std::fs::write(net.path("team.json"), file.replace("\"need\": 2", "\"need\": 1")).unwrap();
    team(&net, "balance").fails_with("do not match");
}

#[test]
fn before_rule_set_4_the_money_is_frozen_and_every_command_says_so() {
    // The first epoch outlasts the test.
    let net = Net::with(|genesis| {
        genesis.begin_with(timecoin_protocol::rules::RuleSet::PRESENCE);
        (genesis.params.epoch_blocks, genesis.params.unbonding_blocks) = (10_000, 30_000);
    });
    let address = found(&net, 2, MEMBERS);
    let made = net.cli("wallet group main.json --network mainnet --need 2 11.pub 12.pub").ok().err;
    assert!(made.contains("2027-04-01") && made.contains("one lost key"), "{made}");
    assert!(team(&net, "balance").ok().err.contains("frozen"));
    let balance = team(&net, "--json balance").json();
    assert!(balance["spendable"] == 0 && balance["frozen"] == net.money(&address), "{balance}");
    for line in ["send PAYEE 1 --unsigned pay.json", "unbond --unsigned pay.json"] {
        team(&net, line).fails_with("rule set 4");
    }
    assert_eq!(net.records(), Vec::new());

    let coin = &net.call("listunspent", json!([address]))[0];
    let inputs = json!([{"txid": coin["txid"], "vout": coin["vout"]}]);
    let group = group_of(2, MEMBERS);
    let outputs = json!({net.address(SHOP): 2_000 * TIME - 1_000});
    let raw = net.call("createrawtransaction", json!([inputs, outputs, [group.key()]]));
    let body = decode::<Transaction>(&hex::decode(raw.as_str().unwrap()).unwrap(), usize::MAX).unwrap().body.clone();
    std::fs::write(
        net.path("pay.json"),
        json!({"draft": 2, "network": "devnet", "genesis": net.genesis.hash()}).to_string(),
    )
    .unwrap();
    forge(&net, "pay.json", body, Entry::new(group, |_| ABSENT).slots());
    complete(&net, "pay.json").fails_with("rule set 4");
    assert_eq!(net.call("getrawmempool", json!([])), json!([]));
}

#[test]
fn a_member_signs_no_file_in_which_its_key_is_wanted_twice_or_change_goes_astray() {
    let (net, address) = with_team();
    team(&net, "send PAYEE 1 --unsigned pay.json").ok();
    sign(&net, ANN, "pay.json").fails_with("no member");
    team(&net, "sign pay.json --yes").fails_with("member's --keystore");
    let shown = sign(&net, 11, "pay.json").ok().err;
    assert!(
        shown.contains(&format!("from {address}, a group of 2 of 3")) && shown.contains("\n1 TIME to others"),
        "{shown}"
    );
    let honest = read(&net, "pay.json");

    // The change goes to a group with the same first members, and the first signature stays in the file.
    let look_alike = group_of(1, [11, 12, ANN]);
    let mut body = honest.body.clone();
    body.outputs[1].lock = Lock::Address(Owner::from(&look_alike.key()));
    forge(&net, "forged.json", body, honest.signatures.clone());
    let signed = sign(&net, 12, "forged.json").ok();
    assert!(
        signed.err.contains("\n1999.99") && !signed.err.contains("this group") && !signed.err.contains("signed by")
    );
    team(&net, "submit forged.json").fails_with("1 of 2 signatures");

    let with_signer = |signer: PublicKey, slots: Vec<Signature>, lock: Lock| {
        let mut body = honest.body.clone();
        body.signers.push(signer);
        body.outputs[0] = Output { lock, ..body.outputs[0] };
        forge(&net, "forged.json", body, [honest.signatures.clone(), slots].concat());
        sign(&net, 12, "forged.json")
    };
    let (plain, member) = (Lock::Address(owner(SHOP)), key(12).public());
    with_signer(member, vec![ABSENT], plain).fails_with("other money");
    with_signer(look_alike.key(), Entry::new(look_alike, |_| ABSENT).slots(), plain).fails_with("other money");
    with_signer(member, vec![ABSENT], Lock::Bond { validator: member, owner: owner(SHOP) }).fails_with("sign for both");
    forge(&net, "forged.json", honest.body.clone(), vec![ABSENT]);
    sign(&net, 12, "forged.json").fails_with("does not name its members");
    forge(&net, "forged.json", honest.body.clone(), Entry::new(group_of(2, [11, 12, ANN]), |_| ABSENT).slots());
    sign(&net, 12, "forged.json").fails_with("damaged");
}

/// Regression test: the retry said that the payment was not sent.
#[test]
fn a_retry_by_one_member_does_not_deny_a_submitted_payment() {
    let (net, _) = with_team();
    team(&net, "send PAYEE 1 --id a --unsigned pay.json").ok();
    sign(&net, 11, "pay.json").ok();
    sign(&net, 12, "pay.json").ok();
    let (hoarder, kept) = hoarder(&net);
    team(&net, &format!("--rpc {hoarder} submit pay.json --wait 0"));
    assert!(!kept.lock().unwrap().is_empty());

    let txid = read(&net, "pay.json").txid();
    let digest = member_digest(&spend_digest(&txid, &net.genesis.hash()), &group_of(2, MEMBERS).key());
    std::fs::write(net.path("signature"), key(11).sign(&digest).0).unwrap();
    write_signer(&net, "cat > digest; cat signature");
    let retry = team(&net, "--signer ./signer send PAYEE 1 --id a").err;
    assert!(
        retry.contains("1 of 2 signatures") && retry.contains(&format!("{txid} may still become final")),
        "{retry}"
    );
    assert!(!retry.contains("not sent") && !retry.contains("nothing was sent"), "{retry}");
}

#[test]
fn two_pairs_two_drafters_and_a_damaged_surplus_signature_pay_once() {
    let (net, _) = with_team();
    team(&net, "send PAYEE 1 --id a --unsigned pay.json").ok();
    team(&net, "--state-dir second send PAYEE 1 --id a --fee-rate 2 --unsigned rival.json").ok();
    sign(&net, 13, "pay.json").ok();
    net.cli(&format!("{} sign pay.json --yes --output other.json", by(12))).ok();
    sign(&net, 11, "pay.json").ok();
    let mut slots = read(&net, "pay.json").signatures.clone();
    *slots.iter_mut().find(|slot| **slot == ABSENT).unwrap() = Signature([7; 64]);
    forge(&net, "pay.json", read(&net, "pay.json").body.clone(), slots);

    let txid = team(&net, "submit pay.json").first_line();
    assert_eq!(team(&net, "submit other.json").first_line(), txid);
    sign(&net, 11, "rival.json").ok();
    sign(&net, 12, "rival.json").ok();
    assert_ne!(team(&net, "--state-dir second submit rival.json").code, 0);
    team(&net, "send PAYEE 1 --id a --unsigned again.json").fails_with("already paid");
    assert_eq!(paid(&net), TIME);
}

#[test]
fn a_half_signed_file_is_revoked_by_a_cancellation_and_not_by_forgetting() {
    let (net, _) = with_team();
    team(&net, "send PAYEE 1 --id a --unsigned pay.json").ok();
    sign(&net, 11, "pay.json").ok();
    team(&net, "cancel --id a --unsigned cancel.json").ok();
    complete(&net, "cancel.json").ok();
    assert_ne!(complete(&net, "pay.json").code, 0);
    assert_eq!(paid(&net), 0);

    let txid = team(&net, "send PAYEE 2 --id b --unsigned b.json").first_line();
    sign(&net, 11, "b.json").ok();
    team(&net, &format!("cancel {txid} --forget")).ok();
    complete(&net, "b.json").ok();
    team(&net, "send PAYEE 2 --id b --unsigned again.json").fails_with("already paid");
    assert_eq!(paid(&net), 2 * TIME);
}

#[test]
fn the_largest_group_pays_requests_refunds_lists_and_all_its_coins() {
    let net = Net::new();
    let numbers = 11..27;
    let address = found(&net, 2, numbers);
    let received = net.send(ANN, &address, "3");
    let request = net.cli(&format!("request {} --amount 2", net.address(SHOP))).first_line();
    let rows: String = (0..300).map(|row| format!("{},0.01\n", net.address(100 + row))).collect();
    std::fs::write(net.path("list.csv"), rows).unwrap();
    for (file, line) in
        [format!("pay {request}"), format!("refund {received}"), "send-many list.csv --id list --yes".into()]
            .iter()
            .enumerate()
    {
        team(&net, &format!("{line} --unsigned {file}.json")).ok();
        complete(&net, &format!("{file}.json")).ok();
    }
    assert_eq!([SHOP, 100, 399].map(|payee| net.money(&net.address(payee))), [2 * TIME, TIME / 100, TIME / 100]);

    let rows: String = (1..=255).map(|row| format!("{address},0.{row:03}\n")).collect();
    std::fs::write(net.path("coins.csv"), rows).unwrap();
    net.cli(&format!("{} send-many coins.csv --yes", by(RICH))).ok();
    net.await_empty_pool();
    team(&net, "send PAYEE all --unsigned all.json").ok();
    assert_eq!(read(&net, "all.json").body.inputs.len(), 256);
    complete(&net, "all.json").ok();
    assert_eq!(net.money(&address), 0);
}

#[test]
fn a_bad_entry_does_not_spoil_its_txid_and_rpc_gives_the_short_list_unless_asked() {
    let (net, address) = with_team();
    team(&net, "send PAYEE 1 --unsigned pay.json").ok();
    sign(&net, 11, "pay.json").ok();
    let half = read(&net, "pay.json");
    sign(&net, 13, "pay.json").ok();
    let (long, txid) = (read(&net, "pay.json"), half.txid());
    let short = Transaction::new(long.body.clone(), vec![ABSENT]);
    let hex_of = |transaction: &Transaction| hex::encode(encode(transaction));
    let send = |transaction: &Transaction| net.cli(&format!("sendrawtransaction {}", hex_of(transaction)));
    send(&half).fails_with("signature");
    send(&short).fails_with("signature");
    send(&long).ok();
    send(&half).fails_with("signature");
    net.await_empty_pool();

    let known = net.call("gettransaction", json!([txid]));
    assert_eq!((&known["hex"], &known["size"]), (&json!(hex_of(&short)), &json!(long.encoded_len())));
    assert_eq!(known["signatures"], json!([{"key": long.body.signers[0], "signature": ABSENT}]));
    let entry = long.entries().next().unwrap();
    let member = |key: &PublicKey| json!({"key": key, "signature": entry.signature_of(key)});
    let members: Vec<Value> = entry.group().members().iter().map(member).collect();
    assert_eq!(known["groups"], json!([{"key": long.body.signers[0], "need": 2, "members": members}]));
    assert_eq!(address_text(&Owner::from(&long.body.signers[0]), net.genesis.network), address);
    for (entries, expected) in [(json!(null), &short), (json!(true), &long)] {
        assert_eq!(net.call("getrawtransaction", json!([txid, false, entries])), hex_of(expected));
        let whole = net.call("getblock", json!([known["blockhash"], 2, entries]));
        assert_eq!(whole["tx"][1]["hex"], hex_of(expected));
        let raw = net.call("getblock", json!([known["blockhash"], 0, entries]));
        let block = decode::<CommittedBlock>(&hex::decode(raw.as_str().unwrap()).unwrap(), usize::MAX).unwrap().block;
        assert!(block.matches_header() && block.transactions == [expected.clone()]);
    }
}
