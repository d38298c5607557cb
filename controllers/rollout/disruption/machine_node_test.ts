// SPDX-License-Identifier: AGPL-3.0-or-later

import { rejects, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { readNode } from "../../../adapters/kubernetes/objects.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_MAY_DRAIN } from "../../../resources/labels.ts";
import { findMachineNode, isStaying, readCordon } from "./machine_node.ts";
import { createWorld, type World } from "./testing_world.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosNodename } from "../../../resources/talos_cache/cluster.ts";

const LEAVING = { phase: "tearingDown" } as const;

const CHANGES = {
  unnamed: (w) => w.put(ClusterMachineIdentity, "w", { nodename: "" }),
  noEndpoint: (w) => w.put(LoadBalancerConfig, "c", { endpoints: [] }),
  notBootstrapped: (w) => w.put(ClusterBootstrapStatus, "c", { bootstrapped: false }),
  twin: (w) => w.put(ClusterMachineIdentity, "x", { nodename: "w" }),
  twinLeaves: (w) => w.edit(ClusterMachine, "x", LEAVING),
  clusterLeaves: (w) => w.edit(Cluster, "c", LEAVING),
  admitted: (w) => w.put(MachineSetNode, "w", {}, { [ANNOTATION_MAY_DRAIN]: "" }),
  removed: (w) => w.edit(MachineSetNode, "w", LEAVING),
} satisfies Record<string, (world: World) => unknown>;

function find(world: World) {
  return findMachineNode(world.put(ClusterMachine, "w", {}), world.reader);
}

Deno.test("findMachineNode() gives a Node away only from a leaving machine to one that stays", async () => {
  const cases = [
    [[], "own"],
    [["unnamed"], "none"],
    [["noEndpoint"], "none"],
    [["notBootstrapped"], "none"],
    [["twin"], "own"],
    [["twin", "removed"], "own"],
    [["admitted", "removed"], "own"],
    [["twin", "admitted", "removed"], "shared"],
    [["twin", "admitted", "removed", "twinLeaves"], "own"],
    [["twin", "admitted", "removed", "clusterLeaves"], "own"],
  ] as const;
  for (const [changes, expected] of cases) {
    const world = createWorld();
    for (const name of changes) CHANGES[name](world);
    const node = await find(world);
    strictEqual(
      node === undefined ? "none" : node.isShared ? "shared" : "own",
      expected,
      `${changes}`,
    );
  }
  strictEqual(await isStaying("unknown", createWorld().reader), undefined);
});

Deno.test("readCordon() reports an uncordon only for the machine's own drained node", async () => {
  const node = await find(createWorld());
  const { signal } = new AbortController();
  const uncordoning = (lifted: string) => ({
    listNodes: () =>
      Promise.resolve(
        [..."wx"].map((name) =>
          readNode({ metadata: { name }, spec: { unschedulable: name !== lifted } })
        ),
      ),
  });
  const drained = { isDrained: true };
  strictEqual(await readCordon(uncordoning("w"), node, drained, signal), "lifted");
  strictEqual(await readCordon(uncordoning("x"), node, drained, signal), "kept");
  strictEqual(await readCordon(uncordoning("w"), node, { isDrained: false }, signal), "kept");
  strictEqual(await readCordon(uncordoning("w"), undefined, drained, signal), "kept");
  strictEqual(
    await readCordon(uncordoning("w"), node && { ...node, isShared: true }, drained, signal),
    "kept",
  );

  const failing = (error: Error) => ({ listNodes: () => Promise.reject(error) });
  const silent = failing(new CodedError("unavailable", "No answer"));
  strictEqual(await readCordon(silent, node, drained, signal), "unknown");
  const missing = { ...drained, hadNoNode: true };
  strictEqual(await readCordon(uncordoning("x"), node, missing, signal), "lifted");
  strictEqual(await readCordon(silent, node, missing, signal), "lifted");
  strictEqual(
    await readCordon({ listNodes: () => Promise.resolve([]) }, node, missing, signal),
    "kept",
  );
  await rejects(readCordon(silent, node, drained, AbortSignal.abort()), CodedError);
  await rejects(readCordon(failing(new TypeError()), node, drained, signal), TypeError);
});

Deno.test("findMachineNode() finds the node of a machine that boots after its deletion", async () => {
  const { put, reader } = createWorld();
  const machine = put(ClusterMachine, "late", {});
  put(Machine, "late", { connected: true });
  put(TalosNodename, "late", { nodename: "node-9" });
  strictEqual(await findMachineNode(machine, reader), undefined);
  Object.assign(machine.metadata, { phase: "tearingDown" });
  strictEqual((await findMachineNode(machine, reader))?.name, "node-9");
  put(Machine, "late", { connected: false });
  strictEqual(await findMachineNode(machine, reader), undefined);
});
