// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { peekResource, putResource } from "../../../lib/cosi/typed.ts";
import { AdvanceMoveRequest_Step as Step } from "../../../proto/gen/batuta/move_pb.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMove } from "../../../resources/cluster/handover.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { advanceMove, beginMove } from "./phases.ts";
import { IN_CLUSTER, MOVE, serverWithCluster } from "./testing.ts";

async function begin() {
  const state = await serverWithCluster();
  await putResource(state, ConfigSecret, { id: "c/a", spec: {}, labels: IN_CLUSTER });
  await beginMove(state, "c", MOVE);
  const cluster = () => peekResource(state, Cluster, "c")?.metadata ?? assert.fail("no cluster");
  return {
    state,
    cluster,
    take: (step: Step, id = MOVE.moveId) => advanceMove(state, "c", id, step),
  };
}

Deno.test("a released cluster is deleted without a reset, and cannot be taken back", async () => {
  const { state, cluster, take } = await begin();
  await assert.rejects(take(Step.RELEASE, "other"), /another command has ended it/);
  await take(Step.RELEASE);
  await take(Step.RELEASE);
  assert.deepEqual([cluster().phase, isDetaching(cluster())], ["tearingDown", true]);
  for (const step of [Step.ABORT, Step.ACTIVATE]) await assert.rejects(take(step), /has released/);
  await state.destroy(cluster());
  await take(Step.FORGET);
  assert.deepEqual([...state.snapshot(ConfigSecret), ...state.snapshot(ClusterMove)], []);
});

Deno.test("the source unlocks a cluster only after an abort, which rules out the release", async () => {
  const { cluster, take } = await begin();
  await assert.rejects(take(Step.ACTIVATE), /its source/);
  await take(Step.ABORT);
  await assert.rejects(take(Step.RELEASE), /being aborted/);
  await take(Step.ACTIVATE);
  assert.deepEqual([cluster().phase, Object.keys(cluster().annotations)], ["running", []]);
});

Deno.test("an abandoned move leaves the cluster locked, with its secrets", async () => {
  const { state, cluster, take } = await begin();
  await take(Step.FORGET);
  assert.deepEqual([isDetaching(cluster()), state.snapshot(ConfigSecret).length], [true, 1]);
});
