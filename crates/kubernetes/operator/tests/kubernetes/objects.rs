//! Creates, edits and watches objects of any kind in a namespace.

use std::fmt::Debug;

use k8s_openapi::NamespaceResourceScope;
use kube::{
    Resource,
    api::{DeleteParams, Patch, PatchParams, PostParams},
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use crate::support::{
    eventually,
    plane::{Namespaced, from},
};

pub trait Object:
    Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned + Serialize
{
}

impl<K> Object for K where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + Debug + DeserializeOwned + Serialize
{
}

impl Namespaced {
    pub async fn add<K: Object>(&self, name: &str, spec: Value) -> K {
        self.api()
            .create(&PostParams::default(), &from(json!({"metadata": {"name": name}, "spec": spec})))
            .await
            .unwrap()
    }

    pub async fn change<K: Object>(&self, name: &str, patch: Value) {
        self.api::<K>().patch(name, &PatchParams::default(), &Patch::Merge(patch)).await.unwrap();
    }

    pub async fn has<K: Object>(&self, name: &str) -> bool {
        self.api::<K>().get_opt(name).await.unwrap().is_some()
    }

    pub async fn discard<K: Object>(&self, name: &str) {
        self.api::<K>().delete(name, &DeleteParams::background()).await.unwrap();
    }

    /// Waits until a condition has this reason, and returns its message.
    pub async fn reports<K: Object>(&self, name: &str, kind: &str, reason: &str) -> String {
        let mut found = Value::Null;
        eventually(&format!("{kind} of {name} is {reason}"), async || {
            let object = json!(self.api::<K>().get(name).await.unwrap());
            let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
            found = conditions.find(|condition| condition["type"] == kind).cloned().unwrap_or_default();
            found["reason"] == reason
        })
        .await;
        found["message"].as_str().unwrap().to_owned()
    }
}
