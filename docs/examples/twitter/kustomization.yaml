# The example in Kubernetes: kubectl apply -k docs/examples/twitter
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - kubernetes/cluster.yaml
  - kubernetes/table.yaml
  - kubernetes/account.yaml
  - kubernetes/role.yaml
  - kubernetes/handler.yaml
  - kubernetes/trigger.yaml
  - kubernetes/job.yaml
configMapGenerator:
  - name: twitter-program
    files: [twitter.py, handler.py]
