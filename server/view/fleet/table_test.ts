// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { virtualClock } from "../../../base/testing_clock.ts";
import type { ResourceType } from "../../../cosi/resource.ts";
import { createState, type StateCore } from "../../../cosi/state/core.ts";
import { openMemoryStore } from "../../../cosi/store/memory.ts";
import { type Content, putResource } from "../../../cosi/typed.ts";
import { MachineUpgradeSpec_Standing as Upgrade } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine_status.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set_node.ts";
import {
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
} from "../../../resources/labels.ts";
import { JoinRefusal } from "../../../resources/link/join_refusal.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { MachineStatus } from "../../../resources/machine/machine_status.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { findRow, generalReason } from "./row.ts";
import { shareFleet } from "./table.ts";

type Write = (state: StateCore) => Promise<void>;

function put<T extends ResourceType>(type: T, spec: Content<T>["spec"], more = {}): Write {
  return (state) => putResource(state, type, { id: "m", spec, ...more });
}

const wait = (state: string, reason: string, attempts = 0) =>
  put(ControllerWait, { itemType: Machine.type, state, reason, attempts }, {
    labels: { [LABEL_ITEM_ID]: "m" },
  });
const FREE = put(MachineStatus, { connected: true });
const HERE = put(MachineStatus, { connected: true, cluster: "a" });
const AWAY = put(MachineStatus, { cluster: "a", lastError: "wrong node token" });
const READY = put(ClusterMachineStatus, {
  stage: Stage.RUNNING,
  ready: true,
  configUpToDate: true,
});
const LEAVING = put(ClusterMachineStatus, { stage: Stage.DESTROYING });
const ILL = put(ClusterMachineStatus, { stage: Stage.RUNNING }, {
  annotations: { [ANNOTATION_WAS_READY]: "", [ANNOTATION_NOT_READY_REASON]: "no kubelet" },
});

/** What is stored, the row at once, and the row after an hour where that is another. */
const CASES: readonly (readonly [readonly Write[], string, string?])[] = [
  [[FREE], "FREE "],
  [
    [HERE, LEAVING, wait("acting", "its action is under way")],
    "CHANGING the machine leaves its cluster",
  ],
  [[HERE, LEAVING, wait("waiting", "told at 2026-01-02T03:04:05.678Z")], "CHANGING told at <time>"],
  [
    [AWAY, LEAVING],
    "CHANGING the machine is away while it leaves its cluster",
    "OFFLINE the machine is not connected",
  ],
  [[FREE, put(MachineSetNode, {})], "CHANGING the machine joins its cluster"],
  [[HERE, READY, wait("declined", "Cannot be")], "RUNNING "],
  [[HERE, READY, wait("failing", "timeout", 2)], "RUNNING "],
  [[HERE, READY, wait("failing", "timeout", 9)], "NEEDS_YOU timeout"],
  [[HERE, ILL], "CHANGING no kubelet", "NEEDS_YOU no kubelet"],
  [
    [HERE, put(ClusterMachineStatus, { ready: true }), wait("waiting", "paused")],
    "CHANGING paused",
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
  ], "CHANGING the machine leaves its cluster"],
  [[AWAY, READY, wait("failing", "timeout", 9)], "OFFLINE the machine is not connected"],
  [[AWAY, READY, wait("waiting", "it needs a person")], "NEEDS_YOU it needs a person"],
  [[AWAY, put(JoinRefusal, {})], "NEEDS_YOU wrong node token"],
  [
    [AWAY, put(ClusterMachineStatus, { stage: Stage.REBOOTING })],
    "CHANGING the machine reboots",
    "OFFLINE the machine is not connected",
  ],
];

Deno.test("findRow() tells state and reason", async () => {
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

Deno.test("generalReason() leaves out the machine's own name and address, and nothing else", () => {
  strictEqual(
    generalReason("node-1 waits for node-10:\nCannot dial [fd00::7]:50000", "m", "node-1"),
    "<machine> waits for node-10: Cannot dial <address>",
  );
  strictEqual(
    generalReason('etcd does not run on "etcd"', "m", "etcd"),
    'etcd does not run on "<machine>"',
  );
});

Deno.test("shareFleet() wakes only for what is overdue, and watches nothing without viewers", async () => {
  const clock = virtualClock();
  const state = createState({ store: openMemoryStore(), clock }, []);
  for (const write of [HERE, ILL]) await write(state);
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
