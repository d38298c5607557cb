// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, strictEqual } from "node:assert/strict";
import { messageOf } from "../../../lib/base/reason.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { type DepartureFacts, planDepartures } from "./departures.ts";
import { fakeMembers } from "./testing.ts";

const PLANES = fakeResource(MachineSet, "p", {}, { labels: { [LABEL_CONTROL_PLANE_ROLE]: "" } });
const WORKERS = fakeResource(MachineSet, "w", {});
const BY_TWO = fakeResource(MachineSet, "w", {
  deleteStrategyConfig: { rolling: { maxParallelism: 2 } },
});
const OF_CLASS = fakeResource(
  MachineSet,
  "p",
  { machineAllocation: { machineCount: 1 } },
  PLANES.metadata,
);
const EMPTIED = fakeResource(MachineSet, "p", { machineAllocation: {} }, PLANES.metadata);
const CLOSED = {
  hold: { kind: "window", blocker: RolloutReason.OutsideMaintenanceWindow("closed") },
} as const;

Deno.test("planDepartures() admits machines by the holds, quorum and health gate", () => {
  const cases:
    readonly (readonly [typeof PLANES, string, string, RegExp, Partial<DepartureFacts>?])[] = [
      [WORKERS, "a- b- c-", "cba", /^$/],
      [WORKERS, "a- b-?", "b", /closed/, CLOSED],
      [WORKERS, "a- b-?", "", /paused/, {
        hold: { kind: "pause", blocker: RolloutReason.ClusterPaused(undefined, "") },
      }],
      [BY_TWO, "a-? b- c-", "acb", /^$/],
      [PLANES, "a b c d>! e-", "e", /^$/],
      [PLANES, "a b c d-! e-", "de", /^$/],
      [PLANES, "a b- c-", "c", /leave first/],
      [PLANES, "a b> c-?", "c", /^$/],
      [PLANES, "a b! c-", "", /lose its quorum without c: bring b back/],
      [PLANES, "a- b+", "", /etcd would be lost.*: b/],
      [PLANES, "a- b+", "a", /^$/, { hasEtcd: false }],
      [PLANES, "a-+ b+", "", /may have been started on a/, { hasEtcd: false, starter: "a" }],
      [OF_CLASS, "a-? b-?", "b", /etcd would be lost/],
      [PLANES, "a-?", "", /etcd would be lost/, CLOSED],
      [WORKERS, "a-?", "a", /^$/, CLOSED],
      [PLANES, "a- b-", "ba", /^$/],
      [PLANES, "a~ c-", "", /c keeps serving.*a: kube-apiserver has not started/],
      [PLANES, "a~ b- c-", "", /keeps serving/],
      [PLANES, "a~ c-*", "", /c keeps serving/],
      [PLANES, "a~ b c-", "c", /^$/],
      [PLANES, "a~ b~ c-?", "c", /^$/],
      [EMPTIED, "a-", "", /etcd would be lost/],
      [PLANES, "a- b-", "", /paused/, {
        hold: { kind: "pause", blocker: RolloutReason.ClusterPaused(undefined, "") },
      }],
      [PLANES, "a b c-", "c", /^$/],
      [
        PLANES,
        "a b! c-",
        "",
        /^etcd would lose its quorum without c: bring b back, or remove that first$/,
      ],
      [OF_CLASS, "a> b-?", "", /has joined it; connect one/],
      [OF_CLASS, "a- b-", "b", /leave first/],
      [PLANES, "a b! c-^", "", /lose its quorum/],
      [PLANES, "a~ c-^", "c", /^$/],
    ];
  for (const [set, words, expected, why, change] of cases) {
    const members = fakeMembers(words);
    const { admitted, reason } = planDepartures(set, {
      members,
      hasEtcd: true,
      ...change,
    });
    strictEqual(admitted.map(({ id }) => id).join(""), expected, words);
    match(messageOf(reason), why, words);
  }
});
