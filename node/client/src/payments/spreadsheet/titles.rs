//! Classifies column titles.

use super::words::{has_word, is_listed, tokens};

/// Words for an amount of money.
pub(super) const MONEY: &str = "amount amounts amt wage wages salary pay payment payout total sum net gross price
    cost value due reward betrag summe lohn gehalt netto brutto preis wert auszahlung montant somme salaire prix
    importe monto suma salario sueldo precio valor importo stipendio bedrag loon salaris belopp belop belob kwota
    castka tutar сумма сума зарплата 金额 金額 금액";
/// Words that leave the meaning of the title "amount" unchanged.
const FILLERS: &str = "amount time timecoin coin in to pay send payment payout transfer due";
/// Words for numbers that are no amounts, also beside a word for money, as in "Pay date".
const NEVER_AMOUNTS: &str = "id ids no nr num number nummer numero # № ° º nº index idx hours hour hrs stunden std
    heures horas ore uren godziny date datum fecha timestamp rate hourly stundensatz stundenlohn percent percentage
    prozent pct % qty quantity count anzahl menge quantite cantidad phone tel telephone telefon mobile zip postcode
    plz iban age rank personalnummer matricule номер дата часы 编号 番号 日期 日付";
/// Words for numbers that are no amounts, unless the title says so, as in "Invoice total".
const RARELY_AMOUNTS: &str = "n h pos position row line item serial seq code ref reference invoice order account
    employee staff member customer user department dept room floor year years month months week weeks day days minutes
    duration period time points score shares weight level grade data jahr monat woche tag tage zeit konto rechnung
    annee mois jours ano mes dias";
/// Words for a column of names.
const NAMES: &str = "name names firstname lastname surname payee recipient employee person vorname nachname
    empfanger nom prenom nombre nome naam имя";
/// Words for a column of free text.
const NOTES: &str = "note notes memo comment comments description remark remarks notiz bemerkung kommentar nota";
/// Words for "currency".
pub(super) const CURRENCY: &str = "currency currencies ccy curr denomination wahrung waehrung whg devise monnaie
    moneda divisa moeda valuta waluta valuutta валюта 币种 货币 貨幣 通貨 통화";
/// Words that mean "currency" if they are the whole title.
const ASSETS: &str = "cur coin token asset ticker symbol";

/// Returns whether a title is "amount", without a qualifier such as "tax" or "gross".
pub(super) fn is_plain_amount(title: &str) -> bool {
    let mut words = tokens(title).into_iter().filter(|token| token.starts_with(char::is_alphabetic));
    has_word(title, "amount") && words.all(|word| is_listed(word, FILLERS))
}

/// Returns whether a title announces money. "TIME" does, but "Time" may be a duration.
pub(super) fn is_money(title: &str) -> bool {
    let names_money = has_word(title, MONEY) || tokens(title).contains(&"TIME");
    (names_money || title.to_lowercase().contains("timecoin")) && !has_word(title, NEVER_AMOUNTS)
}

/// Returns whether a title announces numbers that are no amounts.
pub(super) fn is_no_amount(title: &str) -> bool {
    // "Week 12" may title the wages of that week.
    let may_be_amount = is_money(title) || title.contains(|c: char| c.is_ascii_digit());
    has_word(title, NEVER_AMOUNTS) || has_word(title, RARELY_AMOUNTS) && !may_be_amount
}

pub(super) fn is_name(title: &str) -> bool {
    has_word(title, NAMES) && !is_currency(title)
}

pub(super) fn is_free_text(title: &str) -> bool {
    (is_name(title) || has_word(title, NOTES)) && !has_word(title, NEVER_AMOUNTS)
}

pub(super) fn is_currency(title: &str) -> bool {
    has_word(title, CURRENCY) || is_listed(title, ASSETS)
}
