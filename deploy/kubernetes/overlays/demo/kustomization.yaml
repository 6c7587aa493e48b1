apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: slimfaas-demo
resources:
  - namespace.yaml
  - ../../base
  - node-port.yaml
  - dependencies.yaml
  - cron-job.yaml
patches:
  - path: configuration.yaml
