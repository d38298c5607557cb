// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { systemClock } from "../../../lib/base/clock.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { createWorld, gather, reconcile, type World } from "../disruption/testing_world.ts";
import { liveStatus } from "../../safety/evidence/testing.ts";
import { machineSetSlotsController } from "../scheduler.ts";
import type { SlotFacts, SlotMember } from "./slot_queue.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";

const { HEALTHY, UNHEALTHY } = SlotRequest;
const SLOT = { machine: "w", number: 1n, wasWell: true };
const LONG_AGO = timestampFromMs(1);

/** What may have happened to the machine `w`, to the other machine `x`, or to their set. */
const CHANGES = {
  planes: (w) => w.edit(MachineSet, "s", { labels: { [LABEL_CONTROL_PLANE_ROLE]: "" } }),
  noEtcd: (w) => w.put(ClusterBootstrapStatus, "c", { bootstrapped: false }),
  budget: (w) => w.put(Cluster, "c", {}, { [SETTINGS.maxUnavailable.key]: "3" }),
  paused: (w) => w.put(ClusterMaintenance, "c", { pause: {} }),
  excepted: (w) => w.put(ClusterMaintenance, "c", { pause: { except: ["w"] } }),
  closed: (w) =>
    w.put(ClusterMaintenance, "c", { windows: [{ cron: "0 2 1 6 *", duration: "1h" }] }),
  kubernetesUpgrade: (w) => w.put(KubernetesRollout, "c", { step: {} }),
  heldKubelet: (w) =>
    w.put(KubernetesRollout, "c", {
      step: { machine: "x", furtherMachines: ["w"], to: "1.35.0", hold: "untested" },
    }),
  kubernetesRollback: (w) => w.put(KubernetesRollout, "c", { isReverting: true }),
  patched: (w) => w.put(ClusterMachineConfigStatus, "w", { slotRequest: HEALTHY }),
  applied: (w) => w.put(ClusterMachineConfigStatus, "w", { clusterMachineConfigVersion: "1" }),
  applying: (w) => w.put(ClusterMachineConfigStatus, "w", { applyingSha256: "a" }),
  refused: (w) => w.put(ClusterMachineConfigStatus, "w", { lastConfigError: "a" }),
  skipped: (w) => w.put(ClusterMachineConfigStatus, "w", { gate: GateState.SKIPPED }),
  lost: (w) => w.put(ClusterMachineConfigStatus, "w", { gate: GateState.LOST }),
  returned: (w) => w.put(ClusterMachineConfigStatus, "w", { returnedSlot: 1n }),
  current: (w) => w.put(ClusterMachineStatus, "w", { configUpToDate: true }),
  degraded: (w) => w.put(ClusterMachineStatus, "w", { degradedSince: LONG_AGO }),
  connected: (w) => w.edit(ClusterMachineStatus, "w", { labels: { [LABEL_CONNECTED]: "" } }),
  unready: (w) => w.put(TalosMachineStatus, "w", liveStatus(false)),
  locked: (w) => w.put(MachineSetNode, "w", {}, { [ANNOTATION_MACHINE_LOCKED]: "" }),
  leaving: (w) => w.edit(ClusterMachine, "w", { phase: "tearingDown" }),
  drained: (w) => w.put(MachineDisruption, "w", { step: Step.READY }),
  repairWatches: (w) =>
    w.put(ClusterRepairStatus, "c", { cases: [{ machine: "w", step: "watched" }] }),
  repairQueued: (w) =>
    w.put(ClusterRepairStatus, "c", { cases: [{ machine: "w", step: "queued" }] }),
  repairRebooted: (w) =>
    w.put(ClusterRepairStatus, "c", { cases: [{ machine: "w", step: "rebooted" }] }),
  repairSlot: (w) => w.put(MachineSetSlots, "s", { slots: [{ ...SLOT, purpose: "repair" }] }),
  oldSlot: (w) => w.put(MachineSetSlots, "s", { slots: [SLOT] }),
  newSlot: (w) =>
    w.put(MachineSetSlots, "s", { slots: [{ ...SLOT, since: timestampFromMs(w.nowMs) }] }),
  changed: (w) => w.put(MachineSetSlots, "s", { changed: [SLOT] }),
  upgraded: (w) => w.put(MachineSetSlots, "s", { changed: [{ ...SLOT, purpose: "upgrade" }] }),
  dueAgain: (w) => w.put(MachineUpgrade, "w", { standing: UpgradeState.DUE, ill: true }),
  otherPatched: (w) => w.put(ClusterMachineConfigStatus, "x", { slotRequest: HEALTHY }),
  otherChanged: (w) => w.put(MachineSetSlots, "s", { changed: [{ machine: "x" }] }),
  otherQueued: (w) => w.put(MachineRolloutStatus, "x", { rollouts: [{}] }),
  otherHeld: (w) => w.put(MachineRolloutStatus, "x", { rollouts: [{ isHeld: true }] }),
  otherReady: (w) => w.put(ClusterMachineStatus, "x", { ready: true }),
  otherCurrent: (w) => w.put(ClusterMachineStatus, "x", { configUpToDate: true }),
  otherRemoved: (w) => w.put(ClusterMachineStatus, "x", { isRemoved: true }),
  otherRefused: (w) => w.put(ClusterMachineStatus, "x", { lastConfigError: "a" }),
  otherSilent: (w) => w.put(ClusterMachineStatus, "x", { silentSince: timestampFromMs(w.nowMs) }),
  otherLost: (w) => w.put(ClusterMachineStatus, "x", { silentSince: LONG_AGO }),
  otherRepair: (w) =>
    w.put(ClusterRepairStatus, "c", { cases: [{ machine: "x", step: "queued" }] }),
  otherDue: (w) => w.put(MachineUpgrade, "x", { standing: UpgradeState.DUE }),
  otherUnhealthy: (w) => w.put(MachineUpgrade, "x", { slotRequest: UNHEALTHY }),
  otherLocked: (w) => w.put(MachineUpgrade, "x", { standing: UpgradeState.LOCKED }),
  otherAway: (w) => w.put(MachineUpgrade, "x", { standing: UpgradeState.AWAY }),
  recently: (w) => w.put(MachineUpgrade, "x", { since: timestampFromMs(w.nowMs) }),
} satisfies Record<string, (world: World) => unknown>;

