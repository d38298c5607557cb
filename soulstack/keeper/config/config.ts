// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines and validates the Keeper's configuration file, `keeper.yml`. Durations are parsed into
 * milliseconds.
 *
 * @module
 */

import { Secret } from "../../../lib/base/redact.ts";
import { readConfigText } from "../../../lib/lang/config/read.ts";
import {
  key,
  list,
  optionalKey,
  type Parsed,
  type Report,
  requiredKey,
  section,
  type ValueOf,
} from "../../../lib/lang/config/schema.ts";
import { parseEndpoint, parseOneOf, parseWebUrl } from "../../../lib/lang/config/values.ts";
import type { HostPort } from "../../../lib/lang/host_port.ts";
import { CLOUD, PUSH, TIMINGS } from "./fleet_sections.ts";
import { bind, duration, file, flag, matching, reference, text, whole } from "./keys.ts";

const PAIR = {
  cert: requiredKey(file("The server certificate presented to agents, with its chain.")),
  key: requiredKey(file("The private key of the certificate.")),
};

const LISTEN = section({
  grpc: section({
    bootstrap: section({
      addr: bind("0.0.0.0:9442", "The address where new agents exchange their token."),
      tls: section(PAIR),
    }),
    event_stream: section({
      addr: bind("0.0.0.0:9443", "The address where agents open their stream."),
      tls: section({
        ...PAIR,
        ca: requiredKey(file("The root CA of the agents' certificates, and any intermediate CA.")),
      }),
      max_apply_size_mb: whole(8, 1, 256, "The largest message of an agent, in MiB."),
    }),
  }),
  openapi: section({
    addr: bind("0.0.0.0:8080", "The address of the REST and MCP API."),
    tls: section({
      cert: optionalKey(file("The API's certificate. Without it, tokens are sent unencrypted.")),
      key: optionalKey(file("The private key of the certificate.")),
      client_ca: optionalKey(
        file(
          "Refuses clients, also health probes, without a certificate from this CA. They need a token too. Do not use the agents' CA: every host has a certificate from it. Revocation lists are not read.",
        ),
      ),
    }),
    requests_per_second: whole(
      200,
      1,
      100_000,
      "The rate limit for each operator, with bursts of ten times as many.",
    ),
    max_connections: whole(1000, 1, 100_000, "Further connections are closed at once."),
  }),
  metrics: section({ addr: bind("127.0.0.1:9090", "Serves `/metrics` without authentication.") }),
});

function vaultName(fallback: string, doc: string) {
  return key({ ...matching(/^[\w-]+(?:[./][\w-]+)*$/, "a name in Vault", doc), fallback });
}

const VAULT = section({
  addr: requiredKey({ syntax: "URL", doc: "The URL of Vault.", parse: parseWebUrl }),
  ca: optionalKey(file("The CA of Vault's certificate, if it is a private CA.")),
  namespace: optionalKey(
    matching(/^[\w.-]+(?:\/[\w.-]+)*\/?$/, "a name in Vault", "The Vault namespace, if any."),
  ),
  auth: section({
    method: key({
      syntax: "token or approle",
      doc: "The Vault authentication method.",
      fallback: "token",
      parse: parseOneOf(["token", "approle"]),
    }),
    mount: vaultName("approle", "The mount of the `approle` method."),
    role_id: optionalKey(text("The role ID for `approle`.")),
    secret_id_file: optionalKey(
      file("The file with the secret ID for `approle`; read at each login."),
    ),
  }),
  token: optionalKey<Secret>({
    syntax: "text",
    doc: "The token for the `token` method; defaults to `VAULT_TOKEN`.",
    secret: true,
    parse: (value) =>
      typeof value === "string" ? { ok: new Secret(value) } : { rule: "must be a string" },
  }),
  kv_mount: vaultName(
    "secret",
    "The KV mount that stores secrets that operators pass in plain text.",
  ),
  pki_mount: vaultName("pki", "The PKI mount of the CA that signs agent certificates."),
  pki_role: vaultName("soul-seed", "The PKI role that signs agent certificates."),
  timeout: duration("10s", "The timeout for one Vault call."),
});

function parseRedisAddress(value: unknown): Parsed<HostPort | { readonly path: string }> {
  return typeof value === "string" && value.startsWith("/")
    ? { ok: { path: value } }
    : parseEndpoint(value);
}

const REDIS = section({
  addr: optionalKey({
    syntax: "host:port, or the path of a socket",
    doc:
      "The Redis server that all Keeper instances share. Required without `sentinel`. Redis Cluster is not supported.",
    parse: parseRedisAddress,
  }),
  sentinel: section({
    addrs: list(
      requiredKey({
        syntax: "host:port",
        doc:
          "The Sentinels that name the primary. Its certificate must have the address that they announce.",
        parse: parseEndpoint,
      }),
    ),
    master_name: optionalKey(text("The name under which the Sentinels monitor the primary.")),
    password_ref: optionalKey(
      reference("The password of the Sentinels, by default in the field `password`."),
    ),
  }),
  password_ref: optionalKey(reference("The Redis password, by default in the field `password`.")),
  tls: section({
    enabled: flag(false, "Uses TLS for Redis and the Sentinels, and verifies their certificates."),
    ca: optionalKey(file("The CA of their certificates, if it is a private CA.")),
    cert: optionalKey(file("The Keeper's client certificate, if they ask for one.")),
    key: optionalKey(file("The private key of the certificate.")),
  }),
  timeout: duration("5s", "The timeout for one Redis command."),
});

function rule(age: string, what: string) {
  return section({
    enabled: flag(true, `Removes ${what}.`),
    max_age: duration(age, "How long these records are kept."),
    dry_run: flag(false, "Only counts the records, without deleting them."),
  });
}

