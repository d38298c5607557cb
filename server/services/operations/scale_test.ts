// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { deepStrictEqual, rejects } from "node:assert/strict";
import { setMembersOf } from "../../../controllers/clusters/allocation/members.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ScaleOperationSchema } from "../../../proto/gen/batuta/change_set_pb.ts";
import { type Change, Operation } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { AUTOSCALER_PREFIX } from "../../../resources/provider/autoscaling.ts";
import { ClusterMachineRequestStatus } from "../../../resources/provider/machine_request.ts";
import { planScaling } from "./scale.ts";

function describe({ operation, ref, resource }: Change): string {
  if (operation === Operation.DELETE) return `delete ${ref?.id}`;
  const raw = RawResource.fromWire(resource);
  const { id, type, labels } = raw.metadata;
  const size = raw.decode(MachineSet.schema).machineAllocation?.machineCount;
  if (operation === Operation.CREATE) {
    return `create ${id} in ${labels[LABEL_MACHINE_SET] ?? "prod"}`;
  }
  if (type === MachineSetNode.type) return `move ${id} to ${labels[LABEL_MACHINE_SET]}`;
  return `resize ${id} to ${size}`;
}

/**
 * The machines of each set. The set `pool` has a class, and sizes from 2 to 5. `locked`, `off` and
 * `sick` are what they say, and `awaited` is a machine request.
 */
async function scale(
  machines: Record<string, string[]>,
  request: MessageInitShape<typeof ScaleOperationSchema>,
): Promise<string[]> {
  const all = Object.entries({ "control-planes": ["cp"], ...machines });
  const limits = { [`${AUTOSCALER_PREFIX}min`]: "2", [`${AUTOSCALER_PREFIX}max`]: "5" };
  const sets = all.map(([name, { length }]) => {
    const role = name === "control-planes" ? LABEL_CONTROL_PLANE_ROLE : LABEL_WORKER_ROLE;
    const spec = name === "pool"
      ? { machineAllocation: { name: "any", machineCount: length } }
      : {};
    return fakeResource(MachineSet, `prod-${name}`, spec, {
      labels: { [LABEL_CLUSTER]: "prod", [role]: "" },
      annotations: name === "pool" ? limits : {},
    });
  });
  const listed = all.flatMap(([name, ids]) =>
    ids.map((id) => ({
      id,
      labels: { [LABEL_MACHINE_SET]: `prod-${name}`, ...id !== "off" && { [LABEL_CONNECTED]: "" } },
      annotations: id === "locked" ? { [ANNOTATION_MACHINE_LOCKED]: "" } : {},
    }))
  );
  const nodes = listed.filter(({ id }) => id !== "awaited");
  const facts = {
    cluster: fakeResource(Cluster, "prod", {}),
    sets,
    members: setMembersOf(
      nodes.map(({ id, ...marks }) => fakeResource(MachineSetNode, id, {}, marks)),
      nodes.map(({ id }) => fakeResource(ClusterMachine, id, {})),
      nodes.map(({ id, labels }) =>
        fakeResource(ClusterMachineStatus, id, { ready: id !== "sick" }, { labels })
      ),
      0,
    ),
    requests: listed.filter(({ id }) => id === "awaited")
      .map(({ id, labels }) => fakeResource(ClusterMachineRequestStatus, id, {}, { labels })),
  };
  const inventory = {
    machines: ["a", "b", "c"].map((id) => fakeResource(MachineStatus, id, {})),
    clusters: new Map(nodes.map(({ id }) => [id, "prod"])),
    unavailable: new Map(),
    offers: [],
  };
  const operation = create(ScaleOperationSchema, request);
  return (await planScaling(facts, operation, () => Promise.resolve(inventory))).map(describe);
}

Deno.test("planScaling() gives each role its own free machines, and creates the first worker set", async () => {
  deepStrictEqual(await scale({}, { controlPlanes: 3, workers: 1 }), [
    "create a in prod-control-planes",
    "create b in prod-control-planes",
    "create prod-workers in prod",
    "create c in prod-workers",
  ]);
  deepStrictEqual(await scale({}, { controlPlanes: 1, workers: 0 }), []);
});

