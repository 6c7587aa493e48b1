# The namespace of the demonstration. Deleting it also deletes the claims with all data.
apiVersion: v1
kind: Namespace
metadata:
  name: slimfaas-demo
  labels:
    name: slimfaas
