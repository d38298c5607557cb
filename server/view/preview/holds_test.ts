// SPDX-License-Identifier: AGPL-3.0-or-later

// Tests which new machines the global pause holds, and which changes an urgent one takes along.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { findInstallPause } from "../../../controllers/lifecycle/install/install_pause.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, newMetadata } from "../../../lib/cosi/typed.ts";
import {
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  ANNOTATION_ETCD_HEALTH,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import {
  ClusterMaintenance,
  GlobalPause,
} from "../../../resources/maintenance/cluster_maintenance.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { createOverlay } from "../../api/overlay.ts";
import { derive, readerOf } from "./context.ts";
import { predictUrgentEffects } from "./urgent.ts";

const WORKER = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s" };
const CONTROL_PLANE = { ...WORKER, [LABEL_CONTROL_PLANE_ROLE]: "" };

const createState = () => createOverlay({ peek: () => undefined, snapshot: () => [] });

Deno.test("the global pause holds every new machine that no etcd restore needs", async () => {
  const state = createState();
  const listHeld = (nowMs = 0): Promise<boolean[]> =>
    Array.fromAsync([WORKER, CONTROL_PLANE], async (labels) => {
      const member = { metadata: { id: "new", labels } };
      return await findInstallPause(member, readerOf(state), nowMs) !== undefined;
    });
  derive(state, ClusterMaintenance, "c", { spec: { pause: {} } });
  deepStrictEqual(await listHeld(), [false, false]);
  derive(state, GlobalPause, "all", { spec: { pause: {} } });
  deepStrictEqual(await listHeld(), [true, true]);
  derive(state, MachineSet, "s", { spec: { bootstrapSpec: { snapshot: "x" } } });
  deepStrictEqual(await listHeld(), [true, false]);
  derive(state, ClusterBootstrapStatus, "c", { spec: { bootstrapped: true } });
  const member = { spec: {}, annotations: { [ANNOTATION_ETCD_HEALTH]: "etcd is not healthy" } };
  derive(state, ClusterMachineStatus, "off", { ...member, labels: CONTROL_PLANE });
  deepStrictEqual(await listHeld(), [true, false]);
  const added = { ...newMetadata(ClusterMachine, "new"), created: timestampFromMs(1_000) };
  state.put(new RawResource(added, new Uint8Array()));
  const silentSince = (ms: number) =>
    derive(state, ClusterMachineStatus, "off", {
      ...member,
      spec: { silentSince: timestampFromMs(ms) },
      labels: CONTROL_PLANE,
    });
  silentSince(500);
  deepStrictEqual(await listHeld(60_000), [true, false]);
  silentSince(2_000);
  deepStrictEqual(await listHeld(60_000), [true, true], "a short silence after the addition");
  deepStrictEqual(await listHeld(16 * 60_000), [true, false]);
  const labels = { ...CONTROL_PLANE, [LABEL_CONNECTED]: "" };
  derive(state, ClusterMachineStatus, "on", { ...member, labels });
  deepStrictEqual(await listHeld(), [true, true]);
});

Deno.test("the plan of an urgent patch names the waiting changes that go along", () => {
  const after = createState();
  derive(after, Cluster, "c", { spec: {} });
  derive(after, ClusterMachine, "m", { spec: {}, labels: WORKER });
  derive(after, ConfigPatch, "cve", { spec: {}, labels: WORKER });
  const rollouts = [{ kind: Kind.SETTINGS }, { kind: Kind.PATCH, subject: "old" }]
    .map((change) => ({ change: { ...change, revision: "1" }, phase: Phase.QUEUED }));
  derive(after, MachineRolloutStatus, "m", { spec: { rollouts }, labels: WORKER });
  const plan = (isUrgent: boolean): string =>
    predictUrgentEffects({
      ...{ before: after, after, isUrgent, nowMs: 0, pause: async () => {} },
      filteredView: { has: () => true, look: (ref) => after.peek(ref) ?? "missing" },
      made: [{ index: 0, ref: refOf(ConfigPatch, "cve") }],
    }, [{ members: [...listResources(after, ClusterMachine)] }]).map(({ text }) => text).join("\n");
  strictEqual(plan(true), "");
  const windows = [{ cron: "0 2 1 6 *", duration: "1h" }];
  derive(after, ClusterMaintenance, "c", { spec: { windows } });
  strictEqual(plan(false), "");
  match(plan(true), /also get the change of the settings/);
  match(plan(true), /--now will be refused.*patch old would go along/);
});
