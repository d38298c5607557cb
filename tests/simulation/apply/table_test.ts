// SPDX-License-Identifier: AGPL-3.0-or-later

/** The operations of the rollout table through `batuta apply`, crossed with its events. @module */

import { fullTest } from "../../support/full_tier.ts";
import * as events from "./events.ts";
import { ROWS } from "./files.ts";

const EVENTS: Readonly<Record<string, (cell: events.ApplyCell) => Promise<void>>> = {
  "nothing fails": events.nothingFails,
  "a machine fails at once": events.failsAtOnce,
  "a machine fails late": events.failsLate,
  "a machine fails in another set": events.failsInAnotherSet,
  "a machine never returns": events.neverReturns,
  "Ctrl-C": events.isInterrupted,
  "an undo": events.isUndone,
  "a second run": events.meetsSecondRun,
  "the process is killed": events.isKilled,
  "applications run": events.keepsApplications,
};

/** The cells of the tier `ci`. */
const REQUIRED = [
  "inert patch: a machine fails late",
  "inert patch: a second run",
  "plain patch: a machine fails at once",
  "Talos upgrade: the process is killed",
  "Kubernetes upgrade: Ctrl-C",
];

for (const operation of ROWS) {
  for (const [event, expectation] of Object.entries(EVENTS)) {
    const test = REQUIRED.includes(`${operation}: ${event}`) ? Deno.test : fullTest;
    test(`apply, ${operation}: ${event}`, async () => {
      const cell = await events.startApplyCell(operation, expectation === events.failsInAnotherSet);
      await using _site = cell.user;
      await expectation(cell);
    });
  }
}
