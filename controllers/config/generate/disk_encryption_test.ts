// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, throws } from "node:assert/strict";
import { KMS_ENDPOINT } from "../../../lib/base/tunnel.ts";
import { loadConfig } from "../../../talos/config/config_load.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { encryptedVolumes, kmsOnlyMachines } from "../../../talos/config/encryption.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { findConflicts } from "../../../talos/config/validate/conflicts.ts";
import { applyWithEncryption } from "./disk_encryption.ts";

const PLAIN = "version: v1alpha1\nmachine: {type: worker}\n";
const ENCRYPTED = applyWithEncryption(PLAIN, []);
const TPM = "{provider: luks2, keys: [{slot: 1, tpm: {}}]}";
const ADD_TPM = `machine: {systemDiskEncryption: {state: ${TPM}, ephemeral: ${TPM}}}`;
const ETCD = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: ETCD\nprovisioning: {minSize: 1GB}\n";

Deno.test("kmsOnlyMachines() lists the volumes that no other key unlocks", () => {
  const outside = ENCRYPTED.replaceAll(KMS_ENDPOINT, "https://kms.example.org");
  const volumes = ["STATE", "EPHEMERAL"];
  deepStrictEqual(
    kmsOnlyMachines(Object.entries({
      plain: PLAIN,
      withTpm: applyPatches(ENCRYPTED, [ADD_TPM]),
      outside,
      own: applyWithEncryption(PLAIN, [ETCD]),
    })),
    [
      { machine: "outside", volumes, endpoints: ["https://kms.example.org"], needsServer: false },
      {
        machine: "own",
        volumes: [...volumes, "ETCD"],
        endpoints: [KMS_ENDPOINT],
        needsServer: true,
      },
    ],
  );
});

Deno.test("applyWithEncryption() refuses a patch that removes the server's key", () => {
  const removal = "machine: {systemDiskEncryption: {state: {$patch: delete}}}";
  throws(() => applyWithEncryption(PLAIN, [removal]), /STATE must keep the server's KMS key/);
});

Deno.test("applyWithEncryption() keeps the size and the further keys of a separate volume", () => {
  const config = applyWithEncryption(PLAIN, [`${ETCD}encryption: {keys: [{slot: 1, tpm: {}}]}\n`]);
  match(config, /minSize: 1GB\nencryption:\n +provider: luks2/);
  const keys = encryptedVolumes(parseDocuments(config)).get("ETCD");
  deepStrictEqual(keys?.map(({ type }) => type), ["kms", "tpm"]);
});

Deno.test("applyWithEncryption() adds the server's key to a VolumeConfig that has keys", () => {
  const state = `apiVersion: v1alpha1\nkind: VolumeConfig\nname: STATE\nencryption: ${TPM}\n`;
  const config = applyWithEncryption(PLAIN, [state]);
  deepStrictEqual(findConflicts(loadConfig(config)), []);
  const volumes = encryptedVolumes(parseDocuments(config));
  deepStrictEqual(volumes.get("STATE")?.map(({ type }) => type), ["kms", "tpm"]);
  deepStrictEqual(volumes.get("EPHEMERAL")?.map(({ type }) => type), ["kms"]);
});
