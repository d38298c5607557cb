// SPDX-License-Identifier: AGPL-3.0-or-later

import { equal } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import {
  MachineRollout_Phase as Phase,
  MachineRolloutSchema,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { MachineObservationSpec_Phase as ObservedPhase } from "../../../proto/gen/batuta/observation_pb.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { undoesFailure } from "./undo.ts";

/** A patch has gone from "good" to "bad", and now goes to `revision`. */
function isExempt(
  {
    kind = Kind.PATCH,
    phase = Phase.FAILED,
    isFailed = true,
    isReceived = true,
    revision = "good",
    hasLaterPatch = false,
    breaksWorkload = false,
  },
): boolean {
  const change = { kind, subject: "pods" };
  const record = create(MachineRolloutSchema, { change: { ...change, revision } });
  const undone = {
    change: { ...change, revision: "bad" },
    previousRevision: "good",
    isSuperseded: true,
    breaksWorkload,
    phase,
    received: isReceived ? timestampFromMs(1_000) : undefined,
  };
  const later = { change: { ...change, subject: "other" }, received: timestampFromMs(2_000) };
  const rollouts = [undone, ...hasLaterPatch ? [later] : [], record];
  return undoesFailure(
    record,
    create(MachineRolloutStatus.schema, { rollouts }),
    isFailed ? ObservedPhase.FAILED : undefined,
  );
}

const CASES: readonly [string, Parameters<typeof isExempt>[0], boolean][] = [
  ["the machine has failed", {}, true],
  ["the machine is in its health gate", { phase: Phase.VERIFYING, isFailed: false }, true],
  [
    "the change breaks a workload",
    { phase: Phase.PASSED, isFailed: false, breaksWorkload: true },
    true,
  ],
  [
    "an image breaks a workload",
    { kind: Kind.IMAGE, phase: Phase.PASSED, isFailed: false, breaksWorkload: true },
    true,
  ],
  ["an image works", { kind: Kind.IMAGE, phase: Phase.PASSED, isFailed: false }, false],
  ["a rollback for a workload is proposed", { isFailed: false }, true],
  ["a rollback for a workload has begun", { phase: Phase.ROLLING_BACK, isFailed: false }, true],
  ["the machine fails after its health gate", { phase: Phase.PASSED }, true],
  ["the machine is healthy", { phase: Phase.PASSED, isFailed: false }, false],
  ["the machine never got the patch", { phase: Phase.QUEUED, isReceived: false }, false],
  ["the machine fails with a later patch", { phase: Phase.PASSED, hasLaterPatch: true }, false],
  ["the content is new", { revision: "new" }, false],
];

for (const [name, given, expected] of CASES) {
  Deno.test(`undoesFailure() is ${expected} if ${name}`, () => equal(isExempt(given), expected));
}