Deno.test("planScaling() removes disconnected and unready machines first, and never locked ones", async () => {
  const workers = ["locked", "well", "sick", "off"];
  deepStrictEqual(await scale({ workers }, { workers: 2 }), ["delete off", "delete sick"]);
  await rejects(scale({ workers }, { workers: 0 }), /only 3 are not locked/);
  await rejects(scale({ workers }, { remove: ["locked"] }), /"locked" is locked/);
});

Deno.test("planScaling() changes the size of a set with a class, and deletes named machines", async () => {
  const pool = ["x", "y"];
  deepStrictEqual(await scale({ pool }, { workers: 5 }), ["resize prod-pool to 5"]);
  deepStrictEqual(await scale({ pool }, { workers: 2 }), []);
  deepStrictEqual(await scale({ pool }, { remove: ["x", "x"] }), [
    "resize prod-pool to 1",
    "delete x",
  ]);
  await rejects(scale({ pool }, { add: ["a"] }), /class "any" picks its machines/);
});

Deno.test("planScaling() keeps a control plane, and adds its successor first", async () => {
  await rejects(scale({}, { remove: ["cp"] }), /needs a control plane/);
  await rejects(scale({}, { remove: ["cp"], add: ["a"] }), /needs a control plane/);
  deepStrictEqual(await scale({}, { set: "control-planes", remove: ["cp"], add: ["a"] }), [
    "create a in prod-control-planes",
    "delete cp",
  ]);
});

Deno.test("planScaling() does not guess a set or a machine", async () => {
  const sets = { workers: ["x"], gpu: ["y"] };
  await rejects(scale(sets, { workers: 0 }), /choose one of prod-workers, prod-gpu with --set/);
  await rejects(scale(sets, { workers: 0, set: "gpus" }), /Cannot find machine set "gpus"/);
  await rejects(scale(sets, { remove: ["a"] }), /not in cluster "prod"/);
  deepStrictEqual(await scale(sets, { workers: 0, set: "gpu" }), ["delete y"]);
  deepStrictEqual(await scale(sets, { add: ["y"], set: "prod-gpu" }), []);
});

Deno.test("planScaling() refuses a request that is empty, contradictory or without a control plane", async () => {
  const workers = ["x"];
  await rejects(scale({ workers }, {}), /without a size or a machine/);
  await rejects(scale({ workers }, { workers: 0, add: ["a"] }), /together with/);
  await rejects(scale({ workers }, { move: ["x"], remove: ["x"] }), /both add and remove/);
  await rejects(scale({ workers }, { controlPlanes: 0 }), /needs a control plane/);
  await rejects(scale({ workers }, { takeAll: true }), /no machine class/);
});

Deno.test("planScaling() moves workers without deleting them, into a set that it may create", async () => {
  const sets = { workers: ["x", "y"], pool: ["z"] };
  deepStrictEqual(await scale(sets, { move: ["x", "z"], set: "gpu", createSet: true }), [
    "create prod-gpu in prod",
    "move x to prod-gpu",
    "move z to prod-gpu",
  ]);
  deepStrictEqual(await scale(sets, { move: ["x"], set: "workers" }), []);
  await rejects(scale(sets, { move: ["x"], set: "pool" }), /class "any" picks its machines/);
  await rejects(scale(sets, { move: ["a"], set: "workers" }), /not in cluster "prod"/);
});

Deno.test("planScaling() lets the autoscaler remove only named machines, within the limits", async () => {
  const step = (pool: string[], autoscaleBy: number, ...remove: string[]) =>
    scale({ pool }, { autoscaleBy, remove });
  const pool = ["x", "y", "locked", "awaited"];
  deepStrictEqual(await step(pool, 1), ["resize prod-pool to 5"]);
  await rejects(step(pool, 2), /above its maximum of 5/);
  await rejects(step(pool, -2), /were not named/);
  await rejects(step(pool, 0, "cp"), /not one of its machines/);
  await rejects(step(pool, 0, "locked"), /is locked/);
  deepStrictEqual(await step(pool, 0, "x"), ["resize prod-pool to 3", "delete x"]);
  deepStrictEqual(await step(pool, 0, "awaited", "x", "x"), [
    "resize prod-pool to 2",
    "delete x",
  ]);
  await rejects(step(["x", "y"], 0, "x"), /below its minimum of 2/);
  await rejects(scale({ workers: ["x"] }, { autoscaleBy: 1 }), /has no annotation/);
});
