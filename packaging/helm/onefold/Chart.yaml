apiVersion: v2
name: onefold
description: A key-value store with the etcd API, files with the S3 API, MapReduce and services in one cluster
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.25.0-0"
