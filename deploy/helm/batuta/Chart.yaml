apiVersion: v2
name: batuta
description: Self-hosted manager for Kubernetes clusters on Talos Linux and ALT Orchestra
type: application
version: 0.7.0
appVersion: 0.7.0
# A LoadBalancer Service with both TCP and UDP ports is stable since 1.26.
kubeVersion: ">=1.26.0-0"
