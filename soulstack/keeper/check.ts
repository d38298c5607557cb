// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `keeper check`: tests the certificates, backends and database schema that a Keeper
 * needs, without changing anything.
 *
 * @module
 */

import { createPrivateKey, X509Certificate } from "node:crypto";
import { detailOf, formatError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { readKeyFile } from "../../lib/base/text_file.ts";
import { parseCaBundle } from "../../lib/rpc/stream/client_certificate.ts";
import { verifyPlugin } from "../soul/host/plugin.ts";
import { requireOperator } from "./access/first_operator.ts";
import { openTokens } from "./access/tokens.ts";
import { closeRedis, openRedis } from "./cluster/redis.ts";
import type { KeeperConfig } from "./config/config.ts";
import { findSealKey, sealKeyPath } from "./seal_key.ts";
import { openDatabase } from "./store/database.ts";
import { readSchemaVersion } from "./store/migrations.ts";
import { formatPolicy, listPolicyRules } from "./vault/policy.ts";
import { readCa } from "./vault/setup.ts";
import { openVault, type Vault } from "./vault/vault.ts";

export interface Checked {
  readonly subject: string;
  readonly fault?: string;
}

function attempt(subject: string, work: () => unknown): Promise<Checked> {
  return Promise.try(work).then(
    () => ({ subject }),
    (error) => ({ subject, fault: formatError(error) }),
  );
}

function checkPair(cert: string, key: string): void {
  const certificate = new X509Certificate(readKeyFile(cert));
  if (Date.parse(certificate.validTo) < Date.now()) {
    throw new Error(`"${cert}" expired on ${certificate.validTo}`);
  }
  if (!certificate.checkPrivateKey(createPrivateKey(readKeyFile(key)))) {
    throw new Error(`"${key}" is not the key of "${cert}"`);
  }
}

/** Tests signing with an empty CSR: Vault checks the permission and role before it rejects it. */
async function checkSigning(vault: Vault): Promise<void> {
  await vault.sign("", "check.invalid", 60_000).catch((error) => {
    if (
      detailOf(error, "vaultStatus") !== 400 || !/csr/i.test(String(detailOf(error, "vaultErrors")))
    ) throw error;
  });
}

/** Compares the token's capabilities with the policy that the Keeper needs. */
async function checkPolicy(vault: Vault, config: KeeperConfig): Promise<void> {
  const isVersion2 = (await vault.policyPathOf(sealKeyPath(config))) !== sealKeyPath(config);
  const missing = [];
  // The rules for services and providers are optional, and other checks read the referenced secrets.
  const rules = listPolicyRules(config).filter(({ path }) => /\/keeper\/\*$|\/sign\//.test(path));
  for (const rule of rules) {
    const path = isVersion2 ? rule.path : rule.path.replace(/\/(?:meta)?data\//, "/");
    const asked = await vault.call("POST", "sys/capabilities-self", {
      path: path.replace("*", "x"),
    });
    const granted = asked?.data?.capabilities as string[] ?? [];
    const lacks = (name: string) => !granted.includes(name) && !granted.includes("root");
    if (rule.capabilities.some(lacks)) missing.push({ ...rule, path });
  }
  if (missing.length > 0) {
    throw new Error(`Add these rules to the Keeper's policy:\n${formatPolicy(missing).trim()}`);
  }
}

/** Agents get their certificates from the PKI mount, and the stream port must trust that CA. */
async function checkCa(
  vault: Vault,
  { listen, vault: { pki_mount } }: KeeperConfig,
): Promise<void> {
  const file = listen.grpc.event_stream.tls.ca;
  const pem = await readCa(vault, pki_mount);
  if (pem === "") throw new Error(`"${pki_mount}" in Vault has no CA: run "keeper init --setup"`);
  const issuer = new X509Certificate(pem);
  const above = issuer.issuer === issuer.subject
    ? undefined
    : await vault.call("GET", `${pki_mount}/cert/ca_chain`);
  const chain = [issuer, ...parseCaBundle(String(above?.data?.certificate ?? ""))];
  const isInChain = (ca: X509Certificate): boolean =>
    chain.some((each) => each.fingerprint256 === ca.fingerprint256 || each.verify(ca.publicKey));
  if (!parseCaBundle(readKeyFile(file)).some(isInChain)) {
    throw new Error(
      `"${file}" does not contain the CA of "${pki_mount}" in Vault, so agents would be refused`,
    );
  }
}

async function checkDatabase(config: KeeperConfig, vault: Vault): Promise<void> {
  const sql = await openDatabase(
    await vault.resolve(config.postgres.dsn_ref, "dsn"),
    config.postgres,
  );
  await using _ = { [Symbol.asyncDispose]: () => sql.end({ timeout: 1 }) };
  const [{ value } = {}] = await sql`select current_setting('transaction_read_only') as value`;
  if (value === "on") throw new Error("The database is read-only: connect to the primary");
  if (await readSchemaVersion(sql) === 0) {
    throw new Error('The database is empty: run "keeper init --archon NAME"');
  }
  await requireOperator(sql);
  await findSealKey(sql, vault, sealKeyPath(config));
}

async function checkRedis({ redis: settings }: KeeperConfig, vault: Vault): Promise<void> {
  const redis = await openRedis(settings, vault, silentLogger);
  await using _ = { [Symbol.asyncDispose]: () => closeRedis(redis) };
  // Deleting a key that does not exist changes nothing, but needs a primary and the use of scripts.
  await redis.eval('return redis.call("DEL", KEYS[1])', 1, "keeper:check").catch((cause) => {
    throw new Error("Cannot write to Redis: use the primary, and allow EVAL", { cause });
  });
}

/** Runs the checks. A fault hides only the checks that depend on the failed one. */
export async function* checkKeeper(config: KeeperConfig): AsyncIterable<Checked> {
  const { grpc, openapi } = config.listen;
  for (const [name, { tls: { cert, key } }] of Object.entries({ ...grpc, openapi })) {
    if (cert && key) yield attempt(`certificate of ${name}`, () => checkPair(cert, key));
  }
  yield attempt(
    "root CA of the agents' certificates",
    () => new X509Certificate(readKeyFile(grpc.event_stream.tls.ca)),
  );
  const { client_ca } = openapi.tls;
  if (client_ca) {
    yield attempt(
      "CA of the operators' certificates",
      () => new X509Certificate(readKeyFile(client_ca)),
    );
  }
  for (const { type, path, sha256 } of config.cloud.drivers) {
    yield attempt(
      `cloud driver "${type}"`,
      () => verifyPlugin({ path, sha256: sha256.toLowerCase() }),
    );
  }
  const opening = openVault(config.vault, silentLogger);
  const opened = await attempt("login to Vault", () => opening);
  yield opened;
  if (opened.fault !== undefined) return;
  const vault = await opening;
  using _ = { [Symbol.dispose]: () => vault.close() };
  yield attempt("Vault policy", () => checkPolicy(vault, config));
  yield attempt("signing of the agents' certificates", () => checkSigning(vault));
  yield attempt("CA of the PKI mount", () => checkCa(vault, config));
  yield attempt("signing key of operator tokens", () => openTokens(config, vault));
  yield attempt(
    "PostgreSQL, schema, first operator and sealing key",
    () => checkDatabase(config, vault),
  );
  yield attempt("Redis", () => checkRedis(config, vault));
}
