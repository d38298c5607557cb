// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import { createWorld, type World } from "../../rollout/disruption/testing_world.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { gatherRemovalFacts } from "./removal_facts.ts";
import { fakeTarget } from "../../safety/etcd/testing.ts";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { memberOf } from "./leave_etcd.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_MAY_DRAIN, LABEL_MACHINE_REQUEST_SET } from "../../../resources/labels.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineRequestSet } from "../../../resources/provider/machine_request.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { TalosKernelCmdline } from "../../../resources/talos_cache/runtime.ts";
import { API, CA_ARG, JOIN_ARG } from "../../config/image/testing.ts";
import { REMOVAL_ID } from "../../safety/guards/operation_ids.ts";

/** Reads the facts of a removal that is at this step, in a cluster that the machine joined at `joinedMs`. */
function gather(world: World, id: string, step: RemovalStep, joinedMs = 0, isConnected = true) {
  const { metadata, spec } = world.put(ClusterMachine, id, {});
  const machine = { metadata: { ...metadata, created: timestampFromMs(joinedMs) }, spec };
  const current = world.put(ClusterMachineConfigStatus, id, { removal: { step } });
  const context = { ports: world.ports, signal: new AbortController().signal };
  return gatherRemovalFacts(
    machine,
    { current, boot: "", target: fakeTarget(id), isConnected },
    world.reader,
    context,
  );
}

Deno.test("a broken control plane leaves etcd at once, but only a release hastens its wipe", async () => {
  const world = createWorld();
  const refusalAt = async (step: RemovalStep) =>
    (await gather(world, "a", step)).check.refusal?.code;
  strictEqual(await refusalAt(RemovalStep.ETCD), "WaitingForDisruptionBudget");
  world.put(TalosSessionStatus, "a", { connected: false });
  world.expired = "a";
  strictEqual(await refusalAt(RemovalStep.ETCD), undefined);
  strictEqual(await refusalAt(RemovalStep.RESET), "WaitingForDisruptionBudget");
  world.put(NodeForceDestroyRequest, "a", {});
  strictEqual(await refusalAt(RemovalStep.RESET), undefined);
});

Deno.test("a removal wipes no data disk that was named during an earlier membership", async () => {
  const world = createWorld();
  const { metadata, spec } = world.put(DisruptionRequest, "w", {
    dataDisks: [{ path: "/dev/sdb" }],
  });
  const askedMs = instantMs(metadata.created);
  deepStrictEqual((await gather(world, "w", RemovalStep.RESET, askedMs)).dataDisks, spec.dataDisks);
  deepStrictEqual((await gather(world, "w", RemovalStep.RESET, askedMs + 1)).dataDisks, []);
});

Deno.test("only the deletion of the cluster or of its control plane set skips the guards and etcd", async () => {
  const cases = [
    [Cluster, "c", "a", true],
    [Cluster, "c", "w", true],
    [MachineSet, "s", "a", true],
    [MachineSet, "s", "w", false],
  ] as const;
  for (const [type, name, id, skips] of cases) {
    const world = createWorld();
    world.edit(type, name, { phase: "tearingDown" });
    const { isClusterLeaving, check, etcd } = await gather(world, id, RemovalStep.DRAIN);
    deepStrictEqual([isClusterLeaving, !check.refusal, etcd], [skips, skips, undefined]);
  }
});

Deno.test("a dead worker waits for its turn until it is wiped", async () => {
  const world = createWorld();
  world.put(TalosSessionStatus, "w", { connected: false });
  world.expired = "w";
  strictEqual(
    (await gather(world, "w", RemovalStep.DRAIN)).check.refusal?.code,
    "WaitingForDisruptionBudget",
  );
  strictEqual((await gather(world, "w", RemovalStep.NODE)).check.refusal, undefined);
});

Deno.test("only a session of the present boot proves that a machine is configured", async () => {
  for (
    const [session, expected] of [[{}, true], [{ connected: false }, false], [
      { boot: "old" },
      false,
    ]] as const
  ) {
    const world = createWorld();
    world.put(TalosSessionStatus, "w", session);
    strictEqual((await gather(world, "w", RemovalStep.RESET)).isAuthenticated, expected);
  }
});

