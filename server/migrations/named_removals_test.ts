// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../resources/cluster/machine_set_statuses.ts";
import {
  ANNOTATION_LEAVE_FIRST,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_MAY_LEAVE,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { describeRemovals, namedRemovals } from "./named_removals.ts";
import { migrateWithKills } from "./testing.ts";
import { createState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { refOf } from "../../lib/cosi/resource.ts";

/** A set with the machines a, b and c, of which c is locked and a was released too early. */
function storing(machineCount: number, marks: string, role = {}, allocation = {}) {
  const labels = { [LABEL_CLUSTER]: "prod", [LABEL_MACHINE_SET]: "w", ...role };
  return async (state: StateCore) => {
    await putResource(state, MachineSet, {
      id: "w",
      spec: { machineAllocation: { name: "any", machineCount } },
      labels,
      annotations: { [ANNOTATION_LEAVE_FIRST]: marks },
    });
    await putResource(state, MachineSetAllocation, { id: "w", spec: allocation });
    await putResource(state, ClusterMaintenance, { id: "prod", spec: { controlPlaneWatch: "1m" } });
    for (const id of "abc") {
      const annotations = id === "c" ? { [ANNOTATION_MACHINE_LOCKED]: "" } : {};
      await putResource(state, MachineSetNode, { id, spec: {}, labels, annotations });
      await putResource(state, ClusterMachine, { id, spec: {}, labels });
    }
    await putResource(state, NodeForceDestroyRequest, { id: "a", spec: {} });
  };
}

Deno.test("a stored scale-down removes its marked machines, and asks for the others", async () => {
  const cases: readonly (readonly [number, string, string, number, object?])[] = [
    [2, "a", "a", 0],
    [1, "A, b,gone", "ab", 0],
    [3, "a", "", 0],
    [2, "", "", 1],
    [0, "a", "a", 2],
    [2, "a,b", "", 1],
    [2, "c", "", 1],
    [0, "a,b,c", "", 3, { [LABEL_CONTROL_PLANE_ROLE]: "" }],
  ];
  for (const [size, marks, expected, unnamed, role] of cases) {
    const state = await migrateWithKills(namedRemovals, storing(size, marks, role));
    const leaving = listResources(state, MachineSetNode).filter(({ metadata }) =>
      metadata.phase !== "running"
    );
    strictEqual(leaving.map(({ metadata }) => metadata.id).join(""), expected, `${size} ${marks}`);
    strictEqual(peekResource(state, MachineSetAllocation, "w")?.spec.unnamedSurplus, unnamed);
    const { pause, controlPlaneWatch } = peekResource(state, ClusterMaintenance, "prod")?.spec ??
      {};
    match(
      pause?.reason ?? "",
      unnamed > 0 ? /^(?=.*cluster scale CLUSTER --remove).{1,200}$/ : /^$/,
    );
    strictEqual(controlPlaneWatch, "1m");
    strictEqual(
      peekResource(state, MachineSet, "w")?.metadata.annotations[ANNOTATION_LEAVE_FIRST],
      undefined,
    );
    strictEqual(peekResource(state, NodeForceDestroyRequest, "a"), undefined);
  }
});

Deno.test("a restart keeps the annotation leave-first that a user has set since", async () => {
  const state = await migrateWithKills(namedRemovals, storing(3, "a", {}, { unnamedSurplus: 0 }));
  strictEqual(
    peekResource(state, MachineSet, "w")?.metadata.annotations[ANNOTATION_LEAVE_FIRST],
    "a",
  );
});

Deno.test("describeRemovals() lists the pending and the final removals of an old state", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  await storing(1, "b")(state);
  await putResource(state, MachineSetNode, {
    id: "d",
    spec: {},
    annotations: { [ANNOTATION_MAY_LEAVE]: "" },
  });
  await state.teardown(refOf(MachineSetNode, "d"));
  match(
    describeRemovals(state).join(),
    /remove machine b.*lose 1 more.*machine d cannot be canceled.*before 0.4.0/,
  );
});
