apiVersion: v2
name: idem
description: A gateway that makes any HTTP API idempotent
type: application
version: 0.15.0
