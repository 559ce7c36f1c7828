//! Finds signs of a currency or unit other than TIME.
//!
//! The evidence that a word needs depends on its place: "Yen" is a currency in the title of a
//! column of numbers, and a person in a cell.

use super::titles::MONEY;
use super::words::{fold, is_code, is_digits, is_listed, tokens};

/// Codes (ISO 4217 and common coins) and names that rarely mean anything else.
const CURRENCIES: &str = "aed afn amd aoa ars aud awg azn bbd bdt bgn bhd bif bmd bnd brl bsd btn bwp byn bzd cad cdf
    chf clp cnh cny crc cve czk djf dkk dzd egp etb eur fjd fkp gbp ghs gmd gnf gtq gyd hkd hnl hrk htg huf idr ils inr
    iqd irr isk jmd jod jpy kes kgs khr kmf kpw krw kwd kyd kzt lak lbp lkr lrd lsl lyd mdl mga mkd mmk mnt mru mur mvr
    mwk mxn myr mzn nad ngn nio nok npr nzd omr pab pgk php pkr pln pyg qar rmb rsd rwf sar sbd scr sdg sek sgd shp sle
    srd ssp stn syp szl thb tjs tmt tnd ttd twd tzs uah ugx usd uyu uzs ves vnd vuv wst xaf xcd xof xpf yer zar zmw
    btc xbt bch ltc eth xmr xrp xlm bnb trx usdt usdc busd eurc doge sats satoshis gwei bitcoin bitcoins ethereum ether
    litecoin monero tether euro euros euroa euri evro teur keur eurocent dollar dollars dolar dolares dolari dolarow
    dollari pounds francs franken francos franchi sfr pesos reais rupee rupees rupiah ruble rubles rouble roubles rubel
    zl zloty zlotych zlote kc koruna korun kronor kroner kronen forint hryvnia renminbi shekel shekels dirham dirhams
    dinars riyal riyals ringgit baht naira shillings cents centimes centavos pence rappen fiat
    евро євро руб рубль рубли рублей рублях грн гривна гривен гривнях доллар доллары долларов долларах тенге ευρώ
    يورو دولار ريال درهم שקל דולר 円 元 원";
/// Codes and names that are also names of people, or everyday words.
const HOMONYMS: &str = "all ang bam bob cop cup dop ern gel gip mad mop pen ron rub sos top try ada dai dot sol ton
    eura yen yuan won rand real lira lire lei leu lev leva franc frank franco pound pfund livres libras sterling sterline
    peso krona krone dinar rial dong taka shilling cent sat satoshi wei kr fr ft rs rp rm tl units";
/// Currencies that are first names if they are written like one.
const FIRST_NAMES: &str = "ada aud bob eura franco frank kes naira nok ron rubel sol";
/// Codes that are common abbreviations in job titles and notes.
const ABBREVIATIONS: &str = "amd cad crc cve eth php sar";
/// Words in a title that scale its numbers.
const SCALES: &str = "k thousand thousands tsd million millions mio milli micro u unit";
/// Names in scripts without spaces between words, and the euro sign in the wrong encoding.
const FRAGMENTS: &str =
    "人民币 人民幣 美元 美金 欧元 歐元 日元 港币 港元 英镑 万元 千円 万円 日本円 米ドル ユーロ 달러 유로 원화 â‚¬";
/// Words for "in", as in "amounts in euros".
const PREPOSITIONS: &str = "in en em i w v в у";
/// Words in capitals that are common in the title of amounts.
const NO_CODES: &str = "vat tax ytd new jan feb mar apr may jun june jul july aug sep sept oct nov dec";

/// A token of a text, with its neighbors. They are empty at the ends of the text.
struct TokenInContext<'a> {
    before: &'a str,
    token: &'a str,
    after: &'a str,
}

impl TokenInContext<'_> {
    fn follows_preposition(&self) -> bool {
        is_listed(self.before, PREPOSITIONS)
    }

    /// Returns whether the token ends a phrase like "in yen", unlike "in real life".
    fn ends_phrase(&self) -> bool {
        self.follows_preposition() && !self.after.starts_with(|c: char| c.is_alphabetic() || "'’".contains(c))
    }

    fn is_bracketed(&self) -> bool {
        ["(", "[", "（"].contains(&self.before) && [")", "]", "）"].contains(&self.after)
    }

    fn is_beside_number(&self) -> bool {
        [self.before, self.after].into_iter().any(is_digits)
    }
}

