// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ANNOTATION_MACHINE_LOCKED } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { readHolds } from "./holds.ts";
import { createWorld } from "../../rollout/disruption/testing_world.ts";

const CLOSED = { windows: [{ cron: "0 2 1 6 *", duration: "1h" }] };
const ANY_TIME = { ...CLOSED, repair: { outsideWindows: true } };

Deno.test("readHolds() applies an override only to the operation that it was given for", async () => {
  const { REBOOT, REPAIR, REMOVAL, UPGRADE, UNSPECIFIED } = Purpose;
  // The purposes of the operation and of a request with all overrides, on a locked machine.
  const cases = [
    [REBOOT, UNSPECIFIED, { pause: {} }, ["lock", "pause"]],
    [REBOOT, UNSPECIFIED, CLOSED, ["lock", "window"]],
    [REBOOT, REBOOT, CLOSED, []],
    [UPGRADE, REBOOT, CLOSED, ["lock", "window"]],
    [REMOVAL, REMOVAL, CLOSED, ["lock", "window"]],
    [UPGRADE, UNSPECIFIED, ANY_TIME, ["lock", "window"]],
    [REPAIR, UNSPECIFIED, ANY_TIME, ["lock"]],
  ] as const;
  for (const [purpose, requested, maintenance, expected] of cases) {
    const { put, reader, nowMs } = createWorld();
    const node = put(MachineSetNode, "w", {}, { [ANNOTATION_MACHINE_LOCKED]: "" });
    put(DisruptionRequest, "w", { purpose: requested, now: true, overridesLock: true });
    put(ClusterMaintenance, "c", maintenance);
    const holds = Object.entries(await readHolds(node, purpose, reader, nowMs));
    deepStrictEqual(holds.filter(([, reason]) => reason).map(([guard]) => guard), expected);
  }
});
