// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects } from "node:assert/strict";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { createResource, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { MachineRestoreCheckSpec_Answer as Answer } from "../../../proto/gen/batuta/durability_pb.ts";
import { MachineRestoreCheck } from "../../../resources/backup/restore_check.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_WAS_READY, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { untilReadopted } from "./readoption.ts";

const PENDING = /Machine "m" is not taken back or installed/;

function start() {
  const state = createState({ store: openMemoryStore() }, []);
  return {
    state,
    addToSet: () =>
      createResource(state, MachineSetNode, "m", { spec: {}, labels: { [LABEL_CLUSTER]: "c" } }),
    wait: (...named: string[]) =>
      untilReadopted(state, { clusters: new Set(["c"]), machines: new Set(named) }, 0),
    [Symbol.asyncDispose]: () => state.close(),
  };
}

Deno.test("readopt --wait waits for an installation that an earlier command has confirmed", async () => {
  await using site = start();
  const { state, addToSet, wait } = site;
  await addToSet();
  await createResource(state, MachineRestoreCheck, "m", { spec: { answer: Answer.MAINTENANCE } });
  await wait();
  await removeResource(state, MachineRestoreCheck, "m");
  await rejects(wait(), PENDING);
  await wait("another");
  await createResource(state, ClusterMachineStatus, "m", { spec: { ready: true } });
  await wait();
});

Deno.test("readopt --wait waits until a confirmed machine is compared, and not for a failed member", async () => {
  await using site = start();
  const { state, addToSet, wait } = site;
  const spec = { answer: Answer.MEMBER, cluster: "c" };
  await putResource(state, MachineRestoreCheck, { id: "m", spec });
  await wait();
  await putResource(state, MachineRestoreCheck, { id: "m", spec: { ...spec, readoptInto: "s" } });
  await rejects(wait(), PENDING);
  await addToSet();
  await putResource(state, MachineRestoreCheck, { id: "m", spec });
  await rejects(wait(), PENDING);
  await removeResource(state, MachineRestoreCheck, "m");
  await createResource(state, ClusterMachineStatus, "m", {
    spec: {},
    annotations: { [ANNOTATION_WAS_READY]: "" },
  });
  await wait();
});
