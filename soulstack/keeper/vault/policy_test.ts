// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { parseKeeperConfig } from "../config/config.ts";
import { formatPolicy, listPolicyRules } from "./policy.ts";

Deno.test("the Vault policy grants the configured secrets and signing roles, and nothing else", () => {
  const config = parseKeeperConfig(`
kid: one
listen:
  grpc:
    bootstrap: { tls: { cert: a.pem, key: a.key } }
    event_stream: { tls: { cert: a.pem, key: a.key, ca: ca.pem } }
postgres: { dsn_ref: "vault:team/kv/keeper/postgres" }
redis: { addr: "127.0.0.1:6379", password_ref: "vault:team/kv/redis#password" }
auth: { jwt: { signing_key_ref: "vault:other/keeper/jwt" } }
vault: { addr: "http://127.0.0.1:8200", kv_mount: team/kv }
push:
  identities:
    signed: { vault_mount: ssh, vault_role: deploy }
    plain: { key_file: /etc/keeper/id }
`);
  assert.deepEqual(formatPolicy(listPolicyRules(config)).trimEnd().split("\n"), [
    'path "team/kv/data/keeper/*" { capabilities = ["create", "read"] }',
    'path "team/kv/data/keeper/providers/*" { capabilities = ["create", "read", "update"] }',
    'path "team/kv/metadata/keeper/providers/*" { capabilities = ["delete"] }',
    'path "team/kv/data/services/*" { capabilities = ["create", "read", "update"] }',
    'path "team/kv/data/redis" { capabilities = ["create", "read"] }',
    'path "other/data/keeper/jwt" { capabilities = ["create", "read"] }',
    'path "pki/sign/soul-seed" { capabilities = ["update"] }',
    'path "ssh/sign/deploy" { capabilities = ["update"] }',
  ]);
});
