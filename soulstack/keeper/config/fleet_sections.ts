// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The keys of `keeper.yml` about agents, runs and SSH.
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
} from "../../../lang/config/schema.ts";
import { duration, file, flag, matching, reference, text, whole } from "./keys.ts";

export const TIMINGS = section({
  lease: duration("30s", "After this long the runs and agents of a dead instance go to others."),
  look: duration("2s", "How often rows are read in case that a signal was lost."),
  offline: duration("1m", "How long a run waits for an offline agent that has no task yet."),
  lost: duration("10m", "How long it waits for one that has tasks, for Vault, or for git."),
  token_ttl: duration("24h", "Life of a bootstrap token."),
  seed_ttl: duration("7d", "Life of an agent's certificate."),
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
      "Or an SSH engine, which signs a key for each connection.",
    ),
  ),
  vault_role: optionalKey(matching(VAULT_NAME, "a name in Vault", "Its role.")),
});

export type SshIdentity = ValueOf<typeof IDENTITY>;

const IDENTITIES: Schema<ReadonlyMap<string, SshIdentity>> = {
  describe: (path) => IDENTITY.describe(`${path}.NAME`),
  read(value, path, report) {
    const named = section(
      Object.fromEntries(Object.keys(value ?? {}).map((name) => [name, IDENTITY])),
    );
    const identities = Object.entries(named.read(value, path, report) ?? {});
    for (const [name, each] of identities) {
      if (
        each?.key_file
          ? !each.vault_mount && !each.vault_role
          : each?.vault_mount && each.vault_role
      ) continue;
      report({
        path: `${path}.${name}`,
        value: undefined,
        rule: "needs either key_file, or vault_mount and vault_role",
      });
    }
    return new Map(identities);
  },
};

export const PUSH = section({
  identities: IDENTITIES,
  host_ca_refs: list(section({
    name: optionalKey(text("For people.")),
    ref: requiredKey(reference("An authority of host keys, by default in the field `public_key`.")),
  })),
  known_hosts_file: optionalKey(file("Pinned host keys. Nothing is trusted at first sight.")),
  ssh_config_file: optionalKey(file("For addresses and jump hosts; no other is read.")),
  executable: optionalKey(
    file("What is sent to a host without this version; by default the Keeper's own."),
  ),
  keep: flag(false, "Leaves it at the host's `soul_path` for the next run."),
  max_hosts: whole(10, 1, 1000, "Connections that are being opened at a time."),
});
