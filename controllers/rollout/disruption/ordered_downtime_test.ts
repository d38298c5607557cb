// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { awaitsOrderedReturn } from "./ordered_downtime.ts";
import { createWorld } from "./testing_world.ts";

Deno.test("a PodDisruptionBudget's wait is not timed while another worker reboots", async () => {
  const rebooting = { orderedDownSince: timestampFromMs(1) };
  const cases = [
    ["DrainBlockedByPDB", rebooting, true],
    ["DrainBlockedByPDB", { ready: true }, false],
    ["DrainBlockedByPDB", { ready: false }, false],
    ["DrainBlockedByPDB", { isRemoved: true }, false],
    ["DisruptionCallFailed", rebooting, false],
  ] as const;
  for (const [code, other, expected] of cases) {
    const { put, reader } = createWorld();
    const own = put(ClusterMachineStatus, "w", { ready: true });
    put(ClusterMachineStatus, "x", other);
    strictEqual(
      await awaitsOrderedReturn(own, code, reader, 2),
      expected,
      `${code} ${Object.keys(other)}`,
    );
  }
});
