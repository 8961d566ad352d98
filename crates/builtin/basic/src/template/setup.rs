//! Parsing of the `template` directive.

use std::sync::Arc;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax, TomlArgumentFallback,
};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::{mnemonic, pattern};
use portolan_gotemplate::Template as GoTemplate;
use portolan_proto::{Class, ExtendedDnsError, Rcode, Rtype, Section};

use super::{RecordTemplate, Template, unknown_fields};
use crate::pattern::ComparableRegex;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("template CLASS TYPE [ZONES...]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[
        ArgumentSyntax::word("class").or(TomlArgumentFallback::Always("ANY")),
        ArgumentSyntax::word("type").or(TomlArgumentFallback::Always("ANY")),
        ArgumentSyntax::words("zones"),
    ])
    .properties(&[
        PropertySyntax::words("match REGEXP..."),
        PropertySyntax::words("answer RECORD..."),
        PropertySyntax::words("additional RECORD..."),
        PropertySyntax::words("authority RECORD..."),
        PropertySyntax::word("rcode RCODE"),
        PropertySyntax::words("ederror CODE [TEXT]").single(),
        PropertySyntax::zones("fallthrough [ZONES...]"),
    ]);

pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Located<Template>> {
    let mut templates = Vec::with_capacity(written.len());
    for directive in written {
        let arguments = read_arguments(
            &mut ArgumentCursor::arguments(scope.plugin, directive),
            scope,
        );
        let Some(mut template) = scope.sink.ok_or_record(arguments) else {
            continue;
        };
        let mut record_tokens = Vec::new();
        scope.properties(directive, |words, scope| {
            read_property(words, scope, &mut template, &mut record_tokens)
        });
        // A record may use the groups of a later `match`.
        for (record, token) in template.records.iter().zip(&record_tokens) {
            if let Some(warning) = unknown_fields::warning(&template, record) {
                scope.warn_at(token, warning);
            }
        }
        templates.push(Located::new(template, &directive.name.position));
    }
    templates
}

/// Reads `CLASS TYPE [ZONES...]`.
fn read_arguments(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
) -> Result<Template, ConfigError> {
    let class = words.expect()?;
    let class = match mnemonic::class(&class.text) {
        Some(Class::ANY) => None,
        Some(class) => Some(class),
        None => return Err(words.error(format!("invalid query class {}", class.text))),
    };
    let rtype = words.expect()?;
    let rtype = match mnemonic::record_type(&rtype.text) {
        Some(Rtype::ANY) => None,
        Some(rtype) => Some(rtype),
        None => return Err(words.error(format!("invalid RR class {}", rtype.text))),
    };
    let zones = words.rest();
    Ok(Template {
        class,
        rtype,
        zones: scope.zones_or_own(words, zones)?,
        patterns: Vec::new(),
        records: Vec::new(),
        rcode: Rcode::NOERROR,
        ederror: None,
        fallthrough: None,
    })
}

fn read_property(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    template: &mut Template,
    record_tokens: &mut Vec<Token>,
) -> Result<(), ConfigError> {
    let section = match words.current().text.as_str() {
        "answer" => Section::Answer,
        "authority" => Section::Authority,
        "additional" => Section::Additional,
        "match" => {
            for token in words.expect_rest()? {
                template
                    .patterns
                    .push(ComparableRegex(pattern::compile(words, token)?));
            }
            return Ok(());
        }
        "rcode" => {
            let token = words.expect()?;
            template.rcode = mnemonic::rcode(&token.text)
                .ok_or_else(|| words.error(format!("unknown rcode {}", token.text)))?;
            return Ok(());
        }
        "ederror" => {
            let code = words.count("extended DNS error code")?;
            let text = words
                .take()
                .map_or_else(String::new, |token| token.text.clone());
            template.ederror = Some((ExtendedDnsError(code), text));
            return words.end();
        }
        "fallthrough" => {
            Fallthrough::read_into(words, &mut template.fallthrough)?;
            return Ok(());
        }
        // Accepted for compatibility: CNAMEs are always followed.
        "upstream" => {
            words.rest();
            return Ok(());
        }
        "var" | "expr" => {
            let message = format!(
                "'{}' is not supported: put the value directly in the records",
                words.current().text
            );
            return Err(words.error(message));
        }
        _ => return Err(words.unknown_property()),
    };
    for token in words.expect_rest()? {
        template.records.push(RecordTemplate {
            section,
            text: token.text.clone(),
            compiled: Arc::new(compile_record(words, scope, token)?),
        });
        record_tokens.push(token.clone());
    }
    Ok(())
}

/// Compiles a token as the template of a complete record.
fn compile_record(
    words: &ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    token: &Token,
) -> Result<GoTemplate, ConfigError> {
    if !token.text.trim().contains(char::is_whitespace) {
        let message = format!(
            "'{}' is not a complete record: put the whole record into quotes",
            token.text
        );
        // An action may still render a whole record.
        if !token.text.contains("{{") {
            return Err(words.error_at(token, message));
        }
        scope.warn_at(token, message);
    }
    GoTemplate::parse(&token.text).map_err(|error| {
        words.error_at(
            token,
            format!("could not compile template: {}", error.fault),
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{assert_refused, parse};

    #[test]
    fn template_has_records_in_quotes() {
        let block = parse(
            "template ANY A a.org { match ^x ^y ; answer \"{{ .Name }} 60 IN A 192.0.2.1\" ; authority \"a. 1 IN NS b.\" ; rcode NXDOMAIN ; \
         ederror 15 \"no, thanks\" ; fallthrough }",
        );
        let template = &block.template.first().expect("a template").value;
        assert_eq!((template.class, template.rtype), (None, Some(Rtype::A)));
        let patterns: Vec<&str> = template.patterns.iter().map(|it| it.as_str()).collect();
        assert_eq!(patterns, ["^x", "^y"]);
        let sections: Vec<Section> = template
            .records
            .iter()
            .map(|record| record.section)
            .collect();
        assert_eq!(sections, [Section::Answer, Section::Authority]);
        assert_eq!(template.rcode, Rcode::NXDOMAIN);
        assert_eq!(
            template.ederror,
            Some((ExtendedDnsError(15), "no, thanks".to_owned()))
        );
        assert!(template.fallthrough.is_some());
        let block = parse("template IN ANY");
        let template = &block.template.first().expect("a template").value;
        assert_eq!((template.class, template.rtype), (Some(Class::IN), None));
    }

    #[test]
    fn errors_include_a_remedy() {
        for (text, fragment) in [
            ("template X A", "invalid query class X"),
            ("template IN FOO", "invalid RR class FOO"),
            (
                "template IN A { answer a }",
                "put the whole record into quotes",
            ),
            (
                "template IN A { answer \"a {{ .Name\" }",
                "could not compile template",
            ),
            ("template IN A { match (a }", "error parsing regexp"),
            ("template IN A { var a b }", "'var' is not supported"),
        ] {
            assert_refused(text, fragment);
        }
    }
}
