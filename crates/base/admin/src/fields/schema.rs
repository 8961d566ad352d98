//! Lists the fields of a struct, as its JSON schema describes them.

use schemars::JsonSchema;
use schemars::generate::SchemaSettings;
use serde_json::Value;

/// The description of one field of a form or a query string.
#[derive(Debug)]
pub struct FieldSchema {
    /// The name of the field.
    pub name: String,
    /// Whether the field must be given.
    pub is_required: bool,
    /// The doc comment in one line, without its final period.
    pub description: String,
    /// The schema of the value.
    pub value: Value,
}

/// Returns the fields of `T`: the required ones first, and otherwise in alphabetical order.
pub fn fields_of<T: JsonSchema>() -> Vec<FieldSchema> {
    let settings =
        SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
    let schema = T::json_schema(&mut settings.into_generator()).to_value();
    let required = schema["required"].as_array();
    let mut fields: Vec<_> = schema["properties"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|(name, property)| {
            let comment = property["description"].as_str().unwrap_or_default();
            FieldSchema {
                name: name.clone(),
                is_required: required.is_some_and(|names| names.iter().any(|other| other == name)),
                description: comment.trim_end_matches('.').replace('\n', " "),
                value: value_schema(property.clone()),
            }
        })
        .collect();
    fields.sort_by_key(|field| !field.is_required);
    fields
}

/// Removes the description from a schema, and also `null`, which no field of a form can be.
fn value_schema(mut schema: Value) -> Value {
    if let Some(keywords) = schema.as_object_mut() {
        keywords.retain(|keyword, value| keyword != "description" && !value.is_null());
    }
    if let Some(kind) = schema.pointer("/type/0").cloned() {
        schema["type"] = kind;
    }
    if let Some(Value::Array(choices)) = schema.get_mut("enum") {
        choices.retain(|choice| !choice.is_null());
    }
    schema
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fields::values::Switch;

    #[derive(JsonSchema)]
    #[expect(dead_code, reason = "only the schema is used")]
    struct Rule {
        /// Whether to leave out
        /// the subdomains.
        exact: Option<Switch>,
        name: String,
    }

    #[test]
    fn an_optional_field_has_its_comment_and_is_never_null() {
        let [name, exact] = <[FieldSchema; 2]>::try_from(fields_of::<Rule>()).unwrap();
        assert_eq!((name.is_required, exact.is_required), (true, false));
        assert_eq!(exact.description, "Whether to leave out the subdomains");
        let choices = ["on", "off", "true", "false"];
        assert_eq!(exact.value, json!({"type": "string", "enum": choices}));
    }
}
