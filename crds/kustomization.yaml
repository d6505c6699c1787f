# Made by `cargo run -p xtask -- generate` from crates/kubernetes/crd: change that, not this.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
- dynamoclusters.dynamo-k8s.io.yaml
- dynamobackups.dynamo-k8s.io.yaml
- dynamobackupschedules.dynamo-k8s.io.yaml
- dynamotables.dynamo-k8s.io.yaml
- dynamoaccesskeys.dynamo-k8s.io.yaml
- dynamoroles.dynamo-k8s.io.yaml
- dynamotriggers.dynamo-k8s.io.yaml
