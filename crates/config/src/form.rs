//! How a directive is written, declared once: for messages, which may be all that
//! who runs the server has at hand, and for TOML, which is read by it.

/// How a directive is written.
#[derive(Debug)]
pub(crate) struct DirectiveForm {
    /// Its line in a Corefile, as its page has it: the name, then the arguments.
    pub(crate) syntax: &'static str,
    /// What it is in TOML.
    pub(crate) shape: TomlShape,
    /// Its arguments in TOML.
    pub(crate) arguments: &'static [ArgumentForm],
    /// Its argument that `false` stands for in TOML, if leaving it out means something else.
    pub(crate) negated: Option<&'static str>,
    /// Its properties, in the order of its page. In TOML they are written down in
    /// this order.
    pub(crate) properties: &'static [PropertyForm],
}

/// What a directive is in TOML.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TomlShape {
    /// A table of a server, or `true` for an empty one.
    Table,
    /// An array of tables of a server: the directive may be repeated.
    Tables,
    /// A list of a server, each string a directive with its arguments.
    Lines,
    /// A list of a server, the arguments. The keys of the properties begin with
    /// the name of the directive.
    Arguments,
    /// A table of the file, as it is for the process.
    Process,
}

/// A property of a directive.
#[derive(Debug)]
pub(crate) struct PropertyForm {
    /// Its line in a Corefile, as the page of the directive has it.
    pub(crate) syntax: &'static str,
    /// Its key in TOML, if that is not its name with hyphens. A dot leads into a
    /// table.
    pub(crate) key: Option<&'static str>,
    /// Its value in TOML.
    pub(crate) value: TomlValueKind,
}

/// The value of a property in TOML.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TomlValueKind {
    /// The property has no key: it is written as one of the [`Lines`](Self::Lines).
    None,
    /// `true` for the property, which has no words.
    Flag,
    /// `true` or `false` for the two words it may have.
    Switch,
    /// One word.
    Word,
    /// Words.
    Words,
    /// `true` for the property alone, or zones.
    Zones,
    /// A key for each first word that it may have; the value is the further words.
    Choice,
    /// A table of its words.
    Table(&'static [ArgumentForm]),
    /// An array of such tables: the property may be repeated.
    Tables(&'static [ArgumentForm]),
    /// Strings that are each a line of the block.
    Lines,
}

/// A part of a line whose parts have keys of their own in TOML.
#[derive(Debug)]
pub(crate) struct ArgumentForm {
    /// Its key.
    pub(crate) key: &'static str,
    /// How it is written down.
    pub(crate) word: ArgumentKind,
    /// What is written where it is missing.
    pub(crate) missing: ArgumentFallback,
}

/// How a part is written down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArgumentKind {
    /// As a word.
    One,
    /// As words.
    Several,
    /// As a word behind its key.
    Named,
    /// As its key, if it is `true`.
    Flag,
}

/// What is written where a part is missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArgumentFallback {
    /// Nothing.
    Nothing,
    /// This word.
    Always(&'static str),
    /// This word, if a later part is given.
    Default(&'static str),
    /// The argument of the directive with this key, or else this word, if a later
    /// part is given.
    Argument(&'static str, &'static str),
    /// This word, if a later part is given and the part before is the other word.
    After(&'static str, &'static str),
    /// Nothing, which is probably a mistake: this word is what to write.
    Warn(&'static str),
}

// === impl Form ===

impl DirectiveForm {
    /// A directive that is a table in TOML.
    pub(crate) const fn new(syntax: &'static str) -> Self {
        Self {
            syntax,
            shape: TomlShape::Table,
            arguments: &[],
            negated: None,
            properties: &[],
        }
    }

    /// The same with an argument that `false` stands for in TOML.
    pub(crate) const fn negated(self, word: &'static str) -> Self {
        Self {
            negated: Some(word),
            ..self
        }
    }

    /// The same of another shape.
    pub(crate) const fn shaped(self, shape: TomlShape) -> Self {
        Self { shape, ..self }
    }

    /// The same with arguments.
    pub(crate) const fn arguments(self, arguments: &'static [ArgumentForm]) -> Self {
        Self { arguments, ..self }
    }

    /// The same with properties.
    pub(crate) const fn properties(self, properties: &'static [PropertyForm]) -> Self {
        Self { properties, ..self }
    }

    /// The name of the directive.
    pub(crate) fn name(&self) -> &'static str {
        first_word(self.syntax)
    }

    /// The names of its properties.
    pub(crate) fn property_names(&self) -> impl Iterator<Item = &'static str> + use<> {
        let named = |property: &&PropertyForm| !matches!(property.value, TomlValueKind::Lines);
        self.properties.iter().filter(named).map(PropertyForm::name)
    }

    /// Whether a word is one of its properties.
    pub(crate) fn has_property(&self, word: &str) -> bool {
        self.property_names().any(|property| property == word)
    }

    /// The syntax of the directive, or of a property.
    pub(crate) fn syntax_of(&self, word: &str) -> Option<&'static str> {
        if word == self.name() {
            return Some(self.syntax);
        }
        let mut properties = self.properties.iter();
        properties
            .find(|property| property.name() == word)
            .map(|property| property.syntax)
    }
}

