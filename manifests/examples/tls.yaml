# Certificates of the operator's own authority, and clients that have to show a token.
#
#   kubectl apply -f manifests/examples/tls.yaml
#
# The operator makes an authority for this cluster alone, issues each node a certificate, and renews all of them while
# the nodes serve.
apiVersion: v1
kind: Secret
metadata:
  name: vault-tokens
# Tokens, one a line. Add the new one, move the clients, then take the old one out: no node is restarted for it.
stringData:
  # These read and write.
  client: |
    change-me-before-you-apply-this
  # These change the ring and make buckets, too.
  admin: |
    change-me-as-well
---
apiVersion: dynamo-k8s.io/v1alpha1
kind: DynamoCluster
metadata:
  name: vault
spec:
  replicas: 3
  tls:
    # The default. `Secret` uses certificates that you manage, for example with cert-manager.
    mode: OperatorCA
    certificateDays: 90
    caDays: 3650
    # A token of the Secret, or a certificate of the authority.
    clientAuth: Token
    tokensSecretName: vault-tokens
