// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import type { Reason } from "../../../lib/base/reason.ts";
import { virtualClock } from "../../../lib/base/testing_clock.ts";
import { EngineReason } from "../../../lib/cosi/reasons.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { createState, type StateCore } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { type Content, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import {
  MachineUpgradeSpec_Standing as Upgrade,
  MachineUpgradeSpec_Step as UpgradeStep,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineFlag, MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_NOT_READY_CODE,
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_READY_TO_USE,
} from "../../../resources/labels.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { Link } from "../../../resources/link/link.ts";
import { generalMessage } from "../../../resources/machine/host_names.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { MaintenanceTask } from "../../../resources/machine/maintenance_task.ts";
import { MachineRequest } from "../../../resources/provider/machine_request.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { findRow } from "./row.ts";
import { shareFleet } from "./table.ts";

type Write = (state: StateCore) => Promise<void>;

function put<T extends ResourceType>(type: T, spec: Content<T>["spec"], more = {}): Write {
  return (state) => putResource(state, type, { id: "m", spec, ...more });
}

const wait = (state: string, { code, severity, message: reason }: Reason) =>
  put(ControllerWait, { itemType: Machine.type, state, code, severity, reason }, {
    labels: { [LABEL_ITEM_ID]: "m" },
  });
const PENDING = put(ClusterMachineStatus, { ready: true });
const FREE = put(MachineStatus, { connected: true });
const HERE = put(MachineStatus, { connected: true, cluster: "a" });
const AWAY = put(MachineStatus, { cluster: "a", lastError: "wrong node token" });
const READY = put(ClusterMachineStatus, {
  stage: Stage.RUNNING,
  ready: true,
  configUpToDate: true,
});
const LEAVING = put(ClusterMachineStatus, { stage: Stage.DESTROYING });
const removed = (removalStep: RemovalStep) =>
  put(ClusterMachineStatus, { stage: Stage.DESTROYING, isRemoved: true, removalStep });
const UNHEALTHY = put(ClusterMachineStatus, { stage: Stage.RUNNING }, {
  annotations: { [ANNOTATION_WAS_READY]: "", [ANNOTATION_NOT_READY_REASON]: "no kubelet" },
});

/** The stored resources, the expected row, and the row after an hour if it differs. */
const CASES: readonly (readonly [readonly Write[], string, string?])[] = [
  [[FREE], "FREE "],
  [
    [HERE, LEAVING, wait("acting", EngineReason.ActionInProgress())],
    "CHANGING the machine is leaving its cluster",
  ],
  [[
    HERE,
    LEAVING,
    wait("waiting", MachineReason.MachineNotReady("told at 2026-01-02T03:04:05.678Z")),
  ], "CHANGING told at …"],
  [
    [AWAY, LEAVING],
    "CHANGING the machine is leaving its cluster",
    "OFFLINE the machine is not connected",
  ],
  [[AWAY, removed(RemovalStep.DRAIN)], "OFFLINE the machine is not connected"],
  [
    [AWAY, removed(RemovalStep.RESET), wait("waiting", RemovalReason.RemovingMachine("reset"))],
    "CHANGING the machine is leaving its cluster",
    "OFFLINE the machine is not connected",
  ],
  [
    [AWAY, removed(RemovalStep.RESET), wait("waiting", RemovalReason.RemovalBlocked("start it"))],
    "OFFLINE start it",
  ],
  [[FREE, put(MachineSetNode, {})], "CHANGING the machine is joining its cluster"],
  [[HERE, READY, wait("declined", EngineReason.NotApplicable("Cannot be"))], "RUNNING "],
  [[HERE, READY, wait("failing", EngineReason.TargetUnreachable("timeout"))], "RUNNING "],
  [
    [HERE, READY, wait("failing", EngineReason.TargetStillUnreachable("timeout"))],
    "NEEDS_YOU timeout",
  ],
  [[HERE, UNHEALTHY], "CHANGING no kubelet", "NEEDS_YOU no kubelet"],
  // Calls fail during every planned reboot, so their errors show only if they last.
  [
    [HERE, LEAVING, wait("failing", EngineReason.TargetUnreachable("Cannot reach [fd00::1]"))],
    "CHANGING the machine is leaving its cluster",
  ],
  [
    [
      HERE,
      put(ClusterMachineStatus, { stage: Stage.RUNNING }, {
        annotations: {
          [ANNOTATION_NOT_READY_CODE]: MachineReason.TalosAPIUnreachable.code,
          [ANNOTATION_NOT_READY_REASON]: "Cannot reach it",
        },
      }),
    ],
    "CHANGING waiting for the machine's Talos API",
    "NEEDS_YOU Cannot reach it",
  ],
  // The message text, which a user controls here, does not affect the state.
  [
    [
      HERE,
      PENDING,
      wait("waiting", RolloutReason.ClusterPaused(undefined, "Cannot reboot, needs a person")),
    ],
    "RUNNING the cluster is paused: Cannot reboot, needs a person",
  ],
  [
    [HERE, READY, put(MachineUpgrade, { standing: Upgrade.FAILED, error: "no image" })],
    "NEEDS_YOU no image",
  ],
  [[
    HERE,
    put(ClusterMachineStatus, { lastConfigError: "of others" }, {
      labels: { [LABEL_CLUSTER]: "b" },
    }),
  ], "CHANGING the machine is leaving its cluster"],
  [
    [AWAY, READY, wait("failing", EngineReason.TargetStillUnreachable("timeout"))],
    "OFFLINE the machine is not connected",
  ],
  [[AWAY, READY, wait("waiting", ConfigReason.NoInstallDisk("no disk"))], "NEEDS_YOU no disk"],
  [[AWAY, put(JoinRefusal, {})], "NEEDS_YOU wrong node token"],
  [
    [AWAY, put(ClusterMachineStatus, { stage: Stage.BOOTING })],
    "CHANGING the machine is rebooting",
    "OFFLINE the machine is not connected",
  ],
  [
    [AWAY, put(ClusterMachineStatus, { stage: Stage.REBOOTING })],
    "CHANGING the machine is rebooting",
    "OFFLINE the machine is not connected",
  ],
  [
    [
      AWAY,
      put(ClusterMachineStatus, { stage: Stage.BOOTING }),
      put(MachineUpgrade, { step: UpgradeStep.RETURN }),
    ],
    "CHANGING the machine is rebooting",
    "OFFLINE the machine is not connected",
  ],
];