// === impl Property ===

impl PropertyForm {
    /// A property with a value.
    const fn new(syntax: &'static str, value: TomlValueKind) -> Self {
        Self {
            syntax,
            key: None,
            value,
        }
    }

    /// One that is there or not.
    pub(crate) const fn flag(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Flag)
    }

    /// One with one of two words, the first of which says yes.
    pub(crate) const fn switch(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Switch)
    }

    /// One with one word.
    pub(crate) const fn word(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Word)
    }

    /// One with words.
    pub(crate) const fn words(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Words)
    }

    /// One with zones, or without for all of them.
    pub(crate) const fn zones(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Zones)
    }

    /// One whose first word is one of a few, each with a key of its own.
    pub(crate) const fn choice(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Choice)
    }

    /// One whose words have keys of their own.
    pub(crate) const fn table(syntax: &'static str, parts: &'static [ArgumentForm]) -> Self {
        Self::new(syntax, TomlValueKind::Table(parts))
    }

    /// One that may be repeated, and whose words have keys of their own.
    pub(crate) const fn tables(syntax: &'static str, parts: &'static [ArgumentForm]) -> Self {
        Self::new(syntax, TomlValueKind::Tables(parts))
    }

    /// One that has no key in TOML.
    pub(crate) const fn line(syntax: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::None)
    }

    /// Lines of the block, whatever they say.
    pub(crate) const fn lines(syntax: &'static str, key: &'static str) -> Self {
        Self::new(syntax, TomlValueKind::Lines).with_key(key)
    }

    /// The same with another key in TOML.
    pub(crate) const fn with_key(self, key: &'static str) -> Self {
        Self {
            key: Some(key),
            ..self
        }
    }

    /// Its name.
    pub(crate) fn name(&self) -> &'static str {
        first_word(self.syntax)
    }

    /// The words that the first one may be.
    pub(crate) fn choices(&self) -> impl Iterator<Item = &'static str> + use<> {
        let choices = self.syntax.split(' ').nth(1);
        choices.into_iter().flat_map(|choices| choices.split('|'))
    }
}

// === impl Part ===

impl ArgumentForm {
    /// A part that is written in a way.
    const fn new(key: &'static str, word: ArgumentKind) -> Self {
        Self {
            key,
            word,
            missing: ArgumentFallback::Nothing,
        }
    }

    /// One that is a word.
    pub(crate) const fn word(key: &'static str) -> Self {
        Self::new(key, ArgumentKind::One)
    }

    /// One that is several words.
    pub(crate) const fn words(key: &'static str) -> Self {
        Self::new(key, ArgumentKind::Several)
    }

    /// One that is a word behind its key.
    pub(crate) const fn named(key: &'static str) -> Self {
        Self::new(key, ArgumentKind::Named)
    }

    /// One that is there or not.
    pub(crate) const fn flag(key: &'static str) -> Self {
        Self::new(key, ArgumentKind::Flag)
    }

    /// The same with something in its place where it is missing.
    pub(crate) const fn or(self, missing: ArgumentFallback) -> Self {
        Self { missing, ..self }
    }
}

/// What to do with a property that stands among the arguments.
pub(crate) const MISPLACED_PROPERTY_HINT: &str = "write it into the braces, on a line of its own";

/// The word that a line begins with.
fn first_word(line: &'static str) -> &'static str {
    line.split(' ').next().unwrap_or(line)
}

#[cfg(test)]
mod tests {
    use crate::directive::FORMS;

    #[test]
    fn every_directive_syntax_matches_its_reference_page() {
        for form in FORMS.iter().filter(|form| !form.properties.is_empty()) {
            // Tests run in the directory of their crate.
            let page = match form.name() {
                "console" => "../../docs/reference/console.md".to_owned(),
                name => format!("../../docs/reference/directives/{name}.md"),
            };
            let page = std::fs::read_to_string(&page).expect(&page);
            let (_, syntax) = page.split_once("## Syntax").expect("it has a syntax");
            let written: Vec<&str> = syntax
                .lines()
                .skip_while(|line| !line.starts_with("~~~"))
                .skip(1)
                .take_while(|line| !line.starts_with("~~~"))
                .map(|line| line.trim().trim_end_matches(" {"))
                .filter(|line| !matches!(*line, "" | "}"))
                .collect();
            let properties = form.properties.iter().map(|property| property.syntax);
            let declared = std::iter::once(form.syntax).chain(properties);
            let declared: Vec<&str> = declared.filter(|line| !line.is_empty()).collect();
            assert_eq!(declared, written);
        }
    }
}
