// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { create, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import { ControllerWaitSpecSchema } from "../../../proto/gen/batuta/engine_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { describeOffendingPatches } from "./offending_patches.ts";
import { viewOf } from "./testing.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import {
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";

function stored<T extends ResourceType>(
  type: T,
  id: string,
  set: string | undefined,
  spec: MessageInitShape<T["schema"]>,
) {
  const labels = { [LABEL_CLUSTER]: "prod", ...set && { [LABEL_MACHINE_SET]: set } };
  const metadata = { ...newMetadata(type, id), labels };
  return new RawResource(metadata, toBinary(type.schema, create(type.schema, spec)));
}

function record(subject: string, phase: Phase, revision = "2") {
  return { change: { kind: Kind.PATCH, subject, revision }, phase, previousRevision: "1" };
}

const STATE = [
  stored(MachineSetSlots, "workers", undefined, { changed: [{ machine: "w1" }] }),
  stored(MachineRolloutStatus, "w1", "workers", {
    rollouts: [
      record("harmless", Phase.PASSED),
      record("bad", Phase.FAILED),
      record("next", Phase.QUEUED),
    ],
  }),
  stored(MachineRolloutStatus, "w2", "workers", {
    rollouts: [
      { ...record("bad", Phase.FAILED), isSuperseded: true },
      record("bad", Phase.FAILED, "1"),
    ],
  }),
];

function describe(code: string, itemId: string, hiddenType = ""): string {
  return describeOffendingPatches(
    viewOf(STATE, hiddenType),
    create(ControllerWaitSpecSchema, { code, itemId }),
  );
}

Deno.test("a wait at the health gate names the patch whose rollout has failed, and no other", () => {
  strictEqual(describe("HealthGateFailed", "w1"), ' (config patch "bad")');
  strictEqual(describe("RolloutStopped", "workers"), ' (config patch "bad")');
});

Deno.test("the undo of a failed patch is no suspect", () => {
  strictEqual(describe("HealthGateFailed", "w2"), "");
});

Deno.test("no patch is named for other waits, or to a caller who may not read patches", () => {
  strictEqual(describe("ClusterPaused", "w1"), "");
  strictEqual(describe("HealthGateFailed", "w1", MachineRolloutStatus.type), "");
});
