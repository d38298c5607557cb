// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `keeper init --setup`: completes `keeper.yml`, sets up Vault, and writes the
 * certificate and the secret ID of this instance.
 *
 * @module
 */

import { X509Certificate } from "node:crypto";
import { existsSync } from "node:fs";
import { isIP } from "node:net";
import { dirname, resolve } from "node:path";
import { formatError } from "../../lib/base/errors.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { Secret } from "../../lib/base/redact.ts";
import type { KeeperConfig } from "../../soulstack/keeper/config/config.ts";
import type { VaultSetup } from "../../soulstack/keeper/vault/setup.ts";
import type { Vault } from "../../soulstack/keeper/vault/vault.ts";
import { setConfigKeys } from "../config_edit.ts";
import { readText } from "../input_file.ts";
import { replacePrivateFile } from "../replace_file.ts";
import { usageError } from "../usage.ts";

const { parseKeeperConfig } = await import("../../soulstack/keeper/config/config.ts");
const { closeRedis, openRedis } = await import("../../soulstack/keeper/cluster/redis.ts");
const { openDatabase } = await import("../../soulstack/keeper/store/database.ts");
const { issueCertificate, issueSecretId, setUpVault } = await import(
  "../../soulstack/keeper/vault/setup.ts"
);
const { openVault } = await import("../../soulstack/keeper/vault/vault.ts");

/** The options of `keeper init` for the set-up. */
export interface SetupOptions {
  readonly config: string;
  readonly name?: readonly string[];
  readonly hostDomain?: readonly string[];
  readonly redis?: string;
  readonly kid?: string;
}

/** A certificate that expires sooner is replaced, in ms. */
const RENEW_WITHIN_MS = 60 * 86_400_000;

function readVariable(name: string): string | undefined {
  return Deno.env.get(name)?.trim() || undefined;
}

/** Logs in to Vault with the administrator's token in `VAULT_TOKEN`. */
export function openAdminVault({ vault }: KeeperConfig): Promise<Vault> {
  const token = readVariable("VAULT_TOKEN");
  if (token === undefined) {
    throw usageError("Pass the token of a Vault administrator in VAULT_TOKEN");
  }
  const auth = { ...vault.auth, method: "token" } as const;
  return openVault({ ...vault, auth, token: new Secret(token) }, silentLogger);
}

function parseNames(option: string, given: readonly string[] = []): string[] {
  const names = given.flatMap((each) => each.toLowerCase().split(/[\s,;]+/)).filter(Boolean)
    .map((name) => name.replace(/^\*?\.|\.$/g, ""));
  const wrong = names.find((name) => !isIP(name) && !/^[a-z\d-]+(?:\.[a-z\d-]+)*$/.test(name));
  if (wrong === undefined) return [...new Set(names)];
  throw usageError(`${option} must be a DNS name or an IP address: got ${JSON.stringify(wrong)}`);
}

/** The configuration of a new Keeper, with its files beside the configuration file. */
function defaultConfig(folder: string): Record<string, unknown> {
  const tls = () => ({ cert: `${folder}/cert.pem`, key: `${folder}/key.pem` });
  return {
    "kid": "keeper-1",
    "listen.grpc.bootstrap.tls": tls(),
    "listen.grpc.event_stream.tls": { ...tls(), ca: `${folder}/ca.pem` },
    "listen.openapi.tls": tls(),
    "redis.addr": "127.0.0.1:6379",
    "vault.auth": { method: "approle", role_id: "keeper", secret_id_file: `${folder}/secret-id` },
  };
}

/** Writes a new file that the user `keeper` can read, if that user's group owns the directory. */
function writeFile(path: string, text: string, mode: number): void {
  replacePrivateFile(path, text);
  if (Deno.statSync(path).uid === 0) Deno.chownSync(path, 0, Deno.statSync(dirname(path)).gid);
  Deno.chmodSync(path, mode);
  console.log(`wrote ${path}`);
}

/**
 * Copies Vault's CA next to the configuration file, and returns the text that names the copy. The
 * service cannot read the administrator's file in a home directory or in `/tmp`.
 */
function keepVaultCa(source: string, configFile: string, text: string): string {
  const [pem, path] = [readText(source), resolve(dirname(configFile), "vault-ca.pem")];
  if (!existsSync(path) || readText(path) !== pem) writeFile(path, pem, 0o644);
  return setConfigKeys(text, { "vault.ca": path });
}

