apiVersion: v2
name: halo
description: S3 object storage, as one node or as a cluster
type: application
# Both are the version in Cargo.toml.
version: 0.4.0
appVersion: "0.4.0"
kubeVersion: ">=1.28.0-0"
keywords: [s3, object-storage, backup]
