// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Formats and unlocks the system volumes as Talos does. A volume that cannot be unlocked blocks the
 * boot, and is tried again every 30 seconds.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { readHostPort } from "../../lib/lang/host_port.ts";
import { KMSService } from "../../proto/gen/kms/kms_pb.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { encryptedVolumes, isServerKey, type VolumeKey } from "../../talos/config/encryption.ts";
import { type KeySlot, META_STATE_ENCRYPTION, type PartitionLabel } from "../disk.ts";
import { countCall } from "../machine_core.ts";
import { dialFrom } from "../network/join.ts";
import { effectiveUuid } from "../resources/inventory.ts";
import { publishSystemDisk } from "../resources/volumes.ts";
import type { Boot } from "./boot.ts";
import { pause, scaled } from "./timing.ts";

const RETRY_MS = 30_000;
const CALL_TIMEOUT_MS = 10_000;

type Keys = readonly VolumeKey[];

/** Unlocks STATE, which contains the configuration, with the keys that META lists. */
export async function unlockState(boot: Boot): Promise<void> {
  const { volumes, meta } = boot.core.disk;
  if (volumes?.STATE === undefined || volumes.STATE === "xfs") return;
  await prepare(boot, "STATE", JSON.parse(meta.get(META_STATE_ENCRYPTION) ?? "[]"));
}

/** Saves the configured keys of STATE in META, and formats STATE if it is empty. */
export async function prepareState(boot: Boot): Promise<void> {
  const keys = configuredKeys(boot, "STATE");
  for (const meta of [boot.meta, boot.core.disk.meta]) {
    if (keys.length > 0) meta.set(META_STATE_ENCRYPTION, JSON.stringify(keys));
    else meta.delete(META_STATE_ENCRYPTION);
  }
  // Talos updates key slots only when it opens a volume.
  if (!boot.unlocked.has("STATE")) await prepare(boot, "STATE", keys);
}

/** Formats or unlocks all system volumes of an installed machine. */
export async function prepareVolumes(boot: Boot): Promise<void> {
  const { installation, separateVolumes = [] } = boot.core.disk;
  if (installation === undefined) return;
  await prepareState(boot);
  for (const label of ["EPHEMERAL" as const, ...separateVolumes]) {
    await prepare(boot, label, configuredKeys(boot, label));
  }
}

function configuredKeys({ config }: Boot, label: PartitionLabel): Keys {
  return encryptedVolumes(config?.documents ?? []).get(label) ?? [];
}

async function prepare(boot: Boot, label: PartitionLabel, keys: Keys): Promise<void> {
  const log = (fields: object): void =>
    boot.kernelLog.write(
      "warn",
      `[talos] volume status ${JSON.stringify({ volume: label, ...fields })}`,
    );
  for (let phase = "waiting";; phase = "failed") {
    try {
      await formatAndOpen(boot, label, keys);
      if (phase === "failed") log({ phase: "failed -> ready" });
      return;
    } catch (error) {
      boot.signal.throwIfAborted();
      log({ phase: `${phase} -> failed`, error: formatError(error) });
    }
    await pause(boot, scaled(boot, RETRY_MS));
  }
}

