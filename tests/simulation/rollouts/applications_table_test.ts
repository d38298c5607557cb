// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** The part of the table test that runs applications. @module */

import * as events from "./application_events.ts";
import { startCell } from "./cell.ts";
import { type OperationName, OPERATIONS } from "./operations.ts";

const HARMS = {
  "two replicas lose their database": events.breaksReplicas,
  "an only replica loses its database": events.breaksOnlyReplica,
  "changed nodes lose a label": events.takesRoom,
  "a workload cannot start again": events.cannotRestart,
};

/** These change nothing that a pod depends on, so they move no replica. */
const WITHOUT_DRAIN: readonly OperationName[] = ["inert patch", "CA rotation"];

const PACES = {
  "one by one": { workers: 3, maxParallelism: 1 },
  "in waves": { workers: 4, maxParallelism: 3 },
};

for (const operation of Object.keys(OPERATIONS) as OperationName[]) {
  const columns = {
    "harmless": events.isHarmless,
    ...WITHOUT_DRAIN.includes(operation) ? {} : HARMS,
  };
  for (const [event, expectation] of Object.entries(columns)) {
    for (const [pace, { workers, maxParallelism }] of Object.entries(PACES)) {
      Deno.test(`${operation}: ${event}, ${pace}`, async () => {
        await using cell = await startCell(
          operation,
          { controlPlanes: 1, workers },
          maxParallelism,
        );
        await expectation(cell);
      });
    }
  }
}
