// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import type { Api } from "../connection/api.ts";
import { operationPlan } from "./operation.ts";

Deno.test("operationPlan() adds a machine set only if the server's plan creates one", async () => {
  const cases = [
    [true, MachineSet, "created", 1],
    [true, MachineSet, "updated", 0],
    [true, MachineSetNode, "created", 0],
    [false, MachineSet, "updated", 1],
  ] as const;
  for (const [createSet, { type }, outcome, length] of cases) {
    const resources = [{ ref: { type, id: "edge-workers" }, outcome }];
    const client = () => ({ run: () => Promise.resolve({ plan: { resources } }) });
    const { steps, problems = [] } = await operationPlan({ client } as unknown as Api, "Add", {
      case: "scale",
      value: { cluster: "edge", set: "edge-workers", workers: 1, createSet },
    });
    deepStrictEqual([steps.length, problems.length], [length, 1 - length]);
  }
});
