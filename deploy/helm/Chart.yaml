apiVersion: v2
name: meridian
description: One region of Meridian, a self-hosted, Raft-replicated key management service
type: application
version: 0.12.0
appVersion: 0.12.0
kubeVersion: ">=1.30.0-0"
