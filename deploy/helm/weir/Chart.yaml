apiVersion: v2
name: weir
description: A Kafka-compatible cluster, with Connect, a schema registry, a console, a page for dead letters, a backup and your stream apps
type: application
version: 0.1.0
kubeVersion: ">=1.30.0-0"
