//! Makes a definition read well in `kubectl explain`.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::{
    CustomResourceDefinition, JSONSchemaProps, JSONSchemaPropsOrArray,
};

pub fn readable(mut definition: CustomResourceDefinition) -> CustomResourceDefinition {
    for version in &mut definition.spec.versions {
        if let Some(schema) = version.schema.as_mut().and_then(|it| it.open_api_v3_schema.as_mut()) {
            tidy("", schema);
        }
    }
    definition
}

/// `name` is that of the field with this schema.
fn tidy(name: &str, schema: &mut JSONSchemaProps) {
    schema.description = schema.description.as_deref().map(reflowed);
    // `kubectl` prints a null as `<no value>`. The API server accepts no null for an enum, even if that lists it.
    if let Some(values) = &mut schema.enum_ {
        values.retain(|value| !value.0.is_null());
        schema.nullable = None;
    }
    // A definition cannot name a type for "number or string", so `kubectl` prints `<Object>`.
    if schema.type_.is_none() {
        let examples = if name == "cpu" { "`2`, `0.5` or `500m`" } else { "`512Mi` or `1.5Gi`" };
        schema.description = schema.description.take().map(|text| format!("{text} A quantity, such as {examples}."));
    }
    if let Some(JSONSchemaPropsOrArray::Schema(items)) = &mut schema.items {
        tidy(name, items);
    }
    for (child, field) in schema.properties.iter_mut().flatten() {
        if field.description.is_none() {
            field.description = of_kubernetes_field(name, child).map(str::to_owned);
        }
        tidy(child, field);
    }
}

/// One line for each paragraph, because `kubectl` wraps lines itself.
fn reflowed(description: &str) -> String {
    let paragraphs: Vec<_> = description.split("\n\n").map(|paragraph| paragraph.replace('\n', " ")).collect();
    paragraphs.join("\n\n")
}

/// The fields of the Kubernetes types that a cluster passes on. Their schemas are written by hand, and share their parts.
fn of_kubernetes_field(parent: &str, name: &str) -> Option<&'static str> {
    Some(match (parent, name) {
        ("env", "name") => "The name of the variable.",
        ("env", "value") => "The value of the variable.",
        ("tolerations", "key") => "The key of the taint. Absent: all keys.",
        ("tolerations", "operator") => "Whether the taint must have `value`, or only exist.",
        ("tolerations", "value") => "The value of the taint.",
        (_, "apiVersion") => "The version of the schema that `fieldPath` refers to.",
        (_, "cidr") => "The range, such as `10.0.0.0/8`.",
        (_, "configMapKeyRef") => "A key of a ConfigMap in the cluster's namespace.",
        (_, "cpu") => "CPU, in cores.",
        (_, "divisor") => "The unit of the value. Absent: 1.",
        (_, "effect") => "The effect of the taint. Absent: all effects.",
        (_, "ephemeral-storage") => "Local disk space, in bytes.",
        (_, "except") => "Parts of the range that are excluded.",
        (_, "fieldPath") => "The path of the field, such as `metadata.name`.",
        (_, "fieldRef") => "A field of the pod.",
        (_, "ipBlock") => "A range of IP addresses.",
        (_, "key") => "The key whose value is used.",
        (_, "labelSelector" | "podSelector") => "Selects pods by their labels.",
        (_, "matchExpressions") => "Requirements for labels. All must hold.",
        (_, "matchFields") => "Requirements for fields of the node. All must hold.",
        (_, "matchLabelKeys") => "Labels whose values a selected pod must share with the new pod.",
        (_, "matchLabels") => "Labels that must have these values.",
        (_, "maxSkew") => "The largest difference in the number of pods between two topology domains.",
        (_, "memory") => "Memory, in bytes.",
        (_, "minDomains") => "With fewer topology domains, the missing ones count as empty.",
        (_, "mismatchLabelKeys") => "Labels whose values a selected pod must not share with the new pod.",
        (_, "name") => "The name of the object.",
        (_, "namespaces") => "The namespaces of the selected pods.",
        (_, "namespaceSelector") => "Selects namespaces by their labels.",
        (_, "nodeAffinity") => "On which nodes the pods run.",
        (_, "nodeAffinityPolicy") => "Whether only nodes that fit the pod's node affinity and selector count.",
        (_, "nodeSelectorTerms") => "Terms of which a node must match one.",
        (_, "nodeTaintsPolicy") => "Whether only nodes whose taints the pod tolerates count.",
        (_, "operator") => "How the key's value is compared with `values`.",
        (_, "optional") => "Whether the object or its key may be missing.",
        (_, "podAffinity") => "Near which other pods the pods run.",
        (_, "podAffinityTerm" | "preference") => "The term that has this weight.",
        (_, "podAntiAffinity") => "Away from which other pods the pods run.",
        (_, "preferredDuringSchedulingIgnoredDuringExecution") => "What the scheduler prefers for a new pod.",
        (_, "requiredDuringSchedulingIgnoredDuringExecution") => "What the scheduler requires for a new pod.",
        (_, "resource") => "The resource, such as `limits.memory`.",
        (_, "resourceFieldRef") => "A request or limit of the container.",
        (_, "secretKeyRef") => "A key of a Secret in the cluster's namespace.",
        (_, "tolerationSeconds") => "How long a pod stays on a node with the taint. Absent: for ever.",
        (_, "topologyKey") => "Nodes with the same value of this label form one topology domain, such as a zone.",
        (_, "valueFrom") => "Where the value comes from.",
        (_, "values") => "The values to compare with.",
        (_, "weight") => "How much the term counts, from 1 to 100.",
        (_, "whenUnsatisfiable") => "What happens to a pod that would exceed `maxSkew`.",
        _ => return None,
    })
}
