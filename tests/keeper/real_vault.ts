// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts a real Vault with on-disk storage. @module */

import { freeTcpPort } from "../support/ports.ts";
import { runProgram, startDaemon } from "../../lab/services/daemon.ts";
import { parseKeeperConfig } from "../../soulstack/keeper/config/config.ts";
import { issueCertificate, issueSecretId, setUpVault } from "../../soulstack/keeper/vault/setup.ts";
import { openVault } from "../../soulstack/keeper/vault/vault.ts";
import type { Stack } from "./harness.ts";

/** Starts and unseals a Vault without mounts. */
export async function startEmptyVault({ folder, defer }: Stack) {
  const address = `127.0.0.1:${freeTcpPort()}`;
  const env = {
    HOME: folder,
    VAULT_ADDR: `http://${address}`,
    VAULT_TOKEN: "",
  };
  const sh = (script: string) => runProgram("sh", ["-ec", script], { cwd: folder, env });
  Deno.writeTextFileSync(
    `${folder}/vault.hcl`,
    `disable_mlock = true
    storage "file" { path = "vault-data" }
    listener "tcp" {
      address = "${address}"
      tls_disable = true
    }`,
  );
  const daemon = await startDaemon(
    "sh",
    ["-c", "cd && echo $$ >vault.pid && exec vault server -config=vault.hcl >&2"],
    {
      env: { HOME: folder },
      endsBy: "KILL",
      pidFile: `${folder}/vault.pid`,
      ready: /server started/,
    },
  );
  defer(daemon.close);
  const keys = JSON.parse(
    await sh("vault operator init -key-shares=1 -key-threshold=1 -format=json"),
  );
  env.VAULT_TOKEN = keys.root_token;
  const root = { addr: env.VAULT_ADDR, token: env.VAULT_TOKEN };
  const start = async () => {
    await daemon.start();
    await sh(`vault operator unseal ${keys.unseal_keys_hex[0]}`);
  };
  await start();
  return { ...daemon, start, root, sh };
}

/** Starts Vault, and sets it up for hosts below `example.org`. Its root CA overwrites `caFile`. */
export async function startRealVault(stack: Stack) {
  const [vault, { folder, caFile, services }] = [await startEmptyVault(stack), stack];
  const tls = { cert: `${folder}/cert.pem`, key: `${folder}/key.pem` };
  const setup = {
    admin: await openVault(
      parseKeeperConfig(stack.document("a", { vault: vault.root })).vault,
      stack.log,
    ),
    hostDomains: ["example.org"],
    dsn: services.postgres.dsn,
    report: () => {},
  };
  using _ = { [Symbol.dispose]: () => setup.admin.close() };
  /** The `keeper.yml` overrides for a Keeper that uses this Vault. */
  const overrides = {
    vault: {
      addr: vault.root.addr,
      auth: { method: "approle", role_id: "keeper", secret_id_file: `${folder}/secret-id` },
    },
    listen: { grpc: { bootstrap: { tls }, event_stream: { tls } } },
  };
  const all = { ...setup, config: parseKeeperConfig(stack.document("a", overrides)) };
  Deno.writeTextFileSync(caFile, await setUpVault(all));
  const { cert, key } = await issueCertificate(all, ["localhost", "127.0.0.1"]);
  Deno.writeTextFileSync(tls.cert, cert);
  Deno.writeTextFileSync(tls.key, key);
  Deno.writeTextFileSync(`${folder}/secret-id`, await issueSecretId(all));
  return { ...vault, overrides };
}
