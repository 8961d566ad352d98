//! Reads forms and query strings into structs.
//!
//! A struct derives `Deserialize` and `JsonSchema`, and its schema says which fields it has and
//! which of them are required. Do not use `#[serde(flatten)]`, because an error in a flattened
//! field cannot name that field. Call [`Fields::take`] for each struct instead.

mod json;
pub mod schema;
pub(crate) mod values;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Deserialize;
use serde::de::DeserializeOwned;

pub use self::json::form_of;
use self::schema::{FieldSchema, fields_of};
pub use self::values::{Parsed, Switch};
use crate::error::UrlParameterError;
use crate::route::AdminRequest;

/// The maximum length of a value in octets: enough for the longest name with every octet escaped.
const MAX_VALUE_LEN: usize = 1_100;

/// The decoded fields of a form or a query string.
#[derive(Clone, Debug, Default)]
pub struct Fields {
    values: BTreeMap<String, String>,
    /// The names of the fields that count as absent. An unknown one is still a mistake.
    empty: Vec<String>,
    /// The names that were asked for so far, which the error for an unknown field lists.
    known: Vec<String>,
}

/// Reads a form or a query string that may have only the fields of `T`.
pub fn read<T: DeserializeOwned + JsonSchema>(text: &str) -> Result<T, UrlParameterError> {
    Fields::parse(text)?.finish()
}

/// Reads the fields of `T` as they are and ignores all others, for a page that refuses no request.
/// Returns the default if one of them is invalid.
pub fn read_or_default<T: DeserializeOwned + Default>(text: &str) -> T {
    serde_urlencoded::from_str(text).unwrap_or_default()
}

impl Fields {
    /// Like [`Self::parse`], for the query string and the body of a request to the API.
    pub fn of_request(request: &AdminRequest) -> Result<Self, UrlParameterError> {
        Self::parse(&form_of(request)?)
    }

    /// Decodes a form or a query string, and fails on a field that is repeated, too long or not
    /// UTF-8. Values are trimmed, and empty ones count as absent except for [`Self::take_empty`].
    pub fn parse(text: &str) -> Result<Self, UrlParameterError> {
        let mut fields = Self::default();
        for (name, value) in Self::parse_verbatim(text)?.values {
            fields.set(&name, value);
            if !fields.values.contains_key(&name) {
                fields.empty.push(name);
            }
        }
        Ok(fields)
    }

    /// Like [`Self::parse`], but keeps white space and empty values. This is for requests that
    /// do more without a field, so that an empty variable in a script causes an error.
    pub fn parse_verbatim(text: &str) -> Result<Self, UrlParameterError> {
        let mut fields = Self::default();
        for (name, value) in form_urlencoded::parse(text.as_bytes()) {
            // The decoder puts the replacement character in place of invalid UTF-8.
            if value.len() > MAX_VALUE_LEN || value.contains(char::REPLACEMENT_CHARACTER) {
                return Err(UrlParameterError::predicate(&name, "cannot be read"));
            }
            let earlier = fields.values.insert(name.to_string(), value.into_owned());
            if earlier.is_some() {
                return Err(UrlParameterError::predicate(&name, "is given twice"));
            }
        }
        Ok(fields)
    }

    /// Replaces or adds a field. The value is trimmed, and an empty one removes the field.
    pub fn set(&mut self, name: &str, value: impl AsRef<str>) {
        match value.as_ref().trim() {
            "" => self.values.remove(name),
            value => self.values.insert(name.to_owned(), value.to_owned()),
        };
    }

    /// Removes a field that was sent without a value, and returns whether there was one.
    pub fn take_empty(&mut self, name: &str) -> bool {
        self.empty.extract_if(.., |empty| empty == name).count() > 0
    }

    /// Removes and deserializes the fields of `T`, and leaves the others.
    pub fn take<T: DeserializeOwned + JsonSchema>(&mut self) -> Result<T, UrlParameterError> {
        let schemas = fields_of::<T>();
        let values = self.remove(&schemas);
        deserialize(&schemas, &values)
    }

