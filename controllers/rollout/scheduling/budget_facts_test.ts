// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { readInputs } from "../../../lib/cosi/inputs.ts";
import { readNode } from "../../../adapters/kubernetes/objects.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose as Purpose,
  DrainWait,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { KubernetesHealthCheckStatusSpec_State as CheckState } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  KubernetesHealthCheck,
  KubernetesHealthCheckStatus,
} from "../../../resources/kubernetes/health_check.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_REPLACE,
  ANNOTATION_WAS_READY,
  LABEL_CONNECTED,
  LABEL_MACHINE_SET,
  LABEL_NODE_NAME,
} from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { BUDGET_INPUTS, gatherBudgetFacts } from "./budget_facts.ts";
import { createWorld, type World } from "../disruption/testing_world.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";

const LEAVING = { phase: "tearingDown" } as const;
const DOWN = { [ANNOTATION_NOT_READY_REASON]: "", [ANNOTATION_WAS_READY]: "" };
const SERIAL = { [SETTINGS.maxUnavailable.key]: "1" };
const ROLLING = { deleteStrategyConfig: { rolling: { maxParallelism: 2 } } };

/** What may have happened to a machine. */
const CHANGES = {
  down: (w, id) => w.put(ClusterMachineStatus, id, {}, DOWN),
  ready: (w, id) => w.put(ClusterMachineStatus, id, {}, { [ANNOTATION_WAS_READY]: "" }),
  degraded: (w, id) => w.put(ClusterMachineStatus, id, { degradedSince: {} }, DOWN),
  healthy: (w, id) => w.put(ClusterMachineStatus, id, { ready: true }),
  locked: (w, id) => w.put(MachineSetNode, id, {}, { [ANNOTATION_MACHINE_LOCKED]: "" }),
  deleted: (w, id) => w.edit(MachineSetNode, id, LEAVING),
  removed: (w, id) => w.put(ClusterMachineStatus, id, { isRemoved: true }),
  connected: (w, id) => w.edit(ClusterMachineStatus, id, { labels: { [LABEL_CONNECTED]: "" } }),
  candidates: (w, id) => w.put(MachineDisruption, id, { step: Step.READY }),
  broken: (w, id) => w.put(MachineDisruption, id, { step: Step.READY, isBroken: true }),
  otherBroken: (w) => w.put(MachineDisruption, "b", { step: Step.READY, isBroken: true }),
  started: (w, id) => w.put(MachineDisruption, id, { hasStarted: true }),
  patched: (w, id) => w.put(ClusterMachineConfigStatus, id, { slotRequest: SlotRequest.HEALTHY }),
  upgradeDue: (w, id) => w.put(MachineUpgrade, id, { standing: UpgradeState.DUE }),
  replaced: (w, id) => w.put(MachineSetNode, id, {}, { [ANNOTATION_REPLACE]: "" }),
  repairQueued: (w, machine) =>
    w.put(ClusterRepairStatus, "c", { cases: [{ machine, step: "queued" }] }),
  otherRepairs: (w, machine) =>
    w.put(ClusterRepairStatus, "c", { cases: [{ machine }, { machine: "b", step: "queued" }] }),
  hasSlot: (w, machine) => w.put(MachineSetSlots, "s", { slots: [{ machine }] }),
  otherHasSlot: (w) => w.put(MachineSetSlots, "s", { slots: [{ machine: "w" }] }),
  otherSet: (w, id) => w.edit(ClusterMachineStatus, id, { labels: { [LABEL_MACHINE_SET]: "t" } }),
} satisfies Record<string, (world: World, id: string) => unknown>;

/** The worker `w` waits for the budget. */
function worldWith(id = "x", changes: readonly (keyof typeof CHANGES)[] = []): World {
  const world = createWorld();
  world.put(MachineDisruption, "w", { purpose: Purpose.CONFIG });
  world.put(ClusterDisruptions, "c", { waits: [{ machine: "w" }] });
  for (const name of changes) CHANGES[name](world, id);
  return world;
}

