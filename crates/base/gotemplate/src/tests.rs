use proptest::prelude::*;

use super::*;

#[test]
fn actions_render_as_in_go() {
    for (text, expected) in [
        ("no action", "no action"),
        ("}} { {A} }", "}} { {A} }"),
        ("{{env \"A\"}}.{{ env \"B\" }}", "one.two"),
        ("{{env   `A`}}", "one"),
        (
            r#"rule: "Host(`{{ env \"A\" }}.x`)""#,
            "rule: \"Host(`one.x`)\"",
        ),
        ("{{\n env \"A\"\n}}", "one"),
        ("a {{- env \"A\" -}} b", "aoneb"),
        ("a {{/* {{ env }} */}}b{{- /* c */ -}} d", "a bd"),
        ("{{ env \"ACTION\" }}", "{{env \"A\"}}"),
        ("{{ $x := env \"A\" }}{{ $x }}-{{ $x | upper }}", "one-ONE"),
        (
            "{{ $x := 1 }}{{ if true }}{{ $x = 2 }}{{ end }}{{ $x }}",
            "2",
        ),
        (
            "{{ $x := 1 }}{{ if true }}{{ $x := 2 }}{{ end }}{{ $x }}",
            "1",
        ),
        (
            "{{ 1.5 }} {{ -3 }} {{ true }} {{ 1_000 }}",
            "1.5 -3 true 1000",
        ),
        (
            "{{ (list 1 2) }}{{ dict \"a\" 1 \"b\" (list) }}",
            "[1 2]map[a:1 b:[]]",
        ),
        ("{{ \"a\\tb\\\"\\\\\" }}", "a\tb\"\\"),
        (
            "{{ .Name }}/{{ .Hosts.nas }}/{{ $.Name }}/{{ .None }}",
            "n/h/n/<no value>",
        ),
        (
            "{{ .Hosts \"nas\" }}/{{ \"nas\" | .Hosts }}/{{ .Hosts `a/b` }}/",
            "h/h//",
        ),
    ] {
        assert_eq!(text_of(text), expected, "{text}");
    }
}

#[test]
fn conditionals_and_loops_render_as_in_go() {
    for (text, expected) in [
        ("{{ if env \"A\" }}a{{ else }}b{{ end }}", "a"),
        ("{{ if env \"NONE\" }}a{{ else }}b{{ end }}", "b"),
        (
            "{{ if eq (env \"A\") \"x\" }}a{{ else if env \"B\" }}b{{ else }}c{{ end }}",
            "b",
        ),
        (
            "{{ if and (env \"A\") (not (env \"NONE\")) }}a{{ end }}",
            "a",
        ),
        ("{{ with env \"A\" }}{{ . }}{{ else }}none{{ end }}", "one"),
        ("{{ with $x := env \"A\" }}{{ $x }}{{ end }}", "one"),
        ("{{ range list \"a\" \"b\" }}<{{ . }}>{{ end }}", "<a><b>"),
        (
            "{{ range $e := list \"a\" \"b\" }}<{{ $e }}>{{ end }}",
            "<a><b>",
        ),
        (
            "{{ range $i, $e := list \"a\" \"b\" }}{{ $i }}{{ $e }}{{ end }}",
            "0a1b",
        ),
        (
            "{{ range $k, $v := dict \"b\" 2 \"a\" 1 }}{{ $k }}{{ $v }}{{ end }}",
            "a1b2",
        ),
        ("{{ range $i, $e := until 3 }}{{ $e }}{{ end }}", "012"),
        ("{{ range 3 }}{{ . }}{{ end }}", "012"),
        ("{{ range list }}a{{ else }}none{{ end }}", "none"),
        (
            "{{ range until 9 }}{{ if eq . 2 }}{{ continue }}{{ end }}{{ if eq . 4 }}{{ break }}{{ end }}{{ . }}{{ end }}",
            "013",
        ),
        (
            "{{ define \"t\" }}<{{ . }}>{{ end }}{{ template \"t\" \"a\" }}{{ block \"u\" 1 }}{{ . }}{{ end }}",
            "<a>1",
        ),
    ] {
        assert_eq!(text_of(text), expected, "{text}");
    }
}