/** Whether a certificate stays valid for long, and has all the names. */
function isUsable(path: string, names: readonly string[]): boolean {
  if (!existsSync(path)) return false;
  const certificate = new X509Certificate(readText(path));
  return Date.parse(certificate.validTo) - Date.now() > RENEW_WITHIN_MS &&
    names.every((name) => isIP(name) ? certificate.checkIP(name) : certificate.checkHost(name));
}

async function writeCredentials(
  setup: VaultSetup,
  ca: string,
  names: readonly string[],
): Promise<void> {
  const { listen: { grpc }, vault: { auth } } = setup.config;
  const { cert, key, ca: caFile } = grpc.event_stream.tls;
  if (!existsSync(caFile)) writeFile(caFile, ca, 0o644);
  if (!isUsable(cert, names)) {
    const isOurs = !existsSync(cert) ||
      new X509Certificate(readText(cert)).verify(new X509Certificate(ca).publicKey);
    if (!isOurs) {
      throw usageError(
        `"${cert}" lacks a name or expires soon, but another CA issued it: replace or delete it`,
      );
    }
    const issued = await issueCertificate(setup, names);
    writeFile(key, issued.key, 0o640);
    writeFile(cert, issued.cert, 0o644);
  }
  if (auth.method === "approle" && auth.secret_id_file && !existsSync(auth.secret_id_file)) {
    writeFile(auth.secret_id_file, await issueSecretId(setup), 0o640);
  }
}

/** Adds the keys whose values depend on the rest of the configuration. */
function completeConfig(text: string, hasRedisPassword: boolean): string {
  const { redis, vault } = parseKeeperConfig(text);
  return setConfigKeys(text, {
    ...hasRedisPassword && !redis.password_ref &&
      { "redis.password_ref": `vault:${vault.kv_mount}/keeper/redis` },
  });
}

async function checkRedis({ redis }: KeeperConfig, admin: Vault, password: string | undefined) {
  if (password === undefined) return;
  const resolve: Vault["resolve"] = (reference, field) =>
    reference === redis.password_ref ? Promise.resolve(password) : admin.resolve(reference, field);
  await closeRedis(await openRedis(redis, { resolve }, silentLogger));
}

/** Sets up everything that is missing. Returns the first name of this Keeper. */
export async function setUp(options: SetupOptions): Promise<string> {
  const names = parseNames("--name", options.name);
  const hostDomains = parseNames("--host-domain", options.hostDomain);
  if (names[0] === undefined) {
    throw usageError(
      "--setup needs --name, the DNS name or IP address at which hosts reach this Keeper",
    );
  }
  const before = existsSync(options.config) ? readText(options.config) : "";
  const caFile = readVariable("VAULT_CACERT");
  const redisPassword = Deno.env.get("KEEPER_REDIS_PASSWORD")?.replace(/[\r\n]+$/, "") || undefined;
  let text = setConfigKeys(before, {
    ...before === "" ? defaultConfig(dirname(resolve(options.config))) : {},
    ...options.kid === undefined ? {} : { kid: options.kid },
    ...options.redis === undefined ? {} : { "redis.addr": options.redis },
    "vault.addr": readVariable("VAULT_ADDR"),
    "vault.ca": caFile && resolve(caFile),
    "vault.namespace": readVariable("VAULT_NAMESPACE"),
  });
  let config: KeeperConfig;
  try {
    text = completeConfig(text, redisPassword !== undefined);
    config = parseKeeperConfig(text);
  } catch (error) {
    throw usageError(`${formatError(error)}\nVAULT_ADDR sets vault.addr`);
  }
  const admin = await openAdminVault(config);
  using _ = { [Symbol.dispose]: () => admin.close() };
  const dsn = readVariable("KEEPER_POSTGRES_DSN");
  // A wrong URL or password must not be stored, because a second run does not replace it.
  if (dsn !== undefined) await (await openDatabase(dsn, config.postgres)).end();
  await checkRedis(config, admin, redisPassword);
  const setup = { admin, config, hostDomains, dsn, redisPassword, report: console.log };
  const ca = await setUpVault(setup);
  const final = caFile === undefined ? text : keepVaultCa(caFile, options.config, text);
  if (final !== before) writeFile(options.config, final, 0o640);
  await writeCredentials(setup, ca, names);
  return names[0];
}
