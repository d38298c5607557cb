// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sets up Vault for a Keeper: the mounts, the CA, the PKI roles, the policy and the AppRole.
 *
 * It only adds missing parts and never replaces a secret or a CA, so it can be repeated.
 *
 * @module
 */

import { isIP } from "node:net";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { noJitter, retry } from "../../../lib/base/retry.ts";
import type { KeeperConfig } from "../config/config.ts";
import { formatPolicy, listPolicyRules, pathOfReference } from "./policy.ts";
import type { Fields } from "./session.ts";
import type { Vault } from "./vault.ts";

/** The input of a set-up. */
export interface VaultSetup {
  /** A session with an administrator's token. */
  readonly admin: Vault;
  readonly config: KeeperConfig;
  /** The domains whose hosts may get a certificate. They are added to the earlier ones. */
  readonly hostDomains: readonly string[];
  /** The URL of PostgreSQL. It is needed only if Vault does not have it yet. */
  readonly dsn: string | undefined;
  /** Stored at `redis.password_ref`, in the same way. */
  readonly redisPassword?: string | undefined;
  /** Receives one line for each change. */
  readonly report: (line: string) => void;
}

/** The name of the Keeper's policy, AppRole and PKI role. */
const KEEPER = "keeper";
const CA_TTL = "87600h";
const KEY_TYPE = { key_type: "ec", key_bits: 256 };
const MOUNT_ATTEMPTS = 50;
const DSN = { name: "PostgreSQL URL", field: "dsn", variable: "KEEPER_POSTGRES_DSN" };
const PASSWORD = { name: "Redis password", field: "password", variable: "KEEPER_REDIS_PASSWORD" };

async function read(admin: Vault, path: string): Promise<Fields | undefined> {
  return (await admin.call("GET", path))?.data ?? undefined;
}

/** Creates the missing parts. Returns the certificate of the CA, as PEM. */
export async function setUpVault(setup: VaultSetup): Promise<string> {
  const { admin, config: { vault }, report } = setup;
  const create = async (what: string, path: string, fields: Fields): Promise<void> => {
    await admin.call("POST", path, fields);
    report(`created ${what}`);
  };
  const mounts = await read(admin, "sys/mounts") ?? {};
  const hasMount = (name: string, type: string): boolean => {
    const found = mounts[`${name}/`] as Fields | undefined;
    const isOld = type === "kv" && (found?.options as Fields | null)?.version !== "2";
    if (found === undefined || found.type === type && !isOld) return found !== undefined;
    throw new CodedError(
      "failedPrecondition",
      `Cannot set up Vault: "${name}" is not a ${
        type === "kv"
          ? `key-value mount of version 2: run "vault kv enable-versioning ${name}", or`
          : "PKI mount:"
      } choose another vault.${type}_mount`,
    );
  };
  const [hasKv, hasPki] = [hasMount(vault.kv_mount, "kv"), hasMount(vault.pki_mount, "pki")];
  if (!hasKv) {
    const fields = { type: "kv", options: { version: "2" } };
    await create(`the key-value mount "${vault.kv_mount}"`, `sys/mounts/${vault.kv_mount}`, fields);
  }
  if (!hasPki) {
    const fields = { type: "pki", config: { max_lease_ttl: CA_TTL } };
    await create(`the PKI mount "${vault.pki_mount}"`, `sys/mounts/${vault.pki_mount}`, fields);
  }
  if (await readCa(admin, vault.pki_mount) === "") {
    const fields = { common_name: "Soul Stack", ttl: CA_TTL, ...KEY_TYPE };
    await create("the root CA", `${vault.pki_mount}/root/generate/internal`, fields);
  }
  await setUpHostRole(setup);
  if (!await read(admin, `${vault.pki_mount}/roles/${KEEPER}`)) {
    const fields = { allow_any_name: true, client_flag: false, ...KEY_TYPE };
    await create(`the PKI role "${KEEPER}"`, `${vault.pki_mount}/roles/${KEEPER}`, fields);
  }
  if (!await read(admin, `sys/policies/acl/${KEEPER}`)) {
    const policy = formatPolicy(listPolicyRules(setup.config));
    await create(`the policy "${KEEPER}"`, `sys/policies/acl/${KEEPER}`, { policy });
  }
  const { method, mount, role_id = KEEPER } = vault.auth;
  if (method === "approle" && !(await read(admin, "sys/auth"))?.[`${mount}/`]) {
    await create(`the auth method "${mount}"`, `sys/auth/${mount}`, { type: "approle" });
  }
  if (method === "approle" && !await read(admin, `auth/${mount}/role/${KEEPER}`)) {
    const fields = { role_id, policies: KEEPER, token_ttl: "1h" };
    await create(`the AppRole "${KEEPER}"`, `auth/${mount}/role/${KEEPER}`, fields);
  }
  const { dsn, redisPassword, config: { postgres, redis } } = setup;
  await storeCredential(setup, DSN, postgres.dsn_ref, dsn);
  if (redis.password_ref) await storeCredential(setup, PASSWORD, redis.password_ref, redisPassword);
  return await readCa(admin, vault.pki_mount);
}