type Changes = readonly (keyof typeof CHANGES)[];

function start(changes: Changes, members?: string) {
  const world = createWorld(members);
  world.put(MachineSet, "s", {});
  world.put(ClusterMachineConfig, "w", {});
  world.put(ClusterMachineStatus, "w", {});
  for (const name of changes) CHANGES[name](world);
  const clock = { ...systemClock, ...world.ports.clock };
  return { world, controller: machineSetSlotsController({ ...world.ports, clock }) };
}

/** Tests one fact of the set, or of the machine `w`. */
function testFact(
  name: string,
  read: (facts: SlotFacts, member: Partial<SlotMember>) => unknown,
  cases: readonly (readonly [Changes, unknown])[],
): void {
  Deno.test(name, async () => {
    for (const [changes, expected] of cases) {
      const { world, controller } = start(changes);
      const facts = (await gather(world, controller, "s")).facts as SlotFacts;
      deepStrictEqual(
        read(facts, facts.members.find(({ id }) => id === "w") ?? {}),
        expected,
        `${changes}`,
      );
    }
  });
}

testFact(
  "only control planes with etcd change one at a time",
  (f) => [f.limit, f.rebootLimit, Boolean(f.etcd)],
  [
    [[], [Infinity, 1, false]],
    [["budget"], [Infinity, 3, false]],
    [["budget", "planes"], [1, 1, true]],
    [["planes", "noEtcd"], [Infinity, 1, false]],
  ],
);

const PASSED = ["lost", "otherReady", "otherCurrent"] as const;

testFact("a lost worker is skipped only if another has passed", (_, w) => w.isSkipped, [
  [["skipped"], true],
  [PASSED, true],
  [["lost", "otherReady"], false],
  [["lost", "otherCurrent"], false],
  [[...PASSED, "planes"], false],
  [[...PASSED, "applying"], false],
  [[...PASSED, "current"], false],
  [[...PASSED, "current", "otherChanged"], true],
]);

testFact(
  "a configuration counts as sent before it is applied",
  (_, w) => [w.sentVersion, w.isUpToDate],
  [
    [["patched"], [0, false]],
    [["applying"], [1, false]],
    [["applied"], [1, true]],
    [["applied", "applying"], [1, false]],
    [["applied", "refused"], [1, false]],
    [["applied", "locked"], [1, false]],
  ],
);

testFact("only patches go in waves", (_, w) => "findChange" in w, [
  [[], true],
  [["repairQueued"], false],
]);

testFact("a repair goes before a patch, unless its machine serves", (_, w) => w.slotRequest, [
  [["patched", "repairQueued"], UNHEALTHY],
  [["patched", "repairQueued", "degraded"], HEALTHY],
  [["repairQueued", "degraded"], UNHEALTHY],
  [["patched", "repairQueued", "leaving"], undefined],
  [["otherRepair"], undefined],
]);

