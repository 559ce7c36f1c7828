//! The faucet's web page. It has no script: its forms, and the answer to them.

use std::fmt::Write as _;

/// The contents of the page.
#[derive(Clone, Copy, Debug)]
pub struct Page<'a> {
    /// Amount of each payment, with its unit.
    pub amount: &'a str,
    /// Time between two payments to one address.
    pub interval: &'a str,
    /// The address that refills the faucet.
    pub refill: &'a str,
    /// The answer to a request, if there was one.
    pub answer: Option<&'a str>,
}

/// The forms of the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Offer {
    /// The faucet is empty.
    Nothing,
    /// Money for an address.
    Money,
    /// Also a voucher that opens the network's wallet page.
    MoneyOrWallet,
}

/// The look of the wallet page, in both colour schemes.
const STYLE: &str = ":root{color-scheme:light dark;--paper:#fff;--wash:#f5f7f6;--soft:#5a6561;--ink:#121715;--accent:#0b7a58}\
    @media(prefers-color-scheme:dark){:root{--paper:#0e1211;--wash:#161c1a;--soft:#98a5a0;--ink:#e8edeb;--accent:#4cd3a2}}\
    body{font:1rem/1.5 system-ui,sans-serif;max-width:26rem;margin:2rem auto;padding:0 1.25rem;overflow-wrap:anywhere;\
    background:var(--paper);color:var(--ink)}h1{font-size:1.25rem}\
    input,button{box-sizing:border-box;width:100%;margin:.375rem 0;padding:.75rem;border:1px solid var(--soft);\
    border-radius:.625rem;background:var(--wash);color:inherit;font:inherit}button{font-weight:650;cursor:pointer}\
    form:first-of-type button{border-color:var(--accent);background:var(--accent);color:var(--paper)}\
    .answer{padding:.75rem 1rem;border-left:.25rem solid var(--accent);background:var(--wash)}";

impl Page<'_> {
    /// Returns the HTML text with the forms of `offer`.
    pub(super) fn offering(&self, offer: Offer) -> String {
        let button = "<form method=\"post\"><p><button name=\"address\" value=\"wallet\">Open a wallet with this \
                      money</button></p></form>";
        let wallet = if offer == Offer::MoneyOrWallet { button } else { "" };
        let Page { amount, interval, refill, answer } = self;
        let mut html = format!(
            "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\">\
             <meta name=\"viewport\" content=\"width=device-width\"><title>TimeCoin faucet</title><style>{STYLE}</style>\
             <h1>TimeCoin faucet</h1>"
        );
        if let Some(answer) = answer {
            // Writing to a string cannot fail.
            let _ = write!(html, "<p class=\"answer\" role=\"status\">{}</p>", escaped(answer));
        }
        if offer == Offer::Nothing {
            let refill = escaped(refill);
            return format!(
                "{html}<p>The faucet is empty. Money sent to this address refills it: <code>{refill}</code></p></html>"
            );
        }
        let _ = write!(
            html,
            "<p>Test money, worth nothing: {} for each address, once in {}.</p>{wallet}\
             <form method=\"post\"><label>Your address<input name=\"address\" required autocomplete=\"off\" \
             spellcheck=\"false\" placeholder=\"{}\"></label><button>Send</button></form>\
             <p>Money that you no longer need refills the faucet: <code>{}</code></p></html>",
            escaped(amount),
            escaped(interval),
            escaped(refill.split_at_checked(refill.find('1').map_or(0, |at| at + 1)).map_or("", |(prefix, _)| prefix)),
            escaped(refill)
        );
        html
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_cannot_bring_markup_into_the_page() {
        let page = Page { amount: "10 TIME", interval: "24 h", refill: "ttime1abc", answer: Some("<b>\"&") };
        let html = page.offering(Offer::Money);
        assert!(html.contains("&lt;b&gt;&quot;&amp;") && !html.contains("<b>"), "{html}");
        assert!(html.contains("placeholder=\"ttime1\""), "{html}");
    }
}
