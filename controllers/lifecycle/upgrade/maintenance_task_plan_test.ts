// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { deepStrictEqual } from "node:assert/strict";
import { newMetadata } from "../../../lib/cosi/typed.ts";
import { MaintenanceTaskStatusSpec_Step as Step } from "../../../proto/gen/batuta/installation_pb.ts";
import {
  MaintenanceTask,
  MaintenanceTaskStatus,
} from "../../../resources/machine/maintenance_task.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { planMaintenanceTask, type Progress, type TaskFacts } from "./maintenance_task_plan.ts";

const TASK = {
  metadata: newMetadata(MaintenanceTask, "m"),
  spec: create(MaintenanceTask.schema, { request: "r", boot: "a", deadline: timestampFromMs(100) }),
};
const TARGET = { machineId: "m", address: "", boot: "a" };
const REBOOTED = { target: { ...TARGET, boot: "b" } };

const CASES: Record<string, [Progress, Partial<TaskFacts>, Step, action?: string]> = {
  "finds the image before any call": [{}, {}, Step.PREPARE, "prepare"],
  "starts anew for a new request": [{ request: "q", step: Step.DONE }, {}, Step.PREPARE, "prepare"],
  "leaves a machine that a set has taken": [{}, { isMember: true }, Step.FAILED],
  "does not trust a disk name of another boot": [{}, REBOOTED, Step.FAILED],
  "makes no call in another boot": [{ step: Step.INSTALL }, REBOOTED, Step.INSTALL],
  "waits for the node token": [{ step: Step.INSTALL }, { nodeToken: undefined }, Step.INSTALL],
  "finishes while a set waits": [
    { step: Step.INSTALL },
    { isMember: true },
    Step.INSTALL,
    "install",
  ],
  "pauses after an error": [{ step: Step.INSTALL, retryAt: timestampFromMs(9) }, {}, Step.INSTALL],
  "makes no call after the deadline": [{ step: Step.INSTALL }, { nowMs: 100 }, Step.FAILED],
  "forgets a removed machine": [{ step: Step.DONE }, { target: undefined }, Step.DONE, "forget"],
};

for (const [name, [progress, facts, step, action]] of Object.entries(CASES)) {
  Deno.test(`a maintenance task ${name}`, () => {
    const plan = planMaintenanceTask(TASK, {
      current: {
        metadata: newMetadata(MaintenanceTaskStatus, "m"),
        spec: create(MaintenanceTaskStatus.schema, { request: "r", ...progress }),
      },
      isMember: false,
      target: TARGET,
      live: create(TalosMachineStatus.schema),
      status: undefined,
      nodeToken: "token",
      nowMs: 0,
      ...facts,
    });
    deepStrictEqual([plan.spec.step ?? Step.PREPARE, plan.action], [step, action]);
  });
}
