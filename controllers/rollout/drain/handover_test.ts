// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { TrackedWorkloadSchema } from "../../../proto/gen/batuta/drain_pb.ts";
import { hasHandedOver } from "./handover.ts";
import { readClusterPods } from "./replicas.ts";
import { TestCluster } from "./testing_cluster.ts";

/** Each pod is ready or not since this many seconds after the second one became ready. */
async function isHandover(...states: (readonly [boolean, number])[]): Promise<boolean> {
  const nodes = ["a", "b", "c"].slice(0, states.length);
  const world = new TestCluster(nodes, 8, [{ name: "web", nodes }], () => 0);
  const { nowMs } = world;
  for (const [at, [isReady, seconds]] of states.entries()) {
    Object.assign(world.pods[at] ?? {}, { isReady, readyChangedMs: nowMs + seconds * 1_000 });
  }
  const cluster = await readClusterPods((path) => Promise.resolve(world.list(path)));
  const record = create(TrackedWorkloadSchema, { overlapSinceMs: nowMs });
  const none = new Set<string>();
  return hasHandedOver({ record, pods: [...cluster.replicas.values()].flat() }, {
    ...{ keys: [], changed: new Map(), pending: none, disrupted: none, returning: none },
    cluster,
    nowMs: nowMs + 90_000,
  });
}

Deno.test("a leader has changed only if the newly ready replica has taken the place of one other", async () => {
  deepStrictEqual({
    successor: await isHandover([false, 30], [true, 0]),
    besideStandby: await isHandover([false, 30], [true, 0], [false, -600]),
    flappingReplica: await isHandover([true, -600], [false, 30]),
    twoOfThree: await isHandover([false, 30], [true, 0], [false, 40]),
    lateFailure: await isHandover([false, 80], [true, 0]),
  }, {
    successor: true,
    besideStandby: true,
    flappingReplica: false,
    twoOfThree: false,
    lateFailure: false,
  });
});
