//! Converts the response to `/images/{id}/json`, and follows an image that was made on the engine's host
//! back to the one that it started from.

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::engine::error::EngineError;
use crate::facts::Labels;
use crate::facts::image::{
    ContainerImage, ImageDefaults, ImageId, ImageInspectResult, ImageUnavailable,
};

/// The description of one image by its engine.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ImageDescription {
    defaults: ImageDefaults,
    /// The image from which `docker commit` or the classic builder has made it.
    parent: Option<ImageId>,
    naming: ImageNaming,
    /// Whether it has `ONBUILD` instructions, which can add labels to the images that are built from it.
    has_triggers: bool,
}

/// The way in which an image got its name.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ImageNaming {
    /// It has none, like the steps of a build.
    #[default]
    Unnamed,
    /// A commit, a build or `docker tag` has named it.
    Local,
    /// It has arrived with its name. An archive for `docker load` may claim any parent.
    Foreign,
}

/// The relevant fields of an image. Its author chooses the others, so they must not be able to make
/// the response unreadable, as they could with bollard's model.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ImageJson {
    config: Option<ImageConfigJson>,
    parent: Option<String>,
    repo_tags: Option<Vec<IgnoredAny>>,
    repo_digests: Option<Vec<IgnoredAny>>,
    metadata: Option<ImageMetadataJson>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ImageConfigJson {
    labels: Option<Labels>,
    env: Option<Vec<String>>,
    on_build: Option<Vec<IgnoredAny>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ImageMetadataJson {
    last_tag_time: Option<String>,
}

/// Maximum number of parents that are inspected for one image. Each step of a build is one.
const MAX_PARENTS: usize = 256;

/// The start of the time that an engine reports for something that has never happened.
const NEVER: &str = "0001-";

/// Decodes the body of a successful response.
///
/// # Errors
///
/// Fails if it is not the expected JSON. The error quotes nothing, because variables may be passwords.
pub(super) fn parse(body: &[u8]) -> Result<ImageDescription, serde_json::Error> {
    let image: ImageJson = serde_json::from_slice(body)
        .map_err(|_| serde::de::Error::custom("it does not describe an image"))?;
    let naming = image.naming();
    let parent = match ContainerImage::from_id(image.parent.as_deref()) {
        // The ID becomes a part of a path.
        ContainerImage::Id(id) if id.bytes().all(|byte| byte.is_ascii_hexdigit()) => Some(id),
        _ => None,
    };
    let config = image.config.unwrap_or_default();
    Ok(ImageDescription {
        defaults: ImageDefaults::new(
            &config.labels.unwrap_or_default(),
            &config.env.unwrap_or_default(),
        ),
        parent,
        naming,
        has_triggers: has_entries(config.on_build.as_deref()),
    })
}

impl ImageDescription {
    /// Drops a parent that does not show where the image was made.
    pub(super) fn without_parent(self) -> Self {
        Self {
            parent: None,
            ..self
        }
    }

    /// Returns the labels and variables that may have come from outside this host. For an image that
    /// was made here, those are the ones of the image that it started from. `fetch` describes a parent.
    ///
    /// # Errors
    ///
    /// Fails if the request for a parent fails, and another one may succeed.
    pub(super) async fn foreign_defaults<F>(
        self,
        fetch: impl Fn(ImageId) -> F,
    ) -> Result<ImageDefaults, EngineError>
    where
        F: Future<Output = Result<Self, EngineError>>,
    {
        let (ImageNaming::Local, Some(mut next)) = (self.naming, self.parent) else {
            return Ok(self.defaults);
        };
        for _ in 0..MAX_PARENTS {
            let image = match fetch(next).await {
                Ok(image) => image,
                Err(error) => match result_of_error(&error) {
                    ImageInspectResult::Unavailable(_) => break,
                    _ => return Err(error),
                },
            };
            match image.parent {
                Some(parent) if image.naming != ImageNaming::Foreign => next = parent,
                _ if image.has_triggers => break,
                _ => return Ok(image.defaults),
            }
        }
        // Nothing shows which of them were added here.
        Ok(self.defaults)
    }
}

impl ImageJson {
    fn naming(&self) -> ImageNaming {
        let is_tagged_here = self
            .metadata
            .as_ref()
            .and_then(|metadata| metadata.last_tag_time.as_deref())
            .is_some_and(|time| !time.starts_with(NEVER));
        if is_tagged_here {
            return ImageNaming::Local;
        }
        if has_entries(self.repo_tags.as_deref()) || has_entries(self.repo_digests.as_deref()) {
            return ImageNaming::Foreign;
        }
        ImageNaming::Unnamed
    }
}

fn has_entries(list: Option<&[IgnoredAny]>) -> bool {
    list.is_some_and(|list| !list.is_empty())
}

/// Returns what a failed request means. Only a refusal or a missing image lets the labels of a container
/// count unchecked, because an image may be able to cause other errors.
pub(super) fn result_of_error(error: &EngineError) -> ImageInspectResult {
    match error.status() {
        Some(401 | 403 | 405) => ImageInspectResult::Unavailable(ImageUnavailable::Refused),
        Some(404) => ImageInspectResult::Unavailable(ImageUnavailable::Gone),
        _ => ImageInspectResult::Failed,
    }
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use serde_json::{Value, json};

    use super::*;

    #[tokio::test]
    async fn an_image_that_was_made_here_has_only_the_defaults_of_its_base() {
        let built = [tagged("2", "a"), image("1", "b"), pulled("", "c")];
        assert_eq!(foreign_label(&built).await.unwrap(), "c");
        let snapshots = [tagged("2", "a"), tagged("1", "b"), tagged("", "c")];
        assert_eq!(foreign_label(&snapshots).await.unwrap(), "c");
        let from_archive = [tagged("2", "a"), pulled("1", "b"), pulled("", "c")];
        assert_eq!(foreign_label(&from_archive).await.unwrap(), "b");
    }

    #[tokio::test]
    async fn an_image_of_unproven_origin_has_all_its_defaults() {
        let mut with_trigger = pulled("", "c");
        with_trigger["Config"]["OnBuild"] = json!(["LABEL from=a"]);
        for (case, images) in [
            ("BuildKit", vec![tagged("", "a")]),
            ("loaded", vec![pulled("1", "a"), pulled("", "c")]),
            ("untagged", vec![image("1", "a"), pulled("", "c")]),
            ("ONBUILD", vec![tagged("1", "a"), with_trigger]),
            ("missing parent", vec![tagged("1", "a"), image("9", "b")]),
            ("loop", vec![tagged("1", "a"), image("1", "b")]),
            ("invalid ID", vec![tagged("../1", "a"), pulled("", "c")]),
        ] {
            assert_eq!(foreign_label(&images).await.unwrap(), "a", "{case}");
        }
    }

    #[tokio::test]
    async fn a_parent_that_cannot_be_read_for_now_is_a_failure() {
        let images = [tagged("1", "a"), json!("<html>")];
        assert!(foreign_label(&images).await.is_err());
    }

    /// Returns the value of the label `from` that is foreign to the first of `images`. The last one has
    /// the ID 1.
    async fn foreign_label(images: &[Value]) -> Result<&'static str, EngineError> {
        let describe = |image: &Value| Ok(parse(image.to_string().as_bytes())?);
        let fetch = |id: ImageId| {
            let index = images.len().checked_sub(id.parse().unwrap());
            ready(match index {
                Some(index) => describe(&images[index]),
                None => Err(EngineError::Refused {
                    status: 404,
                    message: String::new(),
                }),
            })
        };
        let defaults = describe(&images[0])?.foreign_defaults(fetch).await?;
        let value = ["a", "b", "c"]
            .into_iter()
            .find(|value| defaults.has_label("from", value));
        Ok(value.unwrap())
    }

    fn image(parent: &str, label: &str) -> Value {
        json!({
            "Parent": format!("sha256:{parent}"),
            "Metadata": {"LastTagTime": "0001-01-01T00:00:00Z"},
            "Config": {"Labels": {"from": label}},
        })
    }

    fn tagged(parent: &str, label: &str) -> Value {
        let mut image = pulled(parent, label);
        image["Metadata"]["LastTagTime"] = json!("2027-01-09T14:57:08Z");
        image
    }

    fn pulled(parent: &str, label: &str) -> Value {
        let mut image = image(parent, label);
        image["RepoTags"] = json!(["app:latest"]);
        image
    }

    #[test]
    fn absent_labels_and_variables_are_empty() {
        for body in [
            r#"{"Config": null}"#,
            r#"{"Config": {"Labels": null, "Env": null, "Cmd": 7}}"#,
        ] {
            assert_eq!(parse(body.as_bytes()).unwrap(), ImageDescription::default());
        }
    }

    #[test]
    fn an_unreadable_response_is_a_failure_that_quotes_nothing() {
        for body in ["<html>", r#"{"Config": {"Env": "PASSWORD=x"}}"#] {
            let error = EngineError::from(parse(body.as_bytes()).unwrap_err());
            assert!(!error.to_string().contains("PASSWORD"), "{error}");
            assert!(matches!(
                result_of_error(&error),
                ImageInspectResult::Failed
            ));
        }
    }
}
