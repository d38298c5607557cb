// SPDX-License-Identifier: AGPL-3.0-or-later

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { deepStrictEqual } from "node:assert/strict";
import { fakeResource } from "../../cosi/testing.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine_status.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { ANNOTATION_WAS_READY, LABEL_CONNECTED } from "../../resources/labels.ts";
import { setMembersOf } from "./members.ts";

const RESTARTED_MS = 1_000_000;
const RECONNECTING = {
  isConnected: true,
  wasReady: true,
  silentSinceMs: RESTARTED_MS + 1_000 as number | undefined,
  createdMs: 1_000,
  restartedMs: RESTARTED_MS as number | undefined,
};

function countsAsReady(changes: Partial<typeof RECONNECTING>): boolean | undefined {
  const { isConnected, wasReady, silentSinceMs, createdMs, restartedMs } = {
    ...RECONNECTING,
    ...changes,
  };
  const { metadata, spec } = fakeResource(ClusterMachineStatus, "a", {
    ready: false,
    silentSince: silentSinceMs === undefined ? undefined : timestampFromMs(silentSinceMs),
  }, {
    labels: isConnected ? { [LABEL_CONNECTED]: "" } : {},
    annotations: wasReady ? { [ANNOTATION_WAS_READY]: "" } : {},
  });
  const created = { seconds: BigInt(createdMs / 1_000), nanos: 0 };
  const status = { metadata: { ...metadata, created }, spec };
  const nodes = [fakeResource(MachineSetNode, "a", {})];
  return setMembersOf(nodes, [fakeResource(ClusterMachine, "a", {})], [status], restartedMs)[0]
    ?.isReady;
}

Deno.test("setMembersOf() counts a machine as ready while it reconnects after a server restart", () => {
  deepStrictEqual(countsAsReady({}), true);
  const unready = {
    "it is disconnected": { isConnected: false },
    "it has never been ready": { wasReady: false },
    "it answers, and is not ready": { silentSinceMs: undefined },
    "it was silent before the restart": { silentSinceMs: RESTARTED_MS - 60_000 },
    "it fell silent after it had reconnected": { silentSinceMs: RESTARTED_MS + 60_000 },
    "it joined after the restart": { createdMs: RESTARTED_MS + 1_000 },
    "the time to reconnect is over": { restartedMs: undefined },
  };
  for (const [name, changes] of Object.entries(unready)) {
    deepStrictEqual(countsAsReady(changes), false, name);
  }
});
