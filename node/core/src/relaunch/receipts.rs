//! Checks payees' receipts, which prove final payments that no export may have.

use super::export::Export;
use std::sync::Arc;
use timecoin_protocol::finality::Certificate;
use timecoin_protocol::receipt::{Receipt, ReceiptError, ReceiptProof};
use timecoin_protocol::trust::{SignedHeader, TrustedSet};

/// Returns whether a receipt proves a payment that may be missing from the ledger of `last`.
///
/// Unlike T-8, trust begins with the validators of `last`, so keys of earlier epochs can add no
/// payment. A receipt of an earlier block or epoch adds nothing (E-8), and is not checked.
pub(super) fn is_unknown(receipt: &Receipt, last: &Export) -> Result<bool, ReceiptError> {
    let network = last.genesis.hash();
    let params = &last.genesis.params;
    if receipt.network.hash() != network {
        return Err(ReceiptError::OtherNetwork(receipt.network.hash()));
    }
    let mut trusted = last.validators();
    let tip = trusted.height;
    let mut named = TrustedSet::of_genesis(&last.genesis);
    for link in &receipt.path {
        let next_validators = Arc::clone(link.next_validators.as_ref().unwrap_or(&named.validators));
        let signed = SignedHeader { header: link.header.clone(), commit: link.commit.clone(), next_validators };
        if link.header.height > tip {
            trusted = trusted.follow(&signed, &network, params, None)?;
        }
        named = signed.names();
    }
    let txid = receipt.payment.txid();
    match (&receipt.proof, receipt.path.last()) {
        (ReceiptProof::Votes(_), _) if named.epoch < trusted.epoch => Ok(false),
        (ReceiptProof::Votes(votes), _) => {
            let certificate = Certificate { epoch: named.epoch, txid, votes: votes.clone() };
            trusted.check_certificate(&certificate, &network, params, None)?;
            Ok(true)
        }
        (ReceiptProof::Block(path), Some(link)) if path.root(&txid) == Some(link.header.transactions_root) => {
            Ok(link.header.height > tip)
        }
        (ReceiptProof::Block(_), _) => Err(ReceiptError::NotInBlock),
    }
}
