// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads which volumes a machine configuration encrypts, and which of them depend on a KMS. It works
 * on redacted configurations too.
 *
 * @module
 */

import { SERVER_TUNNEL_ADDRESS } from "../../lib/base/tunnel.ts";
import { type ConfigDocument, parseDocuments } from "./documents.ts";
import { MAIN_KIND } from "./schema/schema.ts";

const KEY_TYPES = ["kms", "static", "nodeID", "tpm"] as const;

/** A key slot of an encrypted volume. */
export interface VolumeKey {
  readonly slot: number;
  readonly type: typeof KEY_TYPES[number] | "unknown";
  /** Empty unless the type is `kms`. */
  readonly endpoint: string;
  /** Empty unless the type is `static`. */
  readonly passphrase: string;
}

/** A machine with volumes that only a KMS can unlock. */
export interface KmsOnlyMachine {
  readonly machine: string;
  readonly volumes: readonly string[];
  readonly endpoints: readonly string[];
  /** One of the volumes has no other endpoint than this server's tunnel address. */
  readonly needsServer: boolean;
}

/** Volumes that Talos 1.14 and later can separate from EPHEMERAL. */
export const SEPARATE_VOLUMES: readonly string[] = ["ETCD", "CRI", "KUBELET", "LOG"];

/** The volumes that every machine has. */
export const SYSTEM_VOLUMES: readonly string[] = ["STATE", "EPHEMERAL"];

/** The volumes that a configuration moves from EPHEMERAL to partitions of their own. */
export function separateVolumesOf(documents: readonly ConfigDocument[]): string[] {
  return documents.flatMap(({ kind, name = "", value }) =>
    kind === "VolumeConfig" && SEPARATE_VOLUMES.includes(name) &&
      Object.keys(fieldsOf(value.provisioning)).length > 0
      ? name
      : []
  );
}

/** The keys of each encrypted volume, by slot. System volumes have their Talos name, such as STATE. */
export function encryptedVolumes(documents: readonly ConfigDocument[]): Map<string, VolumeKey[]> {
  const volumes = new Map<string, VolumeKey[]>();
  const add = (name: string, encryption: unknown): void => {
    const { keys } = fieldsOf(encryption);
    if (!Array.isArray(keys) || keys.length === 0) return;
    volumes.set(name, keys.map(readKey).sort((a, b) => a.slot - b.slot));
  };
  for (const { kind, name = "", value } of documents) {
    if (kind === MAIN_KIND) {
      const { state, ephemeral } = fieldsOf(fieldsOf(value.machine).systemDiskEncryption);
      add("STATE", state);
      add("EPHEMERAL", ephemeral);
    } else add(kind === "VolumeConfig" ? name : `${kind}/${name}`, value.encryption);
  }
  return volumes;
}

/** Whether a key is sealed by this server, which machines reach only through the tunnel. */
export function isServerKey({ endpoint }: VolumeKey): boolean {
  return endpoint.toLowerCase().includes(`[${SERVER_TUNNEL_ADDRESS}]`);
}

/**
 * Lists the machines that cannot unlock a volume without a KMS.
 *
 * @param configs The ID and the configuration of each machine.
 */
export function kmsOnlyMachines(configs: Iterable<readonly [string, string]>): KmsOnlyMachine[] {
  return [...configs].flatMap(([machine, text]) => {
    const locked = [...encryptedVolumes(parseDocuments(text))]
      .filter(([, keys]) => keys.every(({ type }) => type === "kms"));
    return locked.length === 0 ? [] : {
      machine,
      volumes: locked.map(([name]) => name),
      endpoints: [...new Set(locked.flatMap(([, keys]) => keys.map(({ endpoint }) => endpoint)))],
      needsServer: locked.some(([, keys]) => keys.every(isServerKey)),
    };
  });
}

function readKey(value: unknown): VolumeKey {
  const fields = fieldsOf(value);
  return {
    slot: Number(fields.slot ?? 0),
    type: KEY_TYPES.find((type) => (fields[type] ?? undefined) !== undefined) ?? "unknown",
    endpoint: String(fieldsOf(fields.kms).endpoint ?? ""),
    passphrase: String(fieldsOf(fields.static).passphrase ?? ""),
  };
}

/** The fields of a mapping; none for any other value. */
export function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null ? value as Record<string, unknown> : {};
}
