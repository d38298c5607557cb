// SPDX-License-Identifier: AGPL-3.0-or-later

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { deepStrictEqual, strictEqual } from "node:assert/strict";
import {
  type ClusterProgress,
  ClusterProgressSchema,
  type OperationSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { findLastingStop } from "./follow.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { settledGoal } from "./goal.ts";
import { createRolloutLog } from "./log.ts";
import { renderOperations } from "./render.ts";

function frameOf(
  phases: readonly string[],
  own: MessageInitShape<typeof OperationSchema> = {},
): ClusterProgress {
  const done = phases.filter((phase) => phase === "done").length;
  const machines = phases.map((phase, at) => (
    { id: `${at}`, name: `w${at}`, phase, isCanary: at === 0, text: `detail ${Math.random()}` }
  ));
  const { phase = "progressing", headline = `Patch: ${done} done`, kind = "config" } = own;
  const { obstacle, actions = [], needsPerson = false } = own;
  return create(ClusterProgressSchema, {
    operations: [
      {
        kind,
        title: "Patch",
        phase,
        headline,
        machines,
        actions,
        needsPerson,
        ...obstacle && { obstacle },
      },
    ],
  });
}

const ROLLED_BACK = {
  phase: "rolled-back",
  headline: "Patch was rolled back on w1",
  needsPerson: true,
  obstacle: { reason: "kubelet\x1b[2J exits" },
  actions: [{ label: "Retry", command: "batuta ctl rollout resume prod/config" }],
};

Deno.test("a log has one line for each change, and none for a new detail or count", () => {
  const frames = [
    frameOf(["queued", "queued"]),
    frameOf(["verifying", "queued"]),
    frameOf(["verifying", "queued"]),
    frameOf(["done", "applying"]),
    frameOf(["done", "rolled-back"], ROLLED_BACK),
    frameOf(["done", "rolled-back"], ROLLED_BACK),
  ];
  deepStrictEqual(frames.flatMap(createRolloutLog()), [
    "Patch: 0 done",
    "w0 (canary): verifying",
    "w0 (canary): done",
    "w1: applying",
    "w1: rolled back",
    "Patch was rolled back on w1",
    "  Cause: kubelet [2J exits",
    "  Retry: batuta ctl rollout resume prod/config",
  ]);
});

Deno.test("a log prints the reason of a wait that lasts, once", () => {
  let nowMs = 0;
  const linesOf = createRolloutLog(() => nowMs);
  const at = (seconds: number, text: string): string[] => {
    nowMs = seconds * 1_000;
    const frame = frameOf(["done", "applying"]);
    Object.assign(frame.operations[0]?.machines[1] ?? {}, { state: "active", text });
    return linesOf(frame);
  };
  at(0, "listing the pods");
  deepStrictEqual([10, 35, 45, 90].map((seconds) => at(seconds, "pod web-1 is Pending")), [
    [],
    [],
    ["w1: pod web-1 is Pending"],
    [],
  ]);
});

Deno.test("a brief view of a large rollout keeps the canary and the machines in their turn", () => {
  const phases = [...Array(50).fill("done"), "verifying", ...Array(50).fill("queued")];
  deepStrictEqual(
    renderOperations(frameOf(phases), true).slice(2).map((line) => line.trim().split(" ")[0]),
    ["w0", "w47", "w48", "w49", "w50", "w51", "w52", "w53", "and"],
  );
});

Deno.test("a wait ends with the rollout and not with its watch, and stops for a person", () => {
  const { isReached, findStop } = settledGoal("rollouts", Infinity);
  const paused = frameOf([], { phase: "paused", headline: "Patch waits", needsPerson: true });
  const frames = [frameOf([]), frameOf([], { phase: "watching" }), frameOf([], { kind: "join" })];
  deepStrictEqual(frames.map(isReached), [false, true, true]);
  strictEqual(isReached(create(ClusterProgressSchema, { blockers: [{}] })), false);
  deepStrictEqual(findStop(paused), { message: "Patch waits" });
});

Deno.test("a released wait outlasts every state that can end by itself", () => {
  const states = [
    ["paused", "queued"],
    ["blocked", "applying"],
    ["failed", "failed"],
    ["rolled-back", "rolling-back"],
  ] as const;
  for (const [phase, ofMachine] of states) {
    strictEqual(findLastingStop(frameOf([ofMachine], { phase, needsPerson: true })), undefined);
  }
  deepStrictEqual(findLastingStop(frameOf(["done", "rolled-back"], ROLLED_BACK)), {
    message: "Patch was rolled back on w1: kubelet [2J exits",
  });
});

Deno.test("a released wait ends when a change breaks a workload, but not for an unready replica", () => {
  const blockedBy = (code: string): ClusterProgress =>
    frameOf(["done", "applying"], {
      phase: "blocked",
      headline: code,
      obstacle: { code },
      needsPerson: true,
    });
  deepStrictEqual(findLastingStop(blockedBy("ChangeBreaksWorkload")), {
    message: "ChangeBreaksWorkload",
  });
  strictEqual(findLastingStop(blockedBy("ReplicaNotReady")), undefined);
});

Deno.test("the wait for a patch ignores the completed rollback of another patch, but not its own", () => {
  const bad = { type: ConfigPatch.type, id: "bad" };
  const endOf = (
    phase: string,
    written: string[],
    rollouts = ["r0"],
    changes: { type: string; id: string }[] = [bad],
  ) => {
    const progress = create(ClusterProgressSchema, {
      operations: [{
        ...ROLLED_BACK,
        kind: "config",
        rollouts,
        changes,
        machines: [{ phase, state: "failed" }],
      }],
    });
    const goal = settledGoal("rollouts", Infinity, written);
    return {
      isReached: goal.isReached(progress),
      isStopped: goal.findStop(progress) !== undefined,
    };
  };
  deepStrictEqual(endOf("rolled-back", ["urgent"]), { isReached: true, isStopped: false });
  const stopped = { isReached: false, isStopped: true };
  deepStrictEqual(endOf("rolled-back", ["urgent", "bad"]), stopped);
  deepStrictEqual(endOf("rolled-back", []), stopped);
  deepStrictEqual(endOf("rolling-back", ["urgent"]), stopped);
  // Without a change history, the deletion of a patch has no cause.
  deepStrictEqual(endOf("rolled-back", ["deleted"], ["r0", "r1"]), stopped);
  const settings = { type: "Clusters.omni.sidero.dev", id: "prod" };
  deepStrictEqual(endOf("rolled-back", ["urgent"], ["r0", "r1"], [bad, settings]), stopped);
});
