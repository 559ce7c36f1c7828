//! The JavaScript package with its wallet page, as a part of the program.
//!
//! The files change with the wallet. They are embedded here, so that such a change does not build the core again.

use timecoin_core::rpc::WalletPages;

macro_rules! embedded {
    ($($path:literal),* $(,)?) => {
        &[$((concat!("/", $path), include_bytes!(concat!("../client/js/", $path)))),*]
    };
}

static PAGES: WalletPages = WalletPages {
    plain: embedded![
        "timecoin.wasm",
        "src/browser.js",
        "wallet/checkout.html",
        "wallet/checkout.js",
        "wallet/icon.svg",
        "wallet/index.html",
        "wallet/pages.wasm",
        "wallet/style.css",
        "wallet/wallet.js",
    ],
    brotli: embedded!["wallet/pages.wasm.br", "wallet/wallet.js.br"],
};

/// Lets the public endpoints of this process serve the files.
pub(crate) fn hand_to_core() {
    PAGES.serve();
}
