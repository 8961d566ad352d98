//! The `OpenAPI` document. Its schemas are derived from the types of the API, and their
//! descriptions are the doc comments of those types.

use portolan_admin::fields::schema::fields_of;
use portolan_inspection::ListPage;
use schemars::generate::SchemaSettings;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde_json::{Value, json};

use crate::parameters::{DEFAULT_LIMIT, MAX_LIMIT};

/// The description of one method on one path of the API.
#[must_use]
pub struct Operation {
    pub(crate) method: &'static str,
    pub(crate) path: &'static str,
    pub(crate) summary: &'static str,
    pub(crate) parameters: Vec<Value>,
    pub(crate) needs_authorization: bool,
    has_etag: bool,
    media_type: &'static str,
    request: Option<fn(&mut SchemaGenerator) -> Schema>,
    response: fn(&mut SchemaGenerator) -> Schema,
}

impl Operation {
    /// Describes an operation that responds with a `T`. The method is in lowercase, and the path
    /// is relative to `/api/v1`.
    pub fn new<T: JsonSchema>(
        method: &'static str,
        path: &'static str,
        summary: &'static str,
    ) -> Self {
        Self {
            method,
            path,
            summary,
            parameters: Vec::new(),
            needs_authorization: false,
            has_etag: false,
            media_type: "application/json",
            request: None,
            response: SchemaGenerator::subschema_for::<T>,
        }
    }

    /// Describes a `GET` operation that responds with a page of a list of `T`.
    pub fn list<T: JsonSchema>(path: &'static str, summary: &'static str) -> Self {
        Self::new::<ListPage<T>>("get", path, summary).paginated()
    }

    /// Describes a `GET` operation that responds with text of the given media type.
    pub fn text(path: &'static str, media_type: &'static str, summary: &'static str) -> Self {
        Self {
            media_type,
            ..Self::new::<String>("get", path, summary)
        }
    }

    /// Adds a parameter. Its `place` is `path`, `query` or `header`.
    pub fn parameter(mut self, place: &str, name: &str, description: &str, schema: &Value) -> Self {
        let mut parameter =
            json!({"name": name, "in": place, "description": description, "schema": schema});
        if place == "path" {
            parameter["required"] = true.into();
        }
        self.parameters.push(parameter);
        self
    }

    /// Adds the fields of `T` as query parameters, with their doc comments as descriptions.
    pub fn parameters<T: JsonSchema>(mut self) -> Self {
        for field in fields_of::<T>() {
            self = self.typed_query(&field.name, &field.description, &field.value);
            if field.is_required {
                self = self.required();
            }
        }
        self
    }

    /// Adds an optional query parameter that takes any text.
    pub fn query(self, name: &str, description: &str) -> Self {
        self.typed_query(name, description, &json!({"type": "string"}))
    }

    /// Adds an optional query parameter whose value must match `schema`.
    pub fn typed_query(self, name: &str, description: &str, schema: &Value) -> Self {
        self.parameter("query", name, description, schema)
    }

    /// Makes the parameter that was added last mandatory.
    pub fn required(mut self) -> Self {
        if let Some(parameter) = self.parameters.last_mut() {
            parameter["required"] = true.into();
        }
        self
    }

    /// Adds the parameter `limit`.
    pub fn limited(self, default: usize) -> Self {
        let schema =
            json!({"type": "integer", "minimum": 1, "maximum": MAX_LIMIT, "default": default});
        self.typed_query("limit", "The maximum number of items", &schema)
    }

    /// Adds the parameters `limit` and `after`.
    pub fn paginated(self) -> Self {
        self.limited(DEFAULT_LIMIT)
            .query("after", "The value of `next` from the previous page")
    }

    /// Like [`Self::paginated`], for a list that is returned whole by default.
    pub(crate) fn paginated_on_request(self) -> Self {
        let schema = json!({"type": "integer", "minimum": 1, "maximum": MAX_LIMIT});
        self.typed_query(
            "limit",
            "The maximum number of items, if the list should have pages",
            &schema,
        )
        .query("after", "The value of `next` from the previous page")
    }

    /// States that the request needs the token or a login.
    pub fn authorized(self) -> Self {
        Self {
            needs_authorization: true,
            ..self
        }
    }

    /// States that the response has an `ETag` header.
    pub fn with_etag(self) -> Self {
        Self {
            has_etag: true,
            ..self
        }
    }

    /// States that the request has a `T` as its body.
    pub fn with_body<T: JsonSchema>(self) -> Self {
        Self {
            request: Some(SchemaGenerator::subschema_for::<T>),
            ..self
        }
    }

    fn to_json(&self, requests: &mut SchemaGenerator, responses: &mut SchemaGenerator) -> Value {
        let content = json!({self.media_type: {"schema": (self.response)(responses)}});
        let mut operation = json!({
            "summary": self.summary,
            "parameters": self.parameters,
            "responses": {
                "200": {"description": "OK", "content": content},
                "default": {"$ref": "#/components/responses/Fault"},
            },
        });
        if self.needs_authorization {
            operation["security"] = json!([{"token": []}]);
        }
        if self.has_etag {
            operation["responses"]["200"]["headers"]["ETag"] = json!({
                "description": "The version of the data, if there is any",
                "schema": {"type": "string"},
            });
        }
        if let Some(request) = self.request {
            let content = json!({"application/json": {"schema": request(requests)}});
            operation["requestBody"] = json!({"required": true, "content": content});
        }
        operation
    }
}

/// Returns the document that describes `operations`.
pub(crate) fn openapi_document(operations: &[Operation]) -> Value {
    let settings = SchemaSettings::draft2020_12()
        .with(|settings| settings.definitions_path = "/components/schemas".into());
    let mut requests = settings.clone().for_deserialize().into_generator();
    let mut responses = settings.for_serialize().into_generator();

    let mut paths = json!({});
    for operation in operations {
        paths[operation.path][operation.method] = operation.to_json(&mut requests, &mut responses);
    }
    let mut schemas = responses.take_definitions(true);
    schemas.extend(requests.take_definitions(true));
    let text = json!({"type": "string"});
    schemas.insert(
        "Fault".to_owned(),
        json!({
            "type": "object",
            "properties": {
                "type": text,
                "title": text,
                "status": {"type": "integer"},
                "detail": text,
                "parameter": text,
            },
            "required": ["type", "title", "status", "detail"],
        }),
    );
    let fault = json!({
        "description": "An error in the format of RFC 9457",
        "content": {
            "application/problem+json": {"schema": {"$ref": "#/components/schemas/Fault"}},
        },
    });
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Portolan",
            "version": "1",
            "description": "Times are RFC 3339 in UTC, names end in a dot, and what is not \
                            known is null. Fields are only ever added.",
        },
        "servers": [{"url": "../v1"}],
        "security": [{}, {"token": []}],
        "paths": paths,
        "components": {
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
            "responses": {"Fault": fault},
            "schemas": schemas,
        },
    })
}