const REAPER = section({
  enabled: flag(
    true,
    "Whether this instance may become the Reaper, which deletes old database rows.",
  ),
  interval: duration("1h", "The interval between cleanup passes."),
  batch_size: whole(500, 1, 100_000, "Rows that one statement removes."),
  lock_ttl: duration("5m", "After this long another instance replaces a dead Reaper."),
  dry_run: flag(false, "Every rule only counts and logs."),
  rules: section({
    expired_tokens: rule("24h", "bootstrap tokens that expired unused"),
    used_tokens: rule("90d", "used bootstrap tokens"),
    dead_souls: rule("30d", "disconnected agents that are in no incarnation"),
    old_seeds: rule("90d", "the records of expired certificates"),
    runs: rule("30d", "finished runs, except the last of each incarnation"),
    voyages: rule("30d", "finished batch jobs"),
    state_history: rule("1h", "states before the newest 50 of an incarnation, except migrations"),
    audit: rule("365d", "audit events"),
  }),
});

/** The schema of `keeper.yml`. */
export const KEEPER_DOCUMENT = section({
  kid: requiredKey(
    matching(
      /^[a-z][a-z0-9-]{0,62}$/,
      'a name such as "keeper-1"',
      "The unique ID of this Keeper instance.",
    ),
  ),
  listen: LISTEN,
  ui: section({ enabled: flag(true, "Serves the web interface at `/ui` of the API's address.") }),
  postgres: section({
    dsn_ref: key({
      ...reference("A `postgres://` URL, by default in the field `dsn`."),
      fallback: "vault:secret/keeper/postgres",
    }),
    pool: section({
      min: whole(2, 0, 1000, "Connections kept open."),
      max: whole(20, 2, 1000, "The maximum number of connections."),
    }),
    timeout: duration(
      "30s",
      "The statement timeout. An idle transaction times out after half of it.",
    ),
  }),
  redis: REDIS,
  vault: VAULT,
  auth: section({
    jwt: section({
      signing_key_ref: key({
        ...reference(
          "The JWT signing key of at least 32 bytes, by default in the field `signing_key`.",
        ),
        fallback: "vault:secret/keeper/jwt-signing-key",
      }),
      issuer: optionalKey(
        text(
          "The issuer that is written into tokens and required of them. If unset, tokens carry the `kid` and any issuer is accepted.",
        ),
      ),
      ttl_default: duration("24h", "Lifetime of an operator's token."),
      ttl_bootstrap: duration("720h", "Lifetime of the token of `keeper init`."),
    }),
  }),
  git: section({
    allow_local: flag(false, "Whether a repository may be a folder of the Keeper's machine."),
    timeout: duration("60s", "The timeout for one Git command."),
  }),
  timings: TIMINGS,
  max_await_timeout: duration("30m", "The longest `await_timeout` of `core.soul.registered`."),
  push: PUSH,
  cloud: CLOUD,
  reaper: REAPER,
  logging: section({
    level: key({
      syntax: "debug, info, warn or error",
      doc: "The minimum level of log messages.",
      fallback: "info",
      parse: parseOneOf(["debug", "info", "warn", "error"]),
    }),
  }),
});

/** A validated Keeper configuration. */
export type KeeperConfig = ValueOf<typeof KEEPER_DOCUMENT>;

function checkRedis(
  { addr, sentinel, tls }: Partial<KeeperConfig["redis"]>,
  source: unknown,
  refuse: (path: string, rule: string) => void,
): void {
  const hasSentinels = Boolean(sentinel?.addrs?.length);
  // An invalid address is absent from the parsed document too, and is reported already.
  if ((Object(source).redis?.addr ?? undefined) === undefined && !hasSentinels) {
    refuse("redis.addr", "is required without redis.sentinel");
  }
  if (addr !== undefined && hasSentinels) {
    refuse("redis.addr", "must be left out with redis.sentinel");
  }
  if (hasSentinels ? !sentinel?.master_name : sentinel?.master_name ?? sentinel?.password_ref) {
    refuse("redis.sentinel", "needs both addrs and master_name");
  }
  if (!tls?.cert !== !tls?.key) refuse("redis.tls", "needs both cert and key");
  if (!tls?.enabled && (tls?.ca ?? tls?.cert)) {
    refuse("redis.tls.enabled", "must be true to use ca or cert");
  }
  if (tls?.enabled && addr && "path" in addr) {
    refuse("redis.tls.enabled", "must be false for a socket");
  }
}

function checkRules(
  { vault, listen, postgres, redis }: Partial<KeeperConfig>,
  source: unknown,
  report: Report,
) {
  const refuse = (path: string, rule: string) => report({ path, rule, value: undefined });
  for (const name of ["role_id", "secret_id_file"] as const) {
    if (vault?.auth?.method === "approle" && !vault.auth[name]) {
      refuse(`vault.auth.${name}`, 'is required by the method "approle"');
    }
  }
  const tls = listen?.openapi?.tls;
  if (!tls?.cert !== !tls?.key) refuse("listen.openapi.tls", "needs both cert and key");
  if (tls?.client_ca && !tls.cert) refuse("listen.openapi.tls.client_ca", "needs cert and key");
  if (redis !== undefined) checkRedis(redis, source, refuse);
  if (postgres?.pool && postgres.pool.min > postgres.pool.max) {
    refuse("postgres.pool.min", "must not be above max");
  }
}

/** @throws CodedError `invalidArgument` that names every violation. */
export function parseKeeperConfig(text: string): KeeperConfig {
  return readConfigText(text, KEEPER_DOCUMENT, checkRules);
}