    /// Like [`Self::take`], but fails if any other field is left.
    pub fn finish<T: DeserializeOwned + JsonSchema>(mut self) -> Result<T, UrlParameterError> {
        let schemas = fields_of::<T>();
        let values = self.remove(&schemas);
        // A misspelled field is a better explanation than the field that is missing as a result.
        let unknown = self.empty.iter().filter(|name| !self.known.contains(name));
        match self.values.keys().chain(unknown).next() {
            None => deserialize(&schemas, &values),
            Some(name) if self.known.is_empty() => Err(UrlParameterError::new(
                name,
                "this endpoint takes no parameters",
            )),
            Some(name) => {
                let predicate = format!("is not one of {}", self.known.join(", "));
                Err(UrlParameterError::predicate(name, predicate))
            }
        }
    }

    fn remove(&mut self, schemas: &[FieldSchema]) -> BTreeMap<String, String> {
        let names = schemas.iter().map(|field| &field.name);
        self.known.extend(names.clone().cloned());
        names
            .filter_map(|name| self.values.remove_entry(name))
            .collect()
    }
}

fn deserialize<T: DeserializeOwned>(
    schemas: &[FieldSchema],
    values: &BTreeMap<String, String>,
) -> Result<T, UrlParameterError> {
    let mut required = schemas.iter().filter(|field| field.is_required);
    if let Some(field) = required.find(|field| !values.contains_key(&field.name)) {
        return Err(UrlParameterError::predicate(&field.name, "is missing"));
    }
    // `serde_urlencoded` only reads encoded text.
    let text = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(values)
        .finish();
    let deserializer = serde_urlencoded::Deserializer::new(form_urlencoded::parse(text.as_bytes()));
    serde_path_to_error::deserialize(deserializer).map_err(|error| {
        let message = error.inner().to_string();
        match error.path().iter().next() {
            Some(name) => UrlParameterError::new(&name.to_string(), message),
            None => UrlParameterError::general(message),
        }
    })
}

/// Rejects any parameter, for endpoints that accept none.
pub fn expect_none(query: &str) -> Result<(), UrlParameterError> {
    Fields::parse_verbatim(query)?
        .finish()
        .map(|NoParameters {}| ())
}

#[derive(Deserialize, JsonSchema)]
struct NoParameters {}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Deserialize, JsonSchema)]
    struct Rule {
        name: String,
        port: Option<Parsed<u16>>,
        exact: Option<Switch>,
    }

    #[derive(Debug, Deserialize, JsonSchema)]
    struct Form {
        next: Option<String>,
    }

    #[test]
    fn values_are_decoded_and_trimmed_and_empty_ones_are_absent() {
        let expected = Rule {
            name: "a b&c".to_owned(),
            port: None,
            exact: Some(Switch(true)),
        };
        assert_eq!(read("name=+a+b%26c+&port=+&exact=on"), Ok(expected));
    }

    #[test]
    fn verbatim_fields_keep_empty_values() {
        let form: Form = Fields::parse_verbatim("next=").unwrap().finish().unwrap();
        assert_eq!(form.next.as_deref(), Some(""));
    }

    #[test]
    fn several_structs_share_one_form() {
        let mut fields = Fields::parse("next=block&name=a&port=53").unwrap();
        assert_eq!(
            fields.take::<Form>().unwrap().next.as_deref(),
            Some("block")
        );
        fields.set("name", "b");
        let rule: Rule = fields.clone().finish().unwrap();
        assert_eq!((&*rule.name, rule.port), ("b", Some(Parsed(53))));
        fields.set("x", "1");
        let error = fields.finish::<Rule>().unwrap_err();
        assert_eq!(error.detail, "x: is not one of next, name, exact, port");
    }

    #[test]
    fn errors_name_the_field() {
        let long = format!("name={}", "a".repeat(MAX_VALUE_LEN + 1));
        for (text, name, message) in [
            ("name=", "name", "is missing"),
            ("nam=a", "nam", "is not one of name, exact, port"),
            ("name=&name=b", "name", "is given twice"),
            ("name=%ff", "name", "cannot be read"),
            (&long, "name", "cannot be read"),
            ("name=a&exact=maybe", "exact", "must be on or off"),
            ("name=a&port=x", "port", "invalid digit found in string"),
        ] {
            let error = read::<Rule>(text).unwrap_err();
            assert_eq!(error.parameter.as_deref(), Some(name));
            assert_eq!(error.detail, format!("{name}: {message}"));
        }
    }
}
