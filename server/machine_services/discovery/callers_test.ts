// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { codeOf } from "../../../lib/base/errors.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_ADDRESS } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import { bundleToJson, generateBundle } from "../../../talos/config/secrets/bundle.ts";
import { authorizeByClusterId, authorizeMembers } from "./callers.ts";

Deno.test("a caller of the discovery service reaches only its own cluster", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const bundle = await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
  // The cluster "twin" was restored from the secrets of "a".
  for (const [name, id] of [["a", "id-a"], ["b", "id-b"], ["twin", "id-a"]] as const) {
    const json = bundleToJson({ ...bundle, cluster: { ...bundle.cluster, id } });
    const spec = { data: new TextEncoder().encode(json) };
    await putResource(state, ClusterSecret, { id: name, spec });
    const labels = { [LABEL_CLUSTER]: name, [LABEL_MACHINE_ADDRESS]: `at-${name}` };
    await putResource(state, Machine, { id: name, labels, spec: {} });
    await putResource(state, ClusterMachine, { id: name, labels, spec: {} });
  }
  const isDenied = (error: unknown): boolean => codeOf(error) === "permissionDenied";
  const [inTunnel, outside] = [authorizeMembers(state), authorizeByClusterId(state)];
  assert.equal(inTunnel("id-b", "at-b"), outside("id-b", "anywhere"));
  assert.notEqual(inTunnel("id-a", "at-a"), inTunnel("id-a", "at-twin"));
  assert.throws(() => inTunnel("id-a", "at-b"), isDenied);
  assert.throws(() => inTunnel("id-a", "unknown"), isDenied);
  for (const id of ["", "id-c"]) assert.throws(() => outside(id, "at-a"), isDenied);
  await removeResource(state, ClusterMachine, "b");
  assert.throws(() => inTunnel("id-b", "at-b"), isDenied);
  await state.close();
});
