use super::*;
use crate::keys::{PAYEES_MAX, format_time};
use timecoin_protocol::address::address_text;

/// Reads a list in which each `@` stands for another address.
fn checked(text: &str, column: Option<&str>) -> Result<PayeeList, Vec<PayeesError>> {
    let address = |number: usize| address_text(&Owner([number as u8; 20]), NetworkKind::Devnet);
    let parts = text.split_inclusive('@').enumerate().map(|(number, part)| part.replace('@', &address(number)));
    let as_it_is = &|cell: &str| Ok(cell.to_owned());
    let columns = Columns { amount: column, memo: None, id: None, read_memo: as_it_is, read_id: as_it_is };
    read_list(&parts.collect::<String>(), NetworkKind::Devnet, columns, PAYEES_MAX)
}

/// Returns a list, or its first defect.
fn list(text: &str, column: Option<&str>) -> Result<PayeeList, PayeesError> {
    checked(text, column).map_err(|mut defects| defects.remove(0))
}

fn amounts(text: &str, column: Option<&str>) -> Result<String, PayeesError> {
    let amounts = list(text, column)?.payees.into_iter().map(|(_, amount)| format_time(amount));
    Ok(amounts.collect::<Vec<_>>().join(" "))
}

fn read(text: &str) -> Result<String, PayeesError> {
    amounts(text, None)
}

/// Asserts that a list is refused for a cause, and pays 40 TIME once its column is named.
#[track_caller]
fn assert_needs_column(text: &str, cause: &str, column: &str) {
    let result = read(text);
    let names_cause = |error: &PayeesError| error.reason.contains(cause) && error.reason.contains("--amount-column");
    assert!(result.as_ref().is_err_and(names_cause), "{text}: {result:?}");
    assert_eq!(amounts(text, Some(column)).as_deref(), Ok("40"), "{text}");
}

#[test]
fn lists_are_read_as_people_save_them() {
    for text in [
        "@,1.5\n@,1234",
        "\u{feff}Address;Amount\r\n@;1,5\r\n;;\r\n\r\n@;1.234\r\n",
        "sep=;\nWages, May 2026\nName;Betrag;Adresse\n\"Doe; J\";1,50;@\nRoe;1\u{a0}234,00; @ \n",
        "no\taddress\tAmount (TIME)\n1\t@\t1.5\n2\t@\t1,234.00\nTotal\t\t1235.5\nexported today",
        "\"@\",\"1,5\"\r\"@\",\"1'234 TIME\"\r",
        "@   150000000u\n@ 1234\n",
    ] {
        assert_eq!(read(text).as_deref(), Ok("1.5 1234"), "{text}");
    }
}

#[test]
fn doubtful_rows_are_refused_with_line_and_reason() {
    for (text, line, reason) in [
        ("@;2\n\n\n@;1,234", 4, "ambiguous"),
        ("@;1.5\n@;1,5\n@;1.234", 3, "ambiguous"),
        ("@,1,5", 1, "exactly one amount"),
        ("address,amount,note\n@,1,5", 2, "one amount or two cells"),
        ("address,amount,note\n@,1.234,50", 2, "one amount or two cells"),
        ("address,amount\n@,", 1, "no row"),
        ("@,1\n@,", 2, "exactly one amount"),
        ("@,-1", 1, "positive"),
        ("@,$5", 1, "not an amount"),
        ("@,5.", 1, "not an amount"),
        ("@,0", 1, "smallest amount"),
        ("@x,1", 1, "checksum"),
        ("Ann,1\n@,2", 1, "one TimeCoin address"),
        ("@;1\n@,2", 2, "one TimeCoin address"),
        ("@,1,\"Ann\n@,2,Bob", 1, "not closed"),
        ("# Ann,@,1", 1, "begins with #"),
        ("@,1\nTotal,2", 2, "not the sum"),
        ("address,amount (EUR)\n@,1", 1, "in TIME"),
        (&"@,1\n".repeat(256), 256, "at most 255"),
    ] {
        let error = read(text).unwrap_err();
        assert!(error.line == line && error.reason.contains(reason), "{text}: {error}");
    }
}

