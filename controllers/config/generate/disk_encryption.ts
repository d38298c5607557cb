// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adds the server's KMS key to a machine configuration. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { KMS_ENDPOINT } from "../../../lib/base/tunnel.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import {
  encryptedVolumes,
  isServerKey,
  separateVolumesOf,
  SYSTEM_VOLUMES,
} from "../../../talos/config/encryption.ts";
import {
  applyConvertedPatches,
  type ConvertOptions,
} from "../../../talos/config/convert/convert.ts";

const ENCRYPTION = `{provider: luks2, keys: [{slot: 0, kms: {endpoint: "${KMS_ENDPOINT}"}}]}`;

/** Talos enrolls keys only at boot. Unlike a VolumeConfig, a change of this field reboots. */
function mainPatch(name: string): string {
  return `machine: {systemDiskEncryption: {${name.toLowerCase()}: ${ENCRYPTION}}}\n`;
}

function volumePatch(name: string): string {
  return `apiVersion: v1alpha1\nkind: VolumeConfig\nname: ${name}\nencryption: ${ENCRYPTION}\n`;
}

/**
 * Applies patches, and encrypts STATE, EPHEMERAL and the volumes that the patches move from
 * EPHEMERAL to partitions of their own. The server's keys come first: patches may add key slots, and
 * in Talos a later patch of a VolumeConfig erases its sizes and its disk selector.
 *
 * @throws CodedError `invalidArgument` if a patch removes the key from STATE or EPHEMERAL.
 */
export function applyWithEncryption(
  base: string,
  patches: readonly string[],
  options: ConvertOptions = {},
): string {
  let system = SYSTEM_VOLUMES.map(mainPatch);
  let config = applyConvertedPatches(base, [...system, ...patches], options);
  let documents = parseDocuments(config);
  // Talos refuses a volume with keys in both forms, so the server's key joins the user's document.
  const inDocuments = encryptedVolumes(documents.filter(({ kind }) => kind === "VolumeConfig"));
  if (SYSTEM_VOLUMES.some((name) => inDocuments.has(name))) {
    system = SYSTEM_VOLUMES.map((name) => (inDocuments.has(name) ? volumePatch : mainPatch)(name));
    config = applyConvertedPatches(base, [...system, ...patches], options);
    documents = parseDocuments(config);
  }
  const encrypted = encryptedVolumes(documents);
  const missing = SYSTEM_VOLUMES.find((name) => !encrypted.get(name)?.some(isServerKey));
  if (missing !== undefined) {
    throw new CodedError(
      "invalidArgument",
      `Cannot generate configuration: ${missing} must keep the server's KMS key in a cluster with ` +
        "features.diskEncryption; add your own keys in slots 1 and higher",
    );
  }
  const separate = separateVolumesOf(documents)
    .filter((name) => !encrypted.get(name)?.some(({ slot }) => slot === 0))
    .map(volumePatch);
  if (separate.length === 0) return config;
  return applyConvertedPatches(base, [...system, ...separate, ...patches], options);
}
