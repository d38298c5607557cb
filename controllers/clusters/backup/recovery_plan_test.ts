// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import {
  EtcdRecoveryStatusSpec_Phase as Phase,
  EtcdRecoveryStatusSpecSchema as RunSchema,
} from "../../../proto/gen/batuta/recovery_pb.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { planRecovery } from "./recovery_plan.ts";
import type { SurveyedMachine } from "./survey.ts";

const NOW_MS = 3_600_000;

/** Plans for the machines a, b, c… A number is a voter in an etcd with that many members. */
function plan(
  run: MessageInitShape<typeof RunSchema>,
  states: readonly (number | SurveyedMachine["state"])[],
): string {
  const seen = states.map((state, at): SurveyedMachine => {
    const id = "abcde".charAt(at);
    const listed = { id, sinceMs: 0, isLeaving: false, knownMember: 0n };
    if (state === "away") return { ...listed, target: undefined, state, why: "" };
    const machine = { ...listed, target: { machineId: id } as TalosTarget };
    if (typeof state === "string") return { ...machine, state };
    const members = Array.from({ length: state }, (_, at) => BigInt(at + 1));
    const rest = { leader: 1n, raftIndex: 1n, isLearner: false, mayBeCorrupt: false, version: "" };
    return { ...machine, state: "data", member: { id: BigInt(at + 1), members, ...rest } };
  });
  const { action, spec } = planRecovery(create(RunSchema, run), seen, NOW_MS);
  if (action?.kind === "leave") return `leave ${action.machine.id}`;
  if (action?.kind === "wipe") return `wipe ${action.machines.map(({ id }) => id)}`;
  if (spec.phase === Phase.WIPING && run.phase !== Phase.WIPING) return "wipe again";
  return spec.admitted === (run.admitted ?? "") ? "wait" : `admit ${spec.admitted}`;
}

const stepStarted = timestampFromMs(NOW_MS);

Deno.test("members leave the old etcd until two remain, if it can spare them", () => {
  const run = { phase: Phase.WIPING, stepStarted };
  deepStrictEqual(plan(run, [3, 3, 3]), "leave c");
  deepStrictEqual(plan(run, [2, 2, "stopped"]), "wipe a,b");
  deepStrictEqual(plan(run, [3, 3, "data"]), "wait");
  deepStrictEqual(plan({ ...run, stepStarted: timestampFromMs(0) }, [3, 3, "data"]), "wipe a,b,c");
  deepStrictEqual(plan(run, ["data", "data", "data"]), "wipe a,b,c");
  deepStrictEqual(plan({ ...run, without: ["c"], stale: ["c"] }, [3, 3, "away"]), "wipe a,b");
  deepStrictEqual(plan(run, ["stopped", "stopped"]), "wipe a");
});

Deno.test("the wipes begin again if the old etcd returns before the new one has started", () => {
  const run = { phase: Phase.RESTORING, first: "a", stale: ["b"], without: ["b"], stepStarted };
  deepStrictEqual(plan(run, ["empty", "away"]), "wait");
  deepStrictEqual(plan(run, ["empty", "data"]), "wipe again");
});

Deno.test("control planes that return together are wiped in turn", () => {
  const run = { phase: Phase.DONE, stale: ["b", "c"], without: ["b", "c"], stepStarted };
  deepStrictEqual(plan(run, [1, "data", "data"]), "admit b");
  const turn = { ...run, admitted: "b" };
  deepStrictEqual(plan(turn, [1, "data", "data"]), "wipe b");
  deepStrictEqual(plan(turn, [1, "away", "data"]), "wait");
  deepStrictEqual(plan({ ...turn, stale: ["c"] }, [2, 2, "data"]), "admit c");
  deepStrictEqual(
    plan({ ...turn, stepStarted: timestampFromMs(0) }, [1, "away", "data"]),
    "admit c",
  );
});

Deno.test("a restore continues from a status of release 0.2.0, which has no step time", () => {
  deepStrictEqual(plan({ phase: Phase.WIPING }, [3, 3, 3]), "leave c");
  deepStrictEqual(plan({ phase: Phase.WIPING }, ["empty", 3, 3]), "wipe b,c");
  const joining = { phase: Phase.JOINING, stale: ["c"], without: ["c"] };
  deepStrictEqual(plan(joining, [1, "empty", "data"]), "admit c");
  deepStrictEqual(plan({ ...joining, phase: Phase.DONE }, [2, 2, "data"]), "admit c");
});

Deno.test("an accepted restore is abandoned before its first wipe if Talos is unknown", () => {
  const machine = {
    id: "a",
    sinceMs: 0,
    isLeaving: false,
    knownMember: 0n,
    target: {} as TalosTarget,
  };
  const nextPhase = (phase: Phase, state: "data" | "empty", talosVersion: string) =>
    planRecovery(create(RunSchema, { phase, snapshot: "backup" }), [
      { ...machine, state, talosVersion, hasMembershipStatus: true },
    ], NOW_MS).spec.phase;
  deepStrictEqual(nextPhase(Phase.SAVING, "data", "v1.99.0"), Phase.ABANDONED);
  deepStrictEqual(nextPhase(Phase.SAVING, "data", "v1.15.0"), Phase.WIPING);
  // A restore that has wiped already can only go on.
  deepStrictEqual(nextPhase(Phase.WIPING, "empty", "v1.99.0"), Phase.RESTORING);
});