Deno.test("findRow() reports state and reason", async () => {
  for (const [writes, now, later = now] of CASES) {
    const state = createState({ store: openMemoryStore() }, []);
    for (const write of writes) await write(state);
    const rows = [0, 3_600_000].map((ms) => findRow(state, "m", Date.now() + ms));
    deepStrictEqual(rows.map((row) => row && `${MachineState[row.state]} ${row.reason}`), [
      now,
      later,
    ]);
  }
});

Deno.test("findRow() counts a member as down once it shuts down, but not while it reboots", async () => {
  for (const [stage, isDown] of [[Stage.SHUTTING_DOWN, true], [Stage.REBOOTING, false]] as const) {
    const state = createState({ store: openMemoryStore() }, []);
    const ran = { annotations: { [ANNOTATION_WAS_READY]: "" } };
    for (const write of [HERE, put(ClusterMachineStatus, { stage }, ran)]) await write(state);
    deepStrictEqual(findRow(state, "m", Date.now())?.isDown, isDown);
  }
});

Deno.test("findRow() has the target version, and marks a member that awaits a change", async () => {
  const ran = { annotations: { [ANNOTATION_WAS_READY]: "" } };
  const behind = put(ClusterMachineStatus, { ready: true }, ran);
  const locked = put(MachineSetNode, {}, { annotations: { [ANNOTATION_MACHINE_LOCKED]: "" } });
  const upgrade = (standing: Upgrade) =>
    put(MachineUpgrade, { standing, target: { talos: "1.2" } });
  const cases: [Write[], boolean, string?][] = [
    [[behind, upgrade(Upgrade.DUE)], true, "1.2"],
    [[behind, locked, upgrade(Upgrade.CURRENT)], false],
    [[PENDING, upgrade(Upgrade.NEW)], false],
    [[put(ClusterMachineStatus, { ready: true, configUpToDate: true }, ran)], false],
  ];
  for (const [writes, isInRollout, target] of cases) {
    const state = createState({ store: openMemoryStore() }, []);
    for (const write of [HERE, ...writes]) await write(state);
    const { flags = 0, targetTalos } = findRow(state, "m", 0) ?? {};
    deepStrictEqual([(flags & MachineFlag.IN_ROLLOUT) > 0, targetTalos], [isInRollout, target]);
  }
});

