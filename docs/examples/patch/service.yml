name: patch
description: Upgrades the packages of Debian or Ubuntu hosts, one host at a time
state_schema_version: 1
state_schema: { type: object }