Deno.test("before the bootstrap is confirmed, a removal knows only where etcd may run", async () => {
  const world = createWorld();
  world.put(ClusterBootstrapStatus, "c", { bootstrapped: false, etcdMachines: ["b"] });
  const { etcd, starter, check } = await gather(world, "a", RemovalStep.ETCD);
  deepStrictEqual([etcd, starter, check.refusal], [undefined, "b", undefined]);
});

Deno.test("etcd and the Nodes are given up only when every control plane leaves for good", async () => {
  const world = createWorld();
  const kept = async (id: string, step = RemovalStep.RESET) => {
    const { etcd, node } = await gather(world, id, step);
    return [etcd && "etcd", node && "node"].filter(Boolean).join();
  };
  const removeAll = (annotations = {}) => {
    for (const id of "abcwx") {
      world.put(MachineSetNode, id, {}, annotations);
      world.edit(MachineSetNode, id, { phase: "tearingDown" });
    }
  };
  removeAll();
  strictEqual(await kept("a", RemovalStep.ETCD), "etcd,node");
  removeAll({ [ANNOTATION_MAY_DRAIN]: "" });
  deepStrictEqual([await kept("a", RemovalStep.ETCD), await kept("w")], ["node", "node"]);
  deepStrictEqual([await kept("a"), await kept("a", RemovalStep.NODE)], ["", ""]);
  world.put(MachineSet, "s", { machineAllocation: { name: "class", machineCount: 1 } });
  strictEqual(await kept("a"), "etcd,node");
});

Deno.test("a removal leaves alone an etcd member that took its name after the server's backup", async () => {
  const world = createWorld();
  const successor = {
    id: 0xabn,
    hostname: "cp-1",
    isLearner: false,
    peerUrls: ["https://10.0.0.5:2380"],
  };
  for (
    const [unknown, expected] of [["00000000000000ab", undefined], [
      "00000000000000cd",
      successor,
    ]] as const
  ) {
    world.put(RestoreCheck, "c", {
      isResumed: true,
      etcdMembers: { isListed: true, unknown: [unknown] },
    });
    const { etcd } = await gather(world, "a", RemovalStep.ETCD);
    ok(etcd);
    strictEqual(
      memberOf([successor], { ...etcd, nodename: "cp-1", addresses: ["10.0.0.5"] }),
      expected,
    );
  }
});

Deno.test("a machine that could not join again is held before it leaves etcd or is wiped", async () => {
  const world = createWorld();
  world.put(SiderolinkAPIConfig, "api", API);
  const boots = (id: string, cmdline: string) => {
    world.drain(id);
    world.put(MachineDisruption, id, { tickets: [REMOVAL_ID] });
    world.put(MachineStatus, id, { talosVersion: "v1.11.6", schematic: {} });
    world.put(TalosKernelCmdline, id, { cmdline });
  };
  const refusalOf = async (id: string, step: RemovalStep, isConnected = true) =>
    (await gather(world, id, step, 0, isConnected)).check.refusal?.code;
  for (const [id, step] of [["a", RemovalStep.ETCD], ["w", RemovalStep.RESET]] as const) {
    boots(id, `${JOIN_ARG} ${CA_ARG}`);
    strictEqual(await refusalOf(id, step), undefined);
    boots(id, JOIN_ARG);
    strictEqual(await refusalOf(id, step), "MachineCannotRejoin");
    strictEqual(await refusalOf(id, step, false), undefined);
  }
  world.edit(Cluster, "c", { phase: "tearingDown" });
  strictEqual(await refusalOf("w", RemovalStep.RESET), "MachineCannotRejoin");
  world.put(NodeForceDestroyRequest, "w", {});
  strictEqual(await refusalOf("w", RemovalStep.RESET), undefined);
  const labels = { [LABEL_MACHINE_REQUEST_SET]: "vms" };
  world.edit(MachineStatus, "a", { labels });
  // A request set that a user has created keeps its machines.
  world.put(MachineRequestSet, "vms", {});
  strictEqual(await refusalOf("a", RemovalStep.RESET), "MachineCannotRejoin");
  world.edit(MachineRequestSet, "vms", { owner: "a controller" });
  const { check, mayStayAway } = await gather(world, "a", RemovalStep.RESET);
  deepStrictEqual([check.refusal, mayStayAway], [undefined, true]);
});
