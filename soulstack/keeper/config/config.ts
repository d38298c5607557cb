// SPDX-License-Identifier: AGPL-3.0-or-later

/** The keys of `keeper.yml`. Durations are read in ms. @module */

import { Secret } from "../../../base/redact.ts";
import { readConfigText } from "../../../lang/config/read.ts";
import {
  key,
  optionalKey,
  type Parsed,
  type Report,
  requiredKey,
  section,
  type ValueOf,
} from "../../../lang/config/schema.ts";
import { parseEndpoint, parseOneOf, parseWebUrl } from "../../../lang/config/values.ts";
import type { HostPort } from "../../../lang/host_port.ts";
import { PUSH, TIMINGS } from "./fleet_sections.ts";
import { bind, duration, file, flag, matching, reference, text, whole } from "./keys.ts";

const PAIR = {
  cert: requiredKey(file("The certificate that agents are shown, with its chain.")),
  key: requiredKey(file("Its private key.")),
};

const LISTEN = section({
  grpc: section({
    bootstrap: section({
      addr: bind("0.0.0.0:9442", "Where new agents exchange their token."),
      tls: section(PAIR),
    }),
    event_stream: section({
      addr: bind("0.0.0.0:9443", "Where agents open their stream."),
      tls: section({ ...PAIR, ca: requiredKey(file("The root of the agents' certificates.")) }),
      max_apply_size_mb: whole(8, 1, 256, "The largest message of an agent, in MiB."),
    }),
  }),
  openapi: section({
    addr: bind("0.0.0.0:8080", "REST and MCP."),
    tls: section({
      cert: optionalKey(file("Without it, tokens travel in the clear.")),
      key: optionalKey(file("Its private key.")),
    }),
    requests_per_second: whole(
      200,
      1,
      100_000,
      "For each operator, with bursts of ten times as many.",
    ),
  }),
  metrics: section({ addr: bind("127.0.0.1:9090", "Serves `/metrics`, to anybody.") }),
});

function vaultName(fallback: string, doc: string) {
  return key({ ...matching(/^[\w-]+(?:[./][\w-]+)*$/, "a name in Vault", doc), fallback });
}

const VAULT = section({
  addr: requiredKey({ syntax: "URL", doc: "Where Vault answers.", parse: parseWebUrl }),
  ca: optionalKey(file("The authority of Vault's certificate, if it is a private one.")),
  auth: section({
    method: key({
      syntax: "token or approle",
      doc: "How to log in.",
      fallback: "token",
      parse: parseOneOf(["token", "approle"]),
    }),
    role_id: optionalKey(text("For `approle`.")),
    secret_id_file: optionalKey(file("For `approle`; read at each login.")),
  }),
  token: optionalKey<Secret>({
    syntax: "text",
    doc: "For `token`; without it `VAULT_TOKEN` counts.",
    secret: true,
    parse: (value) =>
      typeof value === "string" ? { ok: new Secret(value) } : { rule: "must be a text" },
  }),
  kv_mount: vaultName("secret", "Where secrets that operators give in plain text are kept."),
  pki_mount: vaultName("pki", "The authority of agents."),
  pki_role: vaultName("soul-seed", "The role that signs their certificates."),
  timeout: duration("10s", "For one call."),
});

function parseRedisAddress(value: unknown): Parsed<HostPort | { readonly path: string }> {
  return typeof value === "string" && value.startsWith("/")
    ? { ok: { path: value } }
    : parseEndpoint(value);
}

function rule(age: string, what: string) {
  return section({
    enabled: flag(true, `Removes ${what}.`),
    max_age: duration(age, "How long they are kept."),
    dry_run: flag(false, "Only counts them."),
  });
}

const REAPER = section({
  enabled: flag(true, "Whether this instance may become the Reaper."),
  interval: duration("1h", "Between two turns."),
  batch_size: whole(500, 1, 100_000, "Rows that one statement removes."),
  lock_ttl: duration("5m", "After this long another instance replaces a dead Reaper."),
  dry_run: flag(false, "Every rule only counts and logs."),
  rules: section({
    expired_tokens: rule("24h", "bootstrap tokens that expired unused"),
    used_tokens: rule("90d", "used bootstrap tokens"),
    dead_souls: rule("30d", "disconnected agents that are in no incarnation"),
    old_seeds: rule("90d", "the records of expired certificates"),
    runs: rule("30d", "finished runs, but for the last of each incarnation"),
    state_history: rule("1h", "states before the newest 50 of an incarnation, but no migration"),
    audit: rule("365d", "audit events"),
  }),
});

/** All keys. */
export const KEEPER_DOCUMENT = section({
  kid: requiredKey(
    matching(/^[a-z][a-z0-9-]{0,62}$/, 'a name such as "keeper-1"', "Differs for each instance."),
  ),
  listen: LISTEN,
  postgres: section({
    dsn_ref: key({
      ...reference("A `postgres://` URL, by default in the field `dsn`."),
      fallback: "vault:secret/keeper/postgres",
    }),
    pool: section({
      min: whole(2, 0, 1000, "Connections kept open."),
      max: whole(20, 2, 1000, "The most connections."),
    }),
    timeout: duration("30s", "For a statement; half of it for a silent transaction."),
  }),
  redis: section({
    addr: requiredKey({
      syntax: "host:port, or the path of a socket",
      doc: "One Redis for all instances.",
      parse: parseRedisAddress,
    }),
    password_ref: optionalKey(reference("By default in the field `password`.")),
    timeout: duration("5s", "For one command."),
  }),
  vault: VAULT,
  auth: section({
    jwt: section({
      signing_key_ref: key({
        ...reference("At least 32 bytes, by default in the field `signing_key`."),
        fallback: "vault:secret/keeper/jwt-signing-key",
      }),
      issuer: optionalKey(
        text(
          "Written into tokens and demanded of them. Without it tokens carry the `kid`, and any is accepted.",
        ),
      ),
      ttl_default: duration("24h", "Life of an operator's token."),
      ttl_bootstrap: duration("720h", "Life of the token of `keeper init`."),
    }),
  }),
  git: section({
    allow_local: flag(false, "Whether a repository may be a folder of the Keeper's machine."),
    timeout: duration("60s", "For one command of git."),
  }),
  timings: TIMINGS,
  max_await_timeout: duration("30m", "The longest `await_timeout` of `core.soul.registered`."),
  push: PUSH,
  reaper: REAPER,
  logging: section({
    level: key({
      syntax: "debug, info, warn or error",
      doc: "How much is written.",
      fallback: "info",
      parse: parseOneOf(["debug", "info", "warn", "error"]),
    }),
  }),
});

/** A configuration that was checked. */
export type KeeperConfig = ValueOf<typeof KEEPER_DOCUMENT>;

function checkRules(
  { vault, listen, postgres }: Partial<KeeperConfig>,
  _: unknown,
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
  if (postgres?.pool && postgres.pool.min > postgres.pool.max) {
    refuse("postgres.pool.min", "must not be above max");
  }
}

/** @throws CodedError `invalidArgument` that names every violation. */
export function parseKeeperConfig(text: string): KeeperConfig {
  return readConfigText(text, KEEPER_DOCUMENT, checkRules);
}