Deno.test("findRow() puts the address in the network of a gateway first", async () => {
  const state = createState({ store: openMemoryStore() }, []);
  const addresses = ["127.0.0.1/8", "10.244.0.1/24", "192.168.3.7/23", "fd00::7/64"];
  for (
    const [gateway = "", first] of [["192.168.2.1", "192.168.3.7"], ["192.168.4.1", "10.244.0.1"], [
      "fd00::1",
      "fd00::7",
    ]]
  ) {
    await put(MachineStatus, { network: { addresses, defaultGateways: [gateway] } })(state);
    strictEqual(findRow(state, "m", 0)?.addresses.split(" ")[0], first);
  }
});

Deno.test("generalMessage() leaves out the machine's own name and address, and nothing else", () => {
  strictEqual(
    generalMessage("node-1 waits for node-10:\nCannot dial [fd00::7]:50000", "m", "node-1"),
    "<machine> waits for node-10: Cannot dial …",
  );
  strictEqual(
    generalMessage('etcd does not run on "etcd"', "m", "etcd"),
    'etcd does not run on "<machine>"',
  );
});

Deno.test("shareFleet() wakes only for overdue rows, and watches nothing without viewers", async () => {
  const clock = virtualClock();
  const state = createState({ store: openMemoryStore(), clock }, []);
  for (const write of [HERE, UNHEALTHY]) await write(state);
  const fleet = shareFleet({ state, clock, signal: new AbortController().signal });
  strictEqual(state.watchCount(), 0);
  let wakes = 0;
  const lease = fleet({ wake: () => wakes++ });
  const look = async () => [(await lease.refresh()).get("m")?.state, wakes];
  deepStrictEqual(await look(), [MachineState.CHANGING, 0]);
  await clock.pass(3_600_000);
  deepStrictEqual(await look(), [MachineState.NEEDS_YOU, 1]);
  lease[Symbol.dispose]();
  await clock.pass(60_000);
  strictEqual(state.watchCount(), 0);
});

Deno.test("a row is available exactly while the allocation controller would take the machine", async () => {
  const clock = virtualClock();
  const state = createState({ store: openMemoryStore(), clock }, []);
  using lease = shareFleet({ state, clock, signal: new AbortController().signal })({});
  const expect = async (reason: string): Promise<void> => {
    await clock.pass(1);
    const { unavailable, flags = 0 } = (await lease.refresh()).get("m") ?? {};
    deepStrictEqual([unavailable, (flags & MachineFlag.AVAILABLE) !== 0], [reason, reason === ""]);
  };
  const labels = {
    [LABEL_READY_TO_USE]: "",
    [LABEL_MACHINE_REQUEST]: "r",
    [LABEL_MACHINE_REQUEST_SET]: "s",
  };
  await putResource(state, MachineRequest, { id: "r", spec: {} });
  await putResource(state, Link, { id: "m", labels, spec: {} });
  for (
    const [connected, maintenance, reason] of [[false, true, "not connected"], [
      true,
      false,
      "not in maintenance mode",
    ], [true, true, ""]] as const
  ) {
    await putResource(state, MachineStatus, { id: "m", labels, spec: { connected, maintenance } });
    await expect(reason);
  }
  await removeResource(state, MachineRequest, "r");
  await expect("being deprovisioned");
  await putResource(state, MaintenanceTask, { id: "m", spec: {} });
  await expect("being installed or upgraded");
  await putResource(state, MachineSet, { id: "s", spec: {} });
  await expect("made for another set");
  await putResource(state, MachineSetNode, { id: "m", spec: {} });
  await expect("in a cluster");
});

Deno.test("a row that fails once leaves the table working", async () => {
  const [state, stop] = [createState({ store: openMemoryStore() }, []), new AbortController()];
  for (const id of ["a", "b"]) await putResource(state, MachineStatus, { id, spec: {} });
  const failures = [new TypeError("a fault")];
  const nowMs = (): number => {
    if (failures.length > 0) throw failures.pop();
    return 0;
  };
  using lease = shareFleet({ state, clock: { ...virtualClock(), nowMs }, signal: stop.signal })({});
  await rejects(lease.refresh(), /a fault/);
  strictEqual((await lease.refresh()).has("b"), true);
  stop.abort();
});
