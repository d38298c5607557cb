// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { listResources, peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ImportedClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { JoinToken } from "../../../resources/link/join_token.ts";
import { limitsOf } from "../../../resources/link/join_token_terms.ts";
import type { DerivedPatch } from "../../../talos/config/adoption/patches.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { type Adoption, writeJoinToken, writeResources } from "./resources.ts";

const contract = parseContract("v1.6");
const bundle = await generateBundle({ contract, nowMs: Date.now() });
const [PLANE, WORKER] = ["1", "2"].map((last) => `0c9f4e1e-52a4-4c0c-9a43-0b7f7c1d000${last}`);
const SHARED: DerivedPatch = {
  isPreparation: false,
  text: "",
  stored: "machine: {}\n",
  secrets: [],
  shown: "",
};

/** The fields of a plan that the resources are made of. */
function adoptionWith(...patches: DerivedPatch[]): Adoption {
  return {
    ...{ name: "old", clusterName: "old", endpoint: "https://192.0.2.1:6443", bundle, contract },
    ...{ release: "1.12.11", kubernetesVersion: "1.34.1", patches, settings: [] },
    machines: [{ id: PLANE, machineType: "controlplane" }, { id: WORKER, machineType: "worker" }],
    given: [],
  } as unknown as Adoption;
}

async function emptyState(cleanup: AsyncDisposableStack) {
  return cleanup.adopt(await openState({ store: openMemoryStore() }), (it) => it.close());
}

Deno.test("an adopted cluster is stored locked, with each machine in the set of its role", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await emptyState(cleanup);
  await writeResources(state, adoptionWith(SHARED));
  const metadata = peekResource(state, Cluster, "old")?.metadata;
  ok(metadata && isImporting(metadata) && ANNOTATION_CLUSTER_LOCKED in metadata.annotations);
  ok(peekResource(state, ImportedClusterSecret, "old")?.spec.data.includes(bundle.cluster.id));
  deepStrictEqual(
    listResources(state, MachineSetNode).map(({ metadata }) => metadata.labels[LABEL_MACHINE_SET]),
    ["old-control-planes", "old-workers"],
  );
});

Deno.test("a repeated adoption removes its outdated patches, and keeps those of users", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await emptyState(cleanup);
  const ids = () => listResources(state, ConfigPatch).map(({ metadata }) => metadata.id);
  await writeResources(state, adoptionWith(SHARED));
  const own = ids();
  strictEqual(own.length, 1);
  await writeResources(state, adoptionWith(SHARED, { ...SHARED, machineType: "worker" }));
  strictEqual(ids().length, 2);
  await putResource(state, ConfigPatch, {
    id: "500-a",
    spec: {},
    labels: { [LABEL_CLUSTER]: "old" },
  });
  await writeResources(state, adoptionWith(SHARED));
  deepStrictEqual(ids(), [...own, "500-a"]);
});

Deno.test("an adoption writes nothing into a managed cluster of the same name", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await emptyState(cleanup);
  await putResource(state, Cluster, { id: "old", spec: {} });
  await rejects(writeResources(state, adoptionWith(SHARED)), /created or unlocked in the meantime/);
  for (const type of [ImportedClusterSecret, ConfigPatch, MachineSetNode]) {
    deepStrictEqual(state.snapshot(type), []);
  }
});

Deno.test("an adoption's join token admits only its machines, and is reused until revoked", async () => {
  await using cleanup = new AsyncDisposableStack();
  const state = await emptyState(cleanup);
  const id = await writeJoinToken(state, adoptionWith());
  strictEqual(await writeJoinToken(state, adoptionWith()), id);
  const token = peekResource(state, JoinToken, id);
  ok(token);
  deepStrictEqual(limitsOf(token.metadata).machines, [PLANE, WORKER]);
  await putResource(state, JoinToken, { id, spec: { name: "adopt-old", revoked: true } });
  await rejects(writeJoinToken(state, adoptionWith()), /"adopt-old" is revoked/);
});