/** Returns the CA certificate of a PKI mount; empty if it has none. */
export async function readCa(vault: Vault, mount: string): Promise<string> {
  const found = await read(vault, `${mount}/cert/ca`).catch((error) => {
    // Newer versions of Vault answer with status 400.
    if (codeOf(error) !== "invalidArgument") throw error;
  });
  return found?.certificate ? `${String(found.certificate).trim()}\n` : "";
}

async function setUpHostRole({ admin, config, hostDomains, report }: VaultSetup): Promise<void> {
  const { pki_mount, pki_role } = config.vault;
  const path = `${pki_mount}/roles/${pki_role}`;
  const role = await read(admin, path);
  const known = role?.allowed_domains as string[] | null ?? [];
  const added = hostDomains.filter((domain) => !known.includes(domain));
  if (role === undefined && added.length === 0) {
    throw new CodedError(
      "invalidArgument",
      "Cannot set up Vault: name the domain of your hosts with --host-domain",
    );
  }
  const seconds = Math.ceil(config.timings.seed_ttl / 1000);
  // Vault would shorten each certificate to the role's limit. A limit of 0 is none.
  const isShort = role === undefined || (Number(role.max_ttl) || Infinity) < seconds;
  if (added.length === 0 && !isShort) return;
  await admin.call("POST", path, {
    // With the server flag, a host could impersonate a Keeper.
    ...role ?? {
      allow_subdomains: true,
      server_flag: false,
      ...KEY_TYPE,
    },
    ...isShort && { max_ttl: `${seconds}s` },
    allowed_domains: [...known, ...added],
  });
  if (isShort) report(`allowed certificates of ${Math.ceil(seconds / 86_400)} days`);
  if (added.length > 0) report(`allowed certificates for hosts in ${added.join(", ")}`);
}

async function storeCredential(
  { admin, report }: VaultSetup,
  { name, variable, field: usual }: typeof DSN,
  reference: string,
  value: string | undefined,
): Promise<void> {
  const [path, field] = [pathOfReference(reference), reference.split("#")[1] ?? usual];
  // A new key-value mount refuses requests for a moment.
  const backoff = { initialMs: 200, maximumMs: 200, random: noJitter };
  const fields = await retry(
    { on: ["invalidArgument"], attempts: MOUNT_ATTEMPTS, backoff },
    () => admin.read(path),
  );
  const stored = fields?.[field];
  if (stored && (value === undefined || value === stored)) return;
  if (stored || value === undefined) {
    throw new CodedError(
      "failedPrecondition",
      stored
        ? `Cannot set up Vault: "${path}" has another ${name}: unset ${variable}, or replace it with "vault kv put"`
        : `Cannot set up Vault: pass the ${name} in ${variable}`,
    );
  }
  await admin.write(path, { ...fields, [field]: value });
  report(`stored the ${name} at "${path}"`);
}

/** Issues a server certificate for a Keeper's DNS names and IP addresses, valid for a year. */
export async function issueCertificate(
  { admin, config: { vault } }: VaultSetup,
  names: readonly string[],
): Promise<{ readonly cert: string; readonly key: string }> {
  const dnsNames = names.filter((name) => !isIP(name));
  const issued = await admin.call("POST", `${vault.pki_mount}/issue/${KEEPER}`, {
    common_name: dnsNames[0] ?? KEEPER,
    exclude_cn_from_sans: true,
    alt_names: dnsNames.join(),
    ip_sans: names.filter((name) => isIP(name)).join(),
    private_key_format: "pkcs8",
    ttl: "8760h",
  });
  const { certificate, private_key, ca_chain } = issued?.data ?? {};
  const chain = [certificate, ...Array.isArray(ca_chain) ? ca_chain : []];
  return { cert: `${chain.join("\n")}\n`, key: `${private_key}\n` };
}

/** Creates a secret ID for the Keeper's AppRole. */
export async function issueSecretId({ admin, config: { vault } }: VaultSetup): Promise<string> {
  const issued = await admin.call("POST", `auth/${vault.auth.mount}/role/${KEEPER}/secret-id`, {});
  return `${issued?.data?.secret_id}\n`;
}
