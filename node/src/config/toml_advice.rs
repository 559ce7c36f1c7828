//! The causes of syntax errors that come from editors and from Windows, which the parser does not name.

/// The quotation marks that word processors and web pages put in place of straight ones.
const CURLY_QUOTES: [char; 8] = ['“', '”', '„', '‘', '’', '‚', '«', '»'];

/// Returns the end of a message about `error` in `text`, which is empty if the cause is unknown.
pub(super) fn toml_advice(text: &str, error: &toml::de::Error) -> &'static str {
    let Some(before) = error.span().and_then(|span| text.get(..span.start)) else { return "" };
    let line = text.lines().nth(before.matches('\n').count()).unwrap_or_default();
    let code = line.split_once('#').map_or(line, |(code, _)| code);
    if code.contains(CURLY_QUOTES) {
        "; this line has curly quotes, but TOML needs straight ones (\")"
    } else if code.contains('\\') {
        "; between double quotes, a backslash begins an escape, so write a Windows path in single quotes: 'C:\\node\\data'"
    } else if code.contains(|character: char| character.is_whitespace() && !character.is_ascii()) {
        "; this line has a no-break space, as text from web pages does, so type its blanks again"
    } else {
        ""
    }
}

#[cfg(test)]
mod tests {
    use crate::config::layers;

    #[test]
    fn a_syntax_error_names_curly_quotes_backslashes_and_no_break_spaces() {
        let read = |line: &str| layers::file("config.toml".as_ref(), &format!("# “a\\b”\r\n[node]\r\n{line}\r\n"));
        let cases = [
            ("data_dir = “data”", "curly quotes"),
            ("data_dir = \"data”", "curly quotes"),
            ("data_dir = „my data“", "curly quotes"),
            (r#"data_dir = "C:\Users\data""#, "single quotes"),
            (r#"data_dir = "D:\""#, "single quotes"),
            ("data_dir\u{a0}= \"data\"", "no-break space"),
        ];
        for (line, cause) in cases {
            let message = read(line).unwrap_err().to_string();
            assert!(message.starts_with("config.toml:3: ") && message.contains(cause), "{message}");
        }
        assert!(!read("data_dir = # “none”").unwrap_err().to_string().contains("curly"));
        assert!(read(r"data_dir = 'C:\node\data'").unwrap().problems.is_empty());
        // TOML accepts `\n` and `\t` as escapes, so only the path shows the mistake.
        let fault = crate::config::values::path("".as_ref(), "C:\node\temp", false).unwrap_err();
        assert!(fault.to_string().contains("single quotes"), "{fault}");
    }
}