/// Regression test: `TIME 40.00` was not seen as a number, so the list paid the id.
#[test]
fn competing_columns_are_refused_until_one_is_named() {
    assert_needs_column("Id,Address,Wage\n7,@,TIME 40.00", r#"column 1 ("Id") and column 3 ("Wage")"#, "wAGE");
    for (text, column) in [
        ("7,@,TIME40", "3"),
        ("40,@,TIME 1.2.3", "1"),
        ("XYZ 30.00,@,40", "3"),
        ("address,wage,hours\n@,40,8", "wage"),
        ("address;Tax amount;Salary\n@;8;40", "salary"),
        ("address;amount;total\n@;2;40", "3"),
        ("address;amount;x\n@;2;40 TIME", "x"),
        ("x;address;Wage\n40;@;thirty", "1"),
        ("x;address;Wage\n40;@;", "1"),
    ] {
        assert_needs_column(text, "compete", column);
    }
}

/// Regression test: `address,Euro` paid its euros as TIME.
#[test]
fn titles_in_another_currency_are_refused() {
    let titles = "Euro|EUROS|Betrag in €|Betrag \u{80}|AmountEUR|amount_usd|amountusd|Eurobetrag|US$|Dólares|Yen|\
        Kwota (zł)|Částka Kč|Сумма, руб.|金额（元）|美元金额|Amount (XYZ)|amount [try]|Fr.|sats|units|mTIME|Wage (thousands)";
    for title in titles.split('|') {
        assert_needs_column(&format!("address;{title}\n@;40"), "another currency", "2");
    }
}

#[test]
fn other_columns_and_notes_that_point_to_another_currency_are_refused() {
    for text in [
        "address,amount,currency\n@,40,EUR",
        "address,amount,Währung\n@,40,Taler",
        "address;amount;Yen\n@;40;6000",
        "address;amount;EUR rate\n@;40;2",
        "address;amount;note\n@;40;$5",
        "@,40,€",
        "@,40,usd",
        "@,40,RON",
        "@,40,paid in euros",
        "@ 40 CHF",
        "All amounts in EUR\n\naddress,amount\n@,40",
        "Payroll (yen)\n@,40",
        "address,amount\n,(thousands)\n@,40",
        "Wages in yen\n@,40",
        "Currency: Taler\n@,40",
        "Currency,Taler\n@,40",
        "address,amount\n,(GBP)\n@,40",
        "@,40\nTotal USD,40",
        "@,40\nprices are in dollars",
    ] {
        assert_needs_column(text, "another currency", "2");
    }
    assert!(read("@,40,Yen\n@,50,Yen").unwrap_err().reason.contains("another currency"));
}

#[test]
fn a_lone_column_of_other_numbers_is_no_amount() {
    for title in ["Id", "No.", "#", "Hours", "Date", "EmployeeID", "Pay date", "Amount of hours", "Invoice", "Time"] {
        assert_needs_column(&format!("Name,Address,{title}\nAnn,@,40"), "no amounts", title);
    }
    assert_needs_column("Name,Address,Hours\nTeam A, north\nAnn,@,40", "no amounts", "hours");
    assert_needs_column("Name,Address,Hours\n,,worked\nAnn,@,40", "no amounts", "hours");
}

#[test]
fn names_notes_and_titles_that_only_resemble_a_currency_block_nothing() {
    let words = "Eura|Frank|FRANK|Aud|Naira|Bob|Ron|Yen|Ezra Pound|Europe trip|Euro Disney|PHP developer|Ke$ha|£ukasz|try again|\
        Frank 2|order 17|INV-17|in Frank's name|a1eur2b|overtime|TIME";
    for word in words.split('|') {
        for text in [format!("{word},@,40"), format!("@,40,{word}"), format!("who,address,wage\n{word},@,40")] {
            assert_eq!(read(&text).as_deref(), Ok("40"), "{text}");
        }
    }
    for text in [
        "Prepared by Frank for all staff in Europe\n@,40",
        "Wages (Frank)\n@,40",
        "address,amount,name\n@,40,RON",
        "address,amount,currency\n@,40,Time",
        "Currency: TIME\n@,40",
        "Id,Date,Time,Address,Amount\n7,2026-05-01,12:30,@,40",
        "Payment address,x\n@,40",
        "ADDRESS,TIME\n@,40",
        "address,Invoice total\n@,40",
        "address,Wypłata\n@,40",
    ] {
        assert_eq!(read(text).as_deref(), Ok("40"), "{text}");
    }
    assert_eq!(read("@,40,Frank\n@,50,Frank").as_deref(), Ok("40 50"));
}

#[test]
fn exact_amounts_are_read_in_every_notation() {
    for (cell, amount) in [
        ("1.500000000000000000", "1.5"),
        ("1,500000000000000000", "1.5"),
        ("1E-05", "0.00001"),
        ("1.25e-05", "0.0000125"),
        ("1.5E+3", "1500"),
        ("1,5E+03", "1500"),
        ("1.2505E+03", "1250.5"),
        ("1.25E+3", "1250"),
        ("1.234567000000000000e+03", "1234.567"),
        ("TIME 30.00", "30"),
        ("time\u{a0}1.250,50", "1250.5"),
        ("TIME15", "15"),
    ] {
        assert_eq!(read(&format!("@;{cell}")).as_deref(), Ok(amount), "{cell}");
    }
}

#[test]
fn naming_the_column_excuses_no_doubtful_cell() {
    for (text, reason) in [
        ("@;1.23457E+11", "may be rounded"),
        ("@;1.23457e+06", "may be rounded"),
        ("@;1E+11", "may be rounded"),
        ("@;1,23E+04", "may be rounded"),
        ("@;1.23457E-05", "8 decimals"),
        ("@;1E-127", "8 decimals"),
        ("@;1E+999999999999", "not an amount"),
        ("@;1.000000000000000001", "8 decimals"),
        ("@;$5", "another currency"),
        ("@;EUR 5", "another currency"),
        ("@;TIME -5", "positive"),
        ("@;1,234", "ambiguous"),
        ("address,wage\n@,1,50", "one amount or two cells"),
        ("address,wage,note\n@,TIME 1,50", "one amount or two cells"),
        ("@,2\n@,1,50", "one amount or two cells"),
        ("address;wage\n@;7;30", "more cells"),
    ] {
        let result = amounts(text, Some("2"));
        assert!(result.as_ref().is_err_and(|error| error.reason.contains(reason)), "{text}: {result:?}");
    }
    let shifted = amounts("@,Ann,7,30\n@,Doe, J,8.00,30", Some("4")).unwrap_err();
    assert!(shifted.line == 2 && shifted.reason.contains("more cells"), "{shifted}");
}

#[test]
fn a_wrong_column_name_is_answered_with_the_choices() {
    for (name, reason) in
        [("0", "no column"), ("9", "no column"), ("", "no column"), ("1", "the addresses"), ("x", "several")]
    {
        let error = list("address;x;X\n@;1;2", Some(name)).unwrap_err();
        assert!(error.reason.contains(reason) && error.reason.contains(r#"column 3 ("X")"#), "{error}");
    }
}

#[test]
fn the_list_names_its_columns_in_printable_text() {
    let titled = list("I\u{1b}d;Address;Wage;Empty\n7;@;30;", Some("wage")).unwrap();
    assert_eq!(titled.amount_column, r#"column 3 ("Wage")"#);
    assert_eq!(titled.ignored_columns, [r#"column 1 ("I d")"#]);
    let untitled = list("@,30,Ann", None).unwrap();
    assert_eq!(untitled.amount_column, "column 2");
    assert_eq!(untitled.ignored_columns, ["column 3"]);
}

#[test]
fn all_wrong_rows_are_named_up_to_twenty() {
    let lines = |text: &str| Vec::from_iter(checked(text, None).unwrap_err().iter().map(|defect| defect.line));
    // Neither the total nor an amount with three decimals is blamed for the others.
    assert_eq!(lines("@;1.5\n@;-1\n@x;1\n@;1.234\n@;0\nTotal;9"), [2, 3, 5]);
    let defects = checked(&"@;0\n".repeat(30), None).unwrap_err();
    assert!(defects[..20].iter().all(|defect| defect.reason.contains("smallest amount")));
    assert!(defects.len() == 21 && defects[20].reason.contains("later ones were not checked"));
}

/// Regression test: each comma took 32 bytes of memory.
#[test]
fn an_endless_row_is_refused_at_its_line() {
    for row in [",".repeat(2 << 20), "\"\n\",".repeat(1 << 20), format!("\"{}", "é".repeat(1 << 20))] {
        let defect = read(&format!("@,1\n\n{row}\n@,1")).unwrap_err();
        assert!(defect.line == 3 && defect.reason.contains("more than 1 MiB"), "{defect}");
    }
    let long = format!("@;1;{}\n", "x".repeat(900_000));
    assert_eq!(read(&long.repeat(2)).as_deref(), Ok("1 1"));
}