/// Returns the first currency symbol of a text, or else the first token that passes a test.
fn find(text: &str, is_currency: impl Fn(&TokenInContext<'_>) -> bool) -> Option<&str> {
    symbol(text).or_else(|| {
        let tokens = tokens(text);
        let befores = std::iter::once("").chain(tokens.iter().copied());
        let afters = tokens.iter().copied().skip(1).chain([""]);
        let neighbors = tokens.iter().copied().zip(befores.zip(afters));
        let mut places = neighbors.map(|(token, (before, after))| TokenInContext { before, token, after });
        places.find(is_currency).map(|place| place.token)
    })
}

/// Returns a currency symbol that is no letter of a name, as in "Ke$ha" or a misread "£ukasz".
fn symbol(text: &str) -> Option<&str> {
    // U+0080 is the euro sign of Windows-1252 in a file that was converted as Latin-1.
    let is_symbol = |c: char| "$¢£¤¥֏؋৳฿៛﷼＄￠￡￥￦\u{80}".contains(c) || ('\u{20a0}'..='\u{20c1}').contains(&c);
    let stands_apart = |(at, symbol): &(usize, &str)| {
        let before = text.get(..*at).unwrap_or_default();
        let after = text.get(at + symbol.len()..).unwrap_or_default();
        let is_inside_word = before.ends_with(char::is_alphabetic) && after.starts_with(char::is_alphabetic);
        !is_inside_word && !after.starts_with(char::is_lowercase)
    };
    let found = text.match_indices(is_symbol).find(stands_apart).map(|(_, symbol)| symbol);
    found.or_else(|| FRAGMENTS.split_ascii_whitespace().find(|fragment| text.contains(fragment)))
}

/// Returns whether a word is the name or code of a currency, whatever else it may mean.
pub(super) fn may_be_currency(word: &str) -> bool {
    is_listed(word, CURRENCIES) || is_listed(word, HOMONYMS)
}

/// Returns whether a word is a person's name, such as "Ron", and not a currency, such as "RON".
pub(super) fn is_first_name(word: &str) -> bool {
    word.starts_with(char::is_uppercase) && word.ends_with(char::is_lowercase) && is_listed(word, FIRST_NAMES)
}

/// Returns whether a word joins a currency and a word for money, as "Eurobetrag" does.
fn is_compound(word: &str) -> bool {
    let word = fold(word);
    let rests = MONEY.split_ascii_whitespace().flat_map(|money| [word.strip_prefix(money), word.strip_suffix(money)]);
    rests.flatten().any(|rest| is_listed(rest, CURRENCIES))
}

/// Returns the currency or unit in the title of a column of numbers.
pub(super) fn in_title(title: &str) -> Option<&str> {
    let has_lower_case = title.contains(char::is_lowercase);
    find(title, |place| {
        let word = place.token;
        let is_unknown_code = is_code(word) && !is_listed(word, MONEY) && !is_listed(word, NO_CODES);
        let is_scaled_time = word == "m" && place.after == "TIME";
        may_be_currency(word)
            || is_compound(word)
            || is_unknown_code && (has_lower_case || place.is_bracketed() || place.ends_phrase())
            || is_listed(word, SCALES)
            || is_scaled_time
    })
}

/// Returns the currency or unit in a row of titles, or in a note above or below the payments.
pub(super) fn in_heading(text: &str) -> Option<&str> {
    let has_lower_case = text.contains(char::is_lowercase);
    find(text, |place| {
        let word = place.token;
        if is_first_name(word) && !place.ends_phrase() {
            return false;
        }
        let is_marked = place.ends_phrase() || place.is_bracketed() || is_code(word) && has_lower_case;
        is_listed(word, CURRENCIES)
            || is_compound(word)
            || is_listed(word, HOMONYMS) && is_marked
            || is_listed(word, SCALES) && (place.follows_preposition() || place.is_bracketed())
    })
}

/// Returns the currency in a cell of a payment, which may also be a name or a note.
pub(super) fn in_cell(cell: &str) -> Option<&str> {
    let words = tokens(cell).into_iter().filter(|token| token.starts_with(char::is_alphabetic)).count();
    find(cell, |place| {
        let word = place.token;
        if is_listed(word, CURRENCIES) && !is_first_name(word) {
            let is_plain_code = is_code(word) && !is_listed(word, ABBREVIATIONS);
            return words == 1 || is_plain_code || place.follows_preposition() || place.is_beside_number();
        }
        // "40 yen", "RON 40" and "Fr. 40" are prices, but "Frank 2" is a person.
        let is_prefix = is_code(word) || word.len() == 2;
        let has_number = cell.ends_with(|c: char| c.is_ascii_digit());
        let is_price = words == 1 && (is_digits(place.before) || is_prefix && has_number);
        may_be_currency(word) && (is_price || place.ends_phrase())
    })
}
