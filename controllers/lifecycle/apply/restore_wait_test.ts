// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { withRestoreWait } from "./restore_wait.ts";

Deno.test("until a restore check has read a machine, only changes of its status are written", () => {
  const spec = { clusterMachineConfigSha256: "in the backup" };
  const current = fakeResource(ClusterMachineConfigStatus, "m", spec);
  const reason = RolloutReason.WaitingForRestoreCheck();
  const unchanged = { kind: "write", spec, retryAfterMs: 5 } as const;
  const returnsSlot = { kind: "write", spec: { ...spec, returnedSlot: 1n } } as const;
  deepStrictEqual(withRestoreWait(unchanged, current, reason), {
    kind: "wait",
    reason,
    retryAfterMs: 5,
  });
  deepStrictEqual(withRestoreWait(unchanged, current, undefined), unchanged);
  deepStrictEqual(withRestoreWait(returnsSlot, current, reason), {
    ...returnsSlot,
    expectedVersion: current.metadata.version,
  });
});
