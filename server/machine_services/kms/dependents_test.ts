// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { KMS_ENDPOINT } from "../../../lib/base/tunnel.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { hasEncryptedDisks } from "../../join/registered_machine.ts";
import { clustersNeedingKms, usesKms } from "./dependents.ts";
import { ensureRootKey } from "./keys.ts";

const KEY = `{slot: 0, kms: {endpoint: "${KMS_ENDPOINT}"}}`;
const stateWith = (keys: string) =>
  `version: v1alpha1\nmachine: {systemDiskEncryption: {state: {keys: [${keys}]}}}`;

/** The configuration of each cluster's only machine. */
const CONFIGS = {
  plain: "version: v1alpha1\nmachine: {type: worker}",
  state: stateWith(KEY),
  tpm: stateWith(`${KEY}, {slot: 1, tpm: {}}`),
  volume: `apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\nencryption: {keys: [${KEY}]}`,
};

Deno.test("a cluster depends on the KMS through the feature or through a config patch", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = cleanup.adopt(await openState({ store: openMemoryStore() }), (it) => it.close());
  const features = { diskEncryption: true };
  await putResource(state, Cluster, { id: "feature", spec: { features } });
  for (const [id, text] of Object.entries(CONFIGS)) {
    const [labels, data] = [{ [LABEL_CLUSTER]: id }, new TextEncoder().encode(text)];
    await putResource(state, Cluster, { id, spec: {} });
    await putResource(state, ClusterMachine, { id, spec: {}, labels });
    await putResource(state, ClusterMachineConfig, { id, spec: { data }, labels });
    strictEqual(hasEncryptedDisks(state, id), id !== "plain");
    strictEqual(usesKms(state, id), id !== "plain");
  }
  strictEqual(usesKms(state, "feature"), true);
  // A server that never had a KMS has sealed nothing.
  deepStrictEqual(clustersNeedingKms(state, "anyVolume"), ["feature"]);
  await ensureRootKey(state);
  deepStrictEqual(clustersNeedingKms(state, "anyVolume"), ["feature", "state", "volume"]);
  deepStrictEqual(clustersNeedingKms(state, "STATE"), ["feature", "state"]);
});