async function gather(
  { ports, reader }: World,
  annotations: Record<string, string> = SERIAL,
  signal = new AbortController().signal,
) {
  const cluster = fakeResource(Cluster, "c", { talosVersion: "1.12.0" }, { annotations });
  return await gatherBudgetFacts(
    ports,
    cluster,
    await readInputs(BUDGET_INPUTS, cluster, reader),
    reader,
    signal,
  );
}

Deno.test("a candidate has the cordon that its record has", async () => {
  const cases = [
    [{}, undefined],
    [{ cordoned: true }, "kept"],
    [{ cordoned: true, isUncordonedEarly: true }, undefined],
    [{ cordoned: true, blockerCode: "DisruptionCallFailed" }, "stuck"],
  ] as const;
  for (const [record, cordon] of cases) {
    const world = createWorld();
    world.put(MachineDisruption, "w", record);
    strictEqual((await gather(world)).candidates[0]?.cordon, cordon);
  }
});

Deno.test("a machine that is down uses the budget, unless its user or its removal has given it up", async () => {
  const cases = [
    [["ready"], ""],
    [["down"], "down"],
    [["degraded"], ""],
    [["down", "locked"], "excused"],
    [["down", "deleted"], "excused"],
    [["down", "broken"], "down"],
    [["down", "removed"], ""],
    [["removed", "broken"], "excused"],
    [["removed", "candidates", "otherBroken"], ""],
    [["removed", "broken", "connected"], ""],
    [["removed", "broken", "started"], ""],
  ] as const;
  for (const [changes, expected] of cases) {
    const { down, excused } = await gather(worldWith("x", changes));
    strictEqual(
      [...down.map(() => "down"), ...excused.map(() => "excused")].join(),
      expected,
      `${changes}`,
    );
  }
});

Deno.test("the other machines are read whenever they could make a candidate wait", async () => {
  const blocked = { drainWait: DrainWait.BLOCKED };
  const unlimited = { [SETTINGS.maxUnavailable.key]: "unlimited" };
  const cases = [
    ["w", {}, SERIAL, true],
    ["w", { step: Step.READY }, SERIAL, false],
    ["w", {}, {}, true],
    ["w", {}, unlimited, false],
    ["a", {}, unlimited, true],
    ["w", { purpose: Purpose.REMOVAL }, unlimited, true],
    ["w", { step: Step.INSPECT, ...blocked }, unlimited, true],
    ["w", { blockerCode: "DrainBlockedByPDB" }, unlimited, false],
  ] as const;
  for (const [index, [id, candidate, annotations, isRead]] of cases.entries()) {
    const world = createWorld();
    CHANGES.down(world, "x");
    world.put(MachineSet, "s", ROLLING);
    world.put(MachineDisruption, id, candidate);
    deepStrictEqual((await gather(world, annotations)).down, isRead ? ["x"] : [], `case ${index}`);
  }
});

Deno.test("a rollout slot is wanted for a fix only by a machine of the set that is down and has none", async () => {
  const cases = [
    ["x", ["down", "otherRepairs"], undefined],
    ["x", ["patched"], "patch"],
    ["x", ["healthy", "upgradeDue"], undefined],
    ["x", ["removed", "upgradeDue"], undefined],
    ["x", ["down", "locked", "upgradeDue"], undefined],
    ["x", ["down", "patched", "otherHasSlot"], "fix"],
    ["x", ["down", "upgradeDue"], "fix"],
    ["x", ["down", "repairQueued"], "fix"],
    ["x", ["down", "upgradeDue", "hasSlot"], undefined],
    ["x", ["down", "upgradeDue", "otherSet"], undefined],
    ["x", ["down", "replaced"], undefined],
    ["a", ["down"], undefined],
    ["a", ["down", "replaced"], "fix"],
  ] as const;
  for (const [id, changes, expected] of cases) {
    const world = worldWith(id, changes);
    world.put(MachineDisruption, "c", {});
    const { candidates } = await gather(world);
    deepStrictEqual(
      candidates.map(({ slotWantedBy }) => slotWantedBy),
      [expected, undefined],
      `${changes}`,
    );
  }
});

