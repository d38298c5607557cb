// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the `ssh` options for client authentication and host key verification. Unknown host keys
 * are never trusted on first use.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { generateKeyPairSync } from "node:crypto";
import { readTextFile } from "../../../lib/base/text_file.ts";
import { type Destination, pathOption } from "../../ssh/destination.ts";
import type { Backends } from "../backends.ts";
import type { SshIdentity } from "../config/fleet_sections.ts";

const KEY_TYPE = "ecdsa-sha2-nistp256";
const POINT_BYTES = 65;

const STRICT = ["StrictHostKeyChecking=yes", "UpdateHostKeys=no"];

/**
 * Returns the flags of `ssh`. Writes the files that they refer to into `folder`, which can be
 * removed once connected.
 */
export async function loginFlags(
  backends: Backends,
  identity: SshIdentity,
  { user = "", jump }: Destination,
  folder: string,
): Promise<string[]> {
  let config = backends.config.push.ssh_config_file;
  const flagsOf = (options: readonly string[]) => options.map((option) => `-o${option}`);
  if (identity.ssh_config) return ["-a", ...config ? ["-F", config] : [], ...flagsOf(STRICT)];
  const jumpUsers = jump?.split(",").flatMap((hop) => /^(.+)@/.exec(hop)?.[1] ?? []) ?? [];
  const options = await credentialOptions(backends, identity, [user, ...jumpUsers], folder);
  if (jump !== undefined) {
    // For a jump host, `ssh` passes on its configuration file but not its options.
    const own = config === undefined ? "" : readTextFile(config);
    config = `${folder}/config`;
    await Deno.writeTextFile(config, [own, "Host *", "BatchMode=yes", ...options, ""].join("\n"));
  }
  return ["-a", "-F", config ?? "none", ...flagsOf(options)];
}

async function credentialOptions(
  { config: { push }, vault }: Backends,
  identity: SshIdentity,
  users: readonly string[],
  folder: string,
): Promise<string[]> {
  const hostCaKeys = await Promise.all(
    push.host_ca_refs.map(({ ref }) => vault.resolve(ref, "public_key")),
  );
  await Deno.writeTextFile(
    `${folder}/known_hosts`,
    hostCaKeys.map((key) => `@cert-authority * ${key.trim()}\n`).join(""),
  );
  if (identity.key_file === undefined) {
    const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
    const parts = [
      Buffer.from(KEY_TYPE),
      Buffer.from("nistp256"),
      publicKey.export({ type: "spki", format: "der" }).subarray(-POINT_BYTES),
    ];
    const line = `${KEY_TYPE} ${
      Buffer.concat(parts.flatMap((part) => [Buffer.of(0, 0, 0, part.length), part])).toString(
        "base64",
      )
    }`;
    const reply = await vault.call("POST", `${identity.vault_mount}/sign/${identity.vault_role}`, {
      public_key: line,
      valid_principals: [...new Set(users)].join(),
      ttl: "5m",
    });
    await Deno.writeTextFile(
      `${folder}/key`,
      String(privateKey.export({ type: "pkcs8", format: "pem" })),
      { mode: 0o600 },
    );
    await Deno.writeTextFile(`${folder}/key-cert.pub`, String(reply?.data?.signed_key));
  }
  return [
    ...STRICT,
    `UserKnownHostsFile=${
      [`${folder}/known_hosts`, push.known_hosts_file ?? []].flat().map(pathOption).join(" ")
    }`,
    "IdentitiesOnly=yes",
    "IdentityAgent=none",
    `IdentityFile=${pathOption(identity.key_file ?? `${folder}/key`)}`,
  ];
}
