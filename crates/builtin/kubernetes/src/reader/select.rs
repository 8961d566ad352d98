//! Applies a directive's filters to Kubernetes objects.

use portolan_text::LabelSelector;

use crate::directive::K8sGateway;
use crate::kind::ResourceKind;
use crate::object::KubeObject;

/// The remedy for an object that a filter excludes.
pub(super) const REMEDY: &str = "Change the object, or the filters of k8s_gateway.";

/// Returns the reason why an object is excluded, or `None` if it is selected.
pub(super) fn exclusion_reason(object: &KubeObject, config: &K8sGateway) -> Option<&'static str> {
    let KubeObject {
        labels,
        annotations,
        ..
    } = object;
    let matches = |selector: &LabelSelector| selector.matches(|key| labels.get(key));
    let is_foreign = annotations
        .external(config, "controller")
        .is_some_and(|it| it != "dns-controller");
    let services = &config.service_selectors;
    Some(match object.key.kind {
        _ if config.publish_only && is_foreign => "its annotation names another controller",
        _ if !config.publish_only && labels.get("k8s-gateway.dns/ignore") == Some("true") => {
            "it has the label k8s-gateway.dns/ignore"
        }
        _ if !config.labels.iter().all(matches) => "\"labels\" excludes it",
        _ if !config
            .annotations
            .iter()
            .all(|it| it.matches(|key| annotations.get(key))) =>
        {
            "\"annotations\" excludes it"
        }
        ResourceKind::Ingress if !has_class(object, &config.ingress_classes) => {
            "\"ingressClasses\" excludes it"
        }
        ResourceKind::Service if !services.is_empty() && !services.iter().any(matches) => {
            "\"serviceLabelSelectors\" excludes it"
        }
        ResourceKind::Service if !has_class(object, &config.service_types) => {
            "\"service_types\" excludes it"
        }
        ResourceKind::Gateway => gateway_exclusion_reason(object, config)?,
        _ => return None,
    })
}

/// Returns the reason why a Gateway, and thereby its routes, are excluded, or `None` if it is
/// selected.
pub(super) fn gateway_exclusion_reason(
    gateway: &KubeObject,
    config: &K8sGateway,
) -> Option<&'static str> {
    let key = &gateway.key;
    let is_it = |text: &String| {
        text.split_once('/').unwrap_or((&key.namespace, text)) == (&*key.namespace, &*key.name)
    };
    if !config.gateways.is_empty() && !config.gateways.iter().any(is_it) {
        return Some("\"gateways\" excludes the Gateway");
    }
    let has_labels = config
        .gateway_labels
        .iter()
        .all(|selector| selector.matches(|key| gateway.labels.get(key)));
    if !has_labels {
        return Some("\"gateway_labels\" excludes the Gateway");
    }
    (!has_class(gateway, &config.gateway_classes))
        .then_some("\"gatewayClasses\" excludes the Gateway")
}

/// Returns whether an object has one of `classes`. An empty list matches every object.
fn has_class(object: &KubeObject, classes: &[impl AsRef<str>]) -> bool {
    classes.is_empty() || classes.iter().any(|class| *class.as_ref() == *object.class)
}