Deno.test("a candidate has the delete strategy of a removal, and skips the Jobs only for a rollback", async () => {
  const world = worldWith();
  world.put(MachineSet, "s", ROLLING);
  const candidate = async (purpose: Purpose, step = Step.QUEUED) => {
    world.put(MachineDisruption, "w", { purpose, step });
    const [first] = (await gather(world, {})).candidates;
    return [first?.leaving?.limit, first?.skipsJobs, first?.holds?.pause !== undefined];
  };
  deepStrictEqual(await candidate(Purpose.UPGRADE), [undefined, false, false]);
  world.put(TalosUpgradeStatus, "c", {
    lastUpgradeVersion: "1.12.0",
    currentUpgradeVersion: "1.13.0",
  });
  world.put(ClusterMaintenance, "c", { pause: {} });
  deepStrictEqual(await candidate(Purpose.UPGRADE), [undefined, true, true]);
  deepStrictEqual(await candidate(Purpose.REMOVAL, Step.DRAIN), [2, false, false]);
  world.edit(MachineSet, "s", LEAVING);
  deepStrictEqual(await candidate(Purpose.REMOVAL), [undefined, false, true]);
});

Deno.test("each health check Job has its own result", async () => {
  const world = worldWith();
  const without = await gather(world, {});
  deepStrictEqual([without.candidates[0]?.limit, without.objectChecks, without.domains], [
    1,
    undefined,
    undefined,
  ]);
  const results = {
    a: { state: CheckState.PASSED },
    b: { output: "degraded" },
    c: { error: "no image" },
    d: {},
  };
  for (const [name, result] of Object.entries(results)) {
    world.put(KubernetesHealthCheck, name, {});
    world.put(KubernetesHealthCheckStatus, name, result);
  }
  world.edit(KubernetesHealthCheck, "d", LEAVING);
  const { jobs, candidates } = await gather(world, {});
  deepStrictEqual(jobs.map(({ isPassed, failure }) => [isPassed, failure]), [[true, ""], [
    false,
    "degraded",
  ], [false, "no image"]]);
  strictEqual(candidates[0]?.limit, 1);
  strictEqual(
    (await gather(world, { [SETTINGS.healthChecks.key]: "longhorn" })).objectChecks,
    "due",
  );
});

Deno.test("a failure domain comes from the Node, and without one from the machine", async () => {
  const world = worldWith();
  const domains = async (signal?: AbortSignal) =>
    Object.fromEntries(
      (await gather(world, { [SETTINGS.failureDomain.key]: "zone" }, signal)).domains ?? [],
    );
  for (const id of "awx") {
    world.edit(ClusterMachineStatus, id, { labels: { [LABEL_NODE_NAME]: id } });
  }
  for (const id of "wx") world.edit(MachineStatus, id, { labels: { zone: "west" } });
  world.hasApi = false;
  deepStrictEqual(await domains(), { w: "west", x: "west" });
  await rejects(domains(AbortSignal.abort()), /No API/);
  const { kubernetes } = world.ports;
  kubernetes.listNodes = () =>
    Promise.resolve([readNode({ metadata: { name: "w", labels: { zone: "east" } } })]);
  deepStrictEqual(await domains(), { w: "east", x: "west" });
  kubernetes.listNodes = () => Promise.reject(new TypeError("a bug"));
  await rejects(domains(), TypeError);
  world.put(LoadBalancerConfig, "c", { endpoints: [] });
  deepStrictEqual(await domains(), { w: "west", x: "west" });
});