async function formatAndOpen(boot: Boot, label: PartitionLabel, keys: Keys): Promise<void> {
  const { disk, changed } = boot.core;
  const content = disk.volumes?.[label] ??
    (keys.length === 0 ? "xfs" : [await firstOf(keys, (key) => newSlot(boot, label, key))]);
  disk.volumes = { ...disk.volumes, [label]: content };
  if (content === "xfs" && keys.length === 0) return;
  if (content === "xfs" || keys.length === 0) {
    const types = content === "xfs" ? "xfs != luks" : "luks != xfs";
    throw new CodedError("failedPrecondition", `block dev type mismatch: ${types}`);
  }
  const used = await firstOf(keys, async (key) => {
    if (await opens(boot, label, key, content)) return key;
    throw new CodedError("permissionDenied", "encryption key rejected");
  });
  const slots: KeySlot[] = [];
  const encryptionFailedSyncs: string[] = [];
  for (const key of keys) {
    const present = content.filter(({ slot }) => slot === key.slot);
    try {
      const isValid = key === used || await opens(boot, label, key, content);
      slots.push(...isValid ? present : [await newSlot(boot, label, key)]);
    } catch (error) {
      encryptionFailedSyncs.push(`error updating key slot ${key.slot}: ${formatError(error)}`);
      // A slot that cannot be updated stays as it is, and does not block the boot.
      slots.push(...present);
    }
  }
  boot.signal.throwIfAborted();
  disk.volumes = { ...disk.volumes, [label]: slots };
  const configuredEncryptionKeys = [...new Set(keys.map(({ type }) => type))].sort();
  boot.unlocked.set(label, { configuredEncryptionKeys, encryptionFailedSyncs });
  publishSystemDisk(boot);
  changed.fire();
}

/** Tries the keys in the order of their slots. */
async function firstOf<T>(keys: Keys, attempt: (key: VolumeKey) => Promise<T>): Promise<T> {
  const errors: string[] = [];
  for (const key of keys) {
    try {
      return await attempt(key);
    } catch (error) {
      errors.push(`slot ${key.slot}: ${formatError(error)}`);
    }
  }
  const message = `no handlers available to get encryption keys from: ${errors.join("; ")}`;
  throw new CodedError("unavailable", message);
}

async function newSlot(boot: Boot, label: string, key: VolumeKey): Promise<KeySlot> {
  const { slot } = key;
  if (key.type !== "kms") return { slot, digest: digestOf(localPassphrase(boot, label, key)) };
  const secret = crypto.getRandomValues(new Uint8Array(32));
  const sealed = await callKms(boot, key, "seal", secret);
  return { slot, digest: digestOf(secret.toBase64()), sealedData: sealed.toBase64() };
}

async function opens(
  boot: Boot,
  label: string,
  key: VolumeKey,
  slots: readonly KeySlot[],
): Promise<boolean> {
  const { digest, sealedData } = slots.find(({ slot }) => slot === key.slot) ?? {};
  if (key.type !== "kms") return digest === digestOf(localPassphrase(boot, label, key));
  if (sealedData === undefined) return false;
  const secret = await callKms(boot, key, "unseal", Uint8Array.fromBase64(sealedData));
  return digest === digestOf(secret.toBase64());
}

function localPassphrase(boot: Boot, label: string, { type, passphrase }: VolumeKey): string {
  return type === "static" ? passphrase : `${type} ${effectiveUuid(boot)} ${label}`;
}

function digestOf(passphrase: string): string {
  return createHash("sha256").update(passphrase).digest("hex");
}

async function callKms(
  boot: Boot,
  key: VolumeKey,
  method: "seal" | "unseal",
  data: Uint8Array,
): Promise<Uint8Array> {
  if (!isServerKey(key)) {
    // A KMS outside the lab is never contacted, and is assumed to answer if there is a route to it.
    if (!boot.core.isAirGapped) return data;
    throw new CodedError("unavailable", `error dialing KMS endpoint "${key.endpoint}"`);
  }
  const authority = key.endpoint.replace(/^grpc:\/\//, "");
  const target = readHostPort(authority, "the KMS endpoint");
  const channel = createChannel({ dial: (signal) => dialFrom(boot, target, signal), authority });
  countCall(boot.core, method === "seal" ? "KMS/Seal" : "KMS/Unseal");
  try {
    const reply = await createClient(KMSService, channel)[method](
      { nodeUuid: effectiveUuid(boot), data },
      { timeoutMs: CALL_TIMEOUT_MS, signal: boot.signal },
    );
    return reply.data;
  } finally {
    channel.close();
  }
}