#[test]
fn functions_are_those_of_go_and_sprig() {
    for (action, expected) in [
        ("env \"NONE\" | default \"x\"", "x"),
        ("default \"x\" (env \"A\")", "one"),
        ("coalesce (env \"NONE\") \"\" \"c\"", "c"),
        ("ternary \"y\" \"n\" (eq 1 1)", "y"),
        ("expandenv \"$A.${B}.x$\"", "one.two.x$"),
        (
            "printf \"%s-%02d-%v-%q-%5s-%-3s|%%\" \"a\" 7 true \"b\" \"c\" \"d\"",
            "a-07-true-\"b\"-    c-d  |%",
        ),
        ("printf \"%04d\" -3", "-003"),
        (
            r#"printf "%04s|%-04s|%6.2s|%.1v" "a" "b" "cde" "fg""#,
            "000a|b   |    cd|f",
        ),
        (
            r#"printf "%x|%X|% x|%#x|%06.1x" "az" "az" "az" "az" "az""#,
            "617a|617A|61 7a|0x617a|000061",
        ),
        (r#"printf "%#q|%6q|%#v" "a" "b'" "c""#, "`a`|  \"b'\"|\"c\""),
        (
            r#"printf "%+d|% d|%.3d|%6.3d|%+04d" 1 2 3 -4 5"#,
            "+1| 2|003|  -004|+005",
        ),
        (
            r#"printf "%x|%#X|%#o|%08b|%02c|%#04x" -255 255 8 5 97 1"#,
            "-ff|0XFF|010|00000101|0a|0x0001",
        ),
        (r#"printf "%*s|%*s|%.*s" 3 "a" -3 "b" 1 "cd""#, "  a|b  |c"),
        (r#"printf "%[2]s.%[1]s.%03[3]s" "a" "b" "c" "d""#, "b.a.00c"),
        (r#"printf "%02s" (list "a" "b")"#, "[0a 0b]"),
        (
            "print 0x1F 0b11 0o17 017 -0x10 1_000",
            "31 3 15 15 -16 1000",
        ),
        (
            r#"print (parseInt "ff" 16 64) (parseInt "0x10" 0 0)"#,
            "255 16",
        ),
        ("print \"a\" 1 2 \"b\"", "a1 2b"),
        ("\" Ab \" | trim | lower", "ab"),
        ("title \"ab cd\"", "Ab Cd"),
        ("trimAll \"$\" \"$5$\"", "5"),
        ("trimPrefix \"a\" \"ab\"", "b"),
        ("trimSuffix \".\" \"ab.\"", "ab"),
        ("replace \".\" \"-\" \"a.b.c\"", "a-b-c"),
        ("repeat 3 \"a\"", "aaa"),
        ("trunc 2 \"abc\"", "ab"),
        ("quote \"a\"", "\"a\""),
        ("join \",\" (splitList \".\" \"a.b\")", "a,b"),
        ("index (split \"a.b\" \".\") 1", "b"),
        ("normalize \"a b.c\"", "a-b-c"),
        ("len \"abc\"", "3"),
        ("first (list \"a\" \"b\")", "a"),
        ("(dict \"a\" \"b\").a", "b"),
        ("get (dict \"a\" \"b\") \"a\"", "b"),
        ("add 1 2 3", "6"),
        ("sub 5 2 | mul 2", "6"),
        ("div 7 2", "3"),
        ("add1 (atoi \"4\")", "5"),
        ("untilStep 0 6 2", "[0 2 4]"),
        ("parseInt \"ff\" 16 8", "255"),
        ("parseInt \"0101\" 2 8", "5"),
        ("has \"a\" (list \"a\")", "true"),
        (
            "and (contains \"b\" \"abc\") (hasPrefix \"a\" \"abc\") (lt 1 2)",
            "true",
        ),
        ("eq \"a\" \"b\" \"a\"", "true"),
        ("or \"\" 0 \"x\" (nonsense)", "x"),
    ] {
        assert_eq!(
            text_of(&format!("{{{{ {action} }}}}")),
            expected,
            "{action}"
        );
    }
}

#[test]
fn an_unresolved_value_is_printed_as_a_marker() {
    let unset = |name: &str| UnresolvedValue::Unset(name.to_owned());
    let unknown = |name: &str| UnresolvedValue::Unknown(name.to_owned());
    for (text, gap) in [
        ("{{ env \"NONE\" }}", unset("NONE")),
        ("{{ env \"EMPTY\" }}", unset("EMPTY")),
        ("{{ env \"X:-y\" }}", unset("X:-y")),
        ("{{ $x := env \"NONE\" }}{{ $x }}", unset("NONE")),
        (
            "{{ printf \"%s.%s\" (env \"A\") (env \"NONE\") | lower | trim }}",
            unset("NONE"),
        ),
        ("{{ nonsense \"a\" }}", unknown("nonsense")),
        ("{{ \"a\" | nonsense 1 | upper }}", unknown("nonsense")),
        (
            "{{ $x := nonsense }}{{ printf \"%s\" $x }}",
            unknown("nonsense"),
        ),
        (
            "{{ if nonsense }}a{{ else }}b{{ end }}",
            unknown("nonsense"),
        ),
        (
            "{{ range nonsense }}a{{ else }}b{{ end }}",
            unknown("nonsense"),
        ),
        ("{{ lower }}", unknown("lower")),
        ("{{ div 1 0 }}", unknown("div")),
        ("{{ $none }}", unknown("$none")),
        ("{{ (env \"A\").Name }}", unknown(".Name")),
        ("{{ template \"none\" }}", unknown("template \"none\"")),
    ] {
        let rendered = render(text).unwrap();
        assert_eq!(rendered.gaps.first_in(&rendered.text), Some(&gap), "{text}");
        assert_eq!(plain_text(&rendered), "", "{text}",);
    }
    let rendered = render("{{ env \"A\" }}").unwrap();
    assert_eq!(rendered.gaps.iter().count(), 0);
}

#[test]
fn syntax_errors_report_their_line() {
    for (text, line, kind) in [
        ("\n{{ env \"A\"", 2, TemplateErrorKind::UnclosedAction),
        ("{{", 1, TemplateErrorKind::UnclosedAction),
        ("{{/* a }}", 1, TemplateErrorKind::UnclosedAction),
        ("{{ env \"A }}", 1, TemplateErrorKind::UnclosedQuote),
        ("{{ env 'A' }}", 1, TemplateErrorKind::SingleQuote),
        ("{{ env \"A\" % }}", 1, TemplateErrorKind::Character('%')),
        (
            "{{}}",
            1,
            TemplateErrorKind::Expected("a value or a function"),
        ),
        ("{{ (env \"A\" }}", 1, TemplateErrorKind::Expected("')'")),
        (
            "{{ env \"A\" ) }}",
            1,
            TemplateErrorKind::Expected("the end of the action"),
        ),
        (
            "a\n{{\n\n}}{{ end }}",
            2,
            TemplateErrorKind::Expected("a value or a function"),
        ),
        (
            "a\n{{ 1 }}\n{{ end }}",
            3,
            TemplateErrorKind::Unmatched("end"),
        ),
        ("{{ else }}", 1, TemplateErrorKind::Unmatched("else")),
        ("{{ if true }}", 1, TemplateErrorKind::MissingEnd),
    ] {
        let error = Template::parse(text).unwrap_err();
        assert_eq!(error, TemplateError { line, fault: kind }, "{text}");
    }
}

/// Without limits, each of these templates would take hours, all memory or the whole stack.
#[test]
#[expect(
    clippy::disallowed_methods,
    reason = "the time it takes is what is tested"
)]
fn hostile_templates_finish_quickly() {
    let nest = |one: &str, depth: usize| one.repeat(depth);
    let start = std::time::Instant::now();
    for (text, kind) in [
        (
            format!(
                "{}{{{{ 1 }}}}{}",
                nest("{{ if 1 }}", 9999),
                nest("{{ end }}", 9999)
            ),
            TemplateErrorKind::TooDeep,
        ),
        (
            format!("{{{{ {}1{} }}}}", nest("(", 9999), nest(")", 9999)),
            TemplateErrorKind::TooDeep,
        ),
        (
            "{{ define \"t\" }}{{ template \"t\" }}{{ end }}{{ template \"t\" }}".to_owned(),
            TemplateErrorKind::TooDeep,
        ),
        (
            "{{ range until 1000000000000 }}{{ end }}".to_owned(),
            TemplateErrorKind::LimitExceeded,
        ),
        (
            "{{ range 1000000000000 }}{{ end }}".to_owned(),
            TemplateErrorKind::LimitExceeded,
        ),
        (
            "{{ repeat 1000000000000 \"a\" }}".to_owned(),
            TemplateErrorKind::LimitExceeded,
        ),
        (
            "{{ printf \"%1000000000000d\" 1 }}".to_owned(),
            TemplateErrorKind::LimitExceeded,
        ),
        (
            "{{ $x := \"aaaa\" }}{{ range until 99 }}{{ $x = print $x $x }}{{ end }}".to_owned(),
            TemplateErrorKind::LimitExceeded,
        ),
        (
            "{{ $x := \"aaaa\" }}{{ range until 99 }}{{ $x = replace \"a\" $x $x }}{{ end }}"
                .to_owned(),
            TemplateErrorKind::LimitExceeded,
        ),
        (
            "{{ repeat 100000 \"$LONG\" | expandenv }}".to_owned(),
            TemplateErrorKind::LimitExceeded,
        ),
        (
            "{{ $x := repeat 4000000 \"a\" }}{{ range 99999 }}{{ if contains \"b\" $x }}{{ end }}{{ end }}"
                .to_owned(),
            TemplateErrorKind::LimitExceeded,
        ),
        (
            "{{ $x := until 99999 }}{{ range 99999 }}{{ if has \"a\" $x }}{{ end }}{{ end }}"
                .to_owned(),
            TemplateErrorKind::LimitExceeded,
        ),
        (
            format!(
                "{{{{ $x := list 1 1 }}}}{}{{{{ $x }}}}",
                nest("{{ $x = list $x $x $x $x }}", 15)
            ),
            TemplateErrorKind::LimitExceeded,
        ),
    ] {
        let error = render(&text).unwrap_err();
        assert_eq!(error.fault, kind, "{text:.60}");
    }
    let deep = render("{{ $x := list }}{{ range until 99 }}{{ $x = list $x }}{{ end }}{{ $x }}");
    assert!(deep.unwrap().gaps.iter().count() > 0);
    let chain = format!(
        "{{{{ if 0 }}}}{}{{{{ end }}}}",
        nest("{{ else if 0 }}", 60_000)
    );
    assert_eq!(render(&chain).unwrap().text, "");
    for part in [
        "{{",
        "{",
        "{{env \"A\"}}",
        "{{- env \"A\" -}} ",
        "{{/*",
        "{{env \"",
        " \n",
        "{{/**/}}",
        "{{ $x := 1 }}",
    ] {
        let _ = render(&part.repeat((1 << 18) / part.len()));
    }
    // The limit is generous for busy machines; quadratic behavior would take hours.
    assert!(start.elapsed() < std::time::Duration::from_secs(60));
}

proptest! {
    #[test]
    fn no_input_causes_a_panic(
        parts in prop::collection::vec(prop::sample::select(PARTS), 0..30),
    ) {
        if let Ok(rendered) = render(&parts.concat()) {
            let _ = rendered.gaps.first_in(&rendered.text);
        }
    }
}

/// Renders a template in the environment of these tests.
fn render(text: &str) -> Result<RenderOutput, TemplateError> {
    let env = |name: &str| {
        let value = match name {
            "A" => "one",
            "B" => "two",
            "ACTION" => "{{env \"A\"}}",
            "EMPTY" => "",
            "LONG" => return Some("x".repeat(1 << 16)),
            _ => return None,
        };
        Some(value.to_owned())
    };
    let hosts = TemplateValue::map([("nas".to_owned(), "h".into())].into()).unwrap();
    let data = [("Name".to_owned(), "n".into()), ("Hosts".to_owned(), hosts)];
    Template::parse(text)?.render(&TemplateValue::map(data.into()).unwrap(), &env)
}

fn text_of(text: &str) -> String {
    let rendered = render(text).unwrap_or_else(|error| panic!("{text}: {error}"));
    rendered.text
}

/// Returns the output without markers and without the resolved prefix `one.`.
fn plain_text(rendered: &RenderOutput) -> String {
    rendered.text.replace(is_marker, "").replace("one.", "")
}

/// Fragments from which random templates are built.
const PARTS: &[&str] = &[
    "{{",
    "}}",
    " }}",
    "{{ ",
    "env",
    " ",
    "\"",
    "\\\"",
    "`",
    "\"A\"",
    "NONE",
    "-",
    "/*",
    "*/",
    "\n",
    "é",
    "$x",
    ":=",
    "=",
    "|",
    "(",
    ")",
    ".",
    ".a",
    ",",
    "1",
    "if ",
    "range ",
    "with ",
    "{{ end }}",
    "{{ else }}",
    "list ",
    "until ",
    "printf ",
    "\"%s%5d\"",
    "index ",
    "\u{100000}",
    "replace ",
    "trunc ",
    "{{ break }}",
    "define ",
    "template ",
];
