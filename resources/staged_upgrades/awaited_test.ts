// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import {
  StagedCluster_State as State,
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeSpecSchema,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { hasTurn, isSkippable, listAwaited } from "./awaited.ts";

const CLUSTERS = [
  { name: "healthy", wave: 0, state: State.UPGRADED },
  { name: "unanswered", wave: 0, state: State.UPGRADED, isBlocked: true },
  { name: "queued", wave: 1, state: State.PENDING },
  { name: "checked", wave: 1, state: State.PENDING, baselineMs: 1 },
  { name: "between steps", wave: 1, state: State.UPGRADING, isBlocked: true },
  { name: "in a step", wave: 1, state: State.UPGRADING, stepStartedMs: 1 },
];

function specOf(startedMs: number, phase = Phase.RUNNING) {
  const waves = [{ startedMs: 1, finishedMs: 1 }, { startedMs }];
  return create(StagedUpgradeSpecSchema, { phase, waves, clusters: CLUSTERS });
}

Deno.test("a staged upgrade works on the clusters in a step, and on those that hold its next wave", () => {
  const turns = [specOf(0), specOf(2), specOf(2, Phase.PAUSED)].map((spec) =>
    listAwaited(spec).filter((each) => hasTurn(each, spec)).map(({ name }) => name)
  );
  deepStrictEqual(turns, [["unanswered"], ["checked", "in a step"], []]);
});

Deno.test("an upgraded cluster can be skipped while it holds the next wave", () => {
  deepStrictEqual(specOf(0).clusters.slice(0, 2).map(isSkippable), [false, true]);
});