testFact("a repair returns its slot when it ends or yields", (_, w) => w.returned, [
  [["repairSlot", "repairWatches"], 1n],
  [["repairSlot", "repairQueued", "patched"], undefined],
  [["repairSlot", "repairQueued", "patched", "degraded"], 1n],
  [["repairSlot", "repairQueued", "patched", "degraded", "drained"], undefined],
  [["repairSlot", "repairRebooted", "patched"], 1n],
  [["repairSlot", "repairRebooted", "connected"], undefined],
]);

testFact(
  "only the machines that may be next are checked",
  (f) => [...f.baselines?.keys() ?? []].join(""),
  [
    [["patched"], "w"],
    [["patched", "planes"], "abcwx"],
    [["otherPatched", "planes", "newSlot"], ""],
    [["otherPatched", "newSlot", "returned"], ""],
    [["patched", "paused"], ""],
    [["patched", "otherPatched", "excepted"], "w"],
    [["patched", "excepted", "closed"], ""],
  ],
);

testFact("a new failure is not tolerated at once", (f) => f.unsettled, [
  [["patched"], []],
  [["patched", "unready"], ["w"]],
]);

const FAILED = ["otherPatched", "unready"] as const;

testFact(
  "a failure is blamed on an unfinished change",
  (f) =>
    f.regressions?.map(({ change }) => /Talos upgrade/.test(change) ? "upgrade" : "patch").join(),
  [
    [["otherPatched", "changed"], ""],
    [[...FAILED, "changed"], "patch"],
    [[...FAILED, "changed", "locked"], ""],
    [[...FAILED, "changed", "leaving"], ""],
    [[...FAILED, "changed", "newSlot"], ""],
    [[...FAILED, "oldSlot"], "patch"],
    [[...FAILED, "repairSlot", "repairQueued"], ""],
    [[...FAILED, "upgraded"], ""],
    [[...FAILED, "upgraded", "otherDue", "otherUnhealthy"], "upgrade"],
    [[...FAILED, "upgraded", "dueAgain", "otherUnhealthy"], ""],
  ],
);

testFact("a rollout goes on while a machine can still get its change", (f) => f.isOngoing, [
  [["otherReady"], false],
  [["changed"], false],
  [["changed", "otherReady"], true],
  [["changed", "otherReady", "otherQueued"], true],
  [["changed", "otherReady", "otherHeld"], false],
  [["changed", "otherSilent"], true],
  [["changed", "otherDue"], true],
  [["changed", "kubernetesUpgrade"], true],
  [["changed", "kubernetesUpgrade", "kubernetesRollback"], false],
  [["changed", "otherCurrent"], false],
  [["changed", "otherRemoved"], false],
  [["changed", "otherRefused"], false],
  [["changed", "otherLost"], false],
]);

testFact("upgraded machines are remembered while another is pending", (f) => f.isClusterUpgrading, [
  [["changed", "otherDue"], false],
  [["upgraded", "otherDue"], true],
  [["upgraded", "otherLocked"], false],
  [["upgraded", "otherAway"], false],
  [["upgraded", "otherAway", "recently"], true],
]);

Deno.test("the oldest reboot that asks for a slot gets it", async () => {
  const { world, controller } = start([]);
  world.put(MachineDisruption, "a", { rebootSlot: RebootSlot.RETURNED });
  world.put(MachineDisruption, "w", { rebootSlot: RebootSlot.REQUESTED, since: LONG_AGO });
  world.put(MachineDisruption, "x", { rebootSlot: RebootSlot.REQUESTED });
  deepStrictEqual((await reconcile(world, controller, MachineSetSlots, "s"))?.spec.reboots, ["x"]);
});

Deno.test("a control plane gets its slot only if etcd can spare it", async () => {
  for (const [members, count] of [["a b c", 1], ["a b c!", 0]] as const) {
    const { world, controller } = start(["planes"], members);
    world.put(ClusterMachineConfigStatus, "a", { slotRequest: HEALTHY });
    strictEqual(
      (await reconcile(world, controller, MachineSetSlots, "s"))?.spec.slots.length,
      count,
    );
  }
});

testFact(
  "the hold of a Kubernetes step keeps its workers from a slot",
  (_, { hold }) => hold?.blocker.message,
  [
    [["patched", "heldKubelet"], "untested"],
    [["patched", "kubernetesUpgrade"], undefined],
  ],
);
