// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { draftOf, newMetadata, putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../resources/cluster/machine_set.ts";
import { LABEL_MACHINE_REQUEST } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineRequest } from "../../resources/provider/machine_request.ts";
import { Controller } from "../../resources/system/meta.ts";
import { startAuthTestServer } from "./testing_auth_server.ts";
import { MACHINE, VERSIONS, WORKER, WORKER_NODE as labels } from "./testing_rules.ts";

type Change = (state: StateCore) => Promise<unknown>;

/** Cancels a worker's removal as a client that sends no finalizers. Returns the stored metadata. */
async function cancelAfter(change: Change) {
  await using server = startAuthTestServer({ mode: "loopback" });
  const { state } = server;
  await putResource(state, Controller, { id: "Owner", spec: {} });
  await putResource(state, Cluster, { id: "a", spec: VERSIONS });
  await putResource(state, MachineSet, { id: "a-workers", spec: {}, labels: WORKER });
  await putResource(state, Link, {
    id: MACHINE,
    spec: {},
    labels: { [LABEL_MACHINE_REQUEST]: "r" },
  });
  await putResource(state, ClusterMachineIdentity, {
    id: MACHINE,
    spec: { nodename: "n" },
    labels,
  });
  const node = { ...newMetadata(MachineSetNode, MACHINE), labels };
  const leaving = { ...node, phase: "tearingDown", finalizers: ["Owner"] } as const;
  const { metadata: { version } } = await state.create(
    draftOf(MachineSetNode, leaving, { spec: {} }),
  );
  await change(state);
  await server.connect().state.update(draftOf(MachineSetNode, { ...node, version }, { spec: {} }));
  return state.peek(node)?.metadata;
}

function deleting(type: ResourceType, id: string): Change {
  return async (state) => {
    const ref = refOf(type, id);
    if (state.peek(ref) === undefined) await putResource(state, type, { id, spec: {} });
    await state.teardown(ref);
  };
}

function joining(nodename: string): Change {
  return async (state) => {
    await putResource(state, MachineSetNode, { id: "other", spec: {}, labels });
    await putResource(state, ClusterMachineIdentity, { id: "other", spec: { nodename }, labels });
  };
}

Deno.test("a canceled removal keeps the finalizers of the controllers", async () => {
  const kept = await cancelAfter(joining("another-name"));
  deepStrictEqual([kept?.phase, kept?.finalizers], ["running", ["Owner"]]);
});

Deno.test("a removal is not canceled if the machine cannot stay", async () => {
  const cases: readonly (readonly [Change, RegExp])[] = [
    [deleting(MachineSet, "a-workers"), /its machine set is being deleted/],
    [deleting(Cluster, "a"), /its machine set is being deleted/],
    [deleting(ClusterMachine, MACHINE), /already leaving etcd or being wiped/],
    [deleting(Link, MACHINE), /already leaving etcd or being wiped/],
    [deleting(MachineRequest, "r"), /machine request "r" is being deleted/],
    [
      (state) => putResource(state, NodeForceDestroyRequest, { id: MACHINE, spec: {} }),
      /was released/,
    ],
    [joining("n"), /machine other has taken over its node name "n"/],
  ];
  for (const [change, message] of cases) await rejects(cancelAfter(change), { message });
});
