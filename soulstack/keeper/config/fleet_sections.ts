// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines the sections of `keeper.yml` for timeouts, SSH access to hosts, and cloud drivers.
 *
 * @module
 */

import {
  list,
  optionalKey,
  requiredKey,
  type Schema,
  section,
  type ValueOf,
} from "../../../lib/lang/config/schema.ts";
import { duration, file, flag, matching, reference, text, whole } from "./keys.ts";

export const TIMINGS = section({
  lease: duration(
    "30s",
    "After this long the runs and agents of a dead instance fail over to other instances.",
  ),
  look: duration("2s", "The database polling interval, in case a notification was lost."),
  offline: duration("1m", "How long a run waits for an offline agent that has no task yet."),
  lost: duration(
    "10m",
    "How long a run waits for an offline agent that has tasks, for Vault, or for git.",
  ),
  drain: duration("5m", "How long a stopping Keeper waits for the tasks that it runs over SSH."),
  token_ttl: duration("24h", "Lifetime of a bootstrap token."),
  seed_ttl: duration(
    "30d",
    "Lifetime of an agent's certificate, which is renewed halfway.",
  ),
});

const VAULT_NAME = /^[\w-]+(?:[./][\w-]+)*$/;

const IDENTITY = section({
  key_file: optionalKey(
    file("A private key without a passphrase. Hosts that name no identity get `default`."),
  ),
  vault_mount: optionalKey(
    matching(
      VAULT_NAME,
      "a name in Vault",
      "Instead of a key file: the mount of a Vault SSH engine, which signs a key for each connection.",
    ),
  ),
  vault_role: optionalKey(
    matching(VAULT_NAME, "a name in Vault", "The role of the Vault SSH engine."),
  ),
  ssh_config: flag(
    false,
    "Instead of a key file: takes users, ports, keys and known hosts from `push.ssh_config_file`, or else from the Keeper user's `~/.ssh`.",
  ),
});

export type SshIdentity = ValueOf<typeof IDENTITY>;

const IDENTITIES: Schema<ReadonlyMap<string, SshIdentity>> = {
  describe: (path) => IDENTITY.describe(`${path}.NAME`),
  jsonSchema: () => ({ type: "object", additionalProperties: IDENTITY.jsonSchema() }),
  read(value, path, report) {
    const named = section(
      Object.fromEntries(Object.keys(value ?? {}).map((name) => [name, IDENTITY])),
    );
    const identities = Object.entries(named.read(value, path, report) ?? {});
    for (const [name, each] of identities) {
      const ways = [each?.key_file, each?.vault_mount, each?.ssh_config].filter(Boolean);
      if (ways.length === 1 && !each?.vault_mount === !each?.vault_role) continue;
      report({
        path: `${path}.${name}`,
        value: undefined,
        rule: "needs either key_file, or vault_mount and vault_role, or ssh_config",
      });
    }
    return new Map(identities);
  },
};

export const PUSH = section({
  identities: IDENTITIES,
  host_ca_refs: list(section({
    name: optionalKey(text("A human-readable name.")),
    ref: requiredKey(
      reference("The public key of a CA for host keys, by default in the field `public_key`."),
    ),
  })),
  known_hosts_file: optionalKey(
    file("Pinned host keys. Unknown host keys are never trusted on first use."),
  ),
  ssh_config_file: optionalKey(
    file("SSH configuration for addresses and jump hosts; no other file is read."),
  ),
  executable: optionalKey(
    file(
      "The agent executable to upload to a host without this version; by default the Keeper's own.",
    ),
  ),
  keep: flag(false, "Keeps the uploaded executable at the host's `soul_path` for the next run."),
  cache: flag(
    false,
    "Keeps the uploaded executable in `~/.cache/soul-stack` on the host for the next run.",
  ),
  max_hosts: whole(10, 1, 1000, "The maximum number of SSH connections being opened at once."),
});

export const CLOUD = section({
  drivers: list(section({
    type: requiredKey(text("The `type` of the providers that this driver serves, such as `aws`.")),
    path: requiredKey(matching(/^\/[^\n,]+$/, "an absolute path", "The driver's executable.")),
    sha256: requiredKey(
      matching(/^[\da-f]{64}$/i, "64 hexadecimal digits", "The executable must have this digest."),
    ),
  })),
  keepers: list(section({
    host: requiredKey(
      matching(/^[\w.:-]+$/, "a name or an address", "A Keeper that new machines connect to."),
    ),
  })),
  bootstrap_port: whole(9442, 1, 65535, "The bootstrap port, as new machines reach it."),
  event_stream_port: whole(9443, 1, 65535, "The stream port, as new machines reach it."),
});
