// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

import { ok } from "node:assert/strict";
import { checkOpensWithoutLoss, checkServerStarts } from "../support/stored_state.ts";
import { type Recording, recordingTest } from "../../base/testing_recordings.ts";

/** The encryption key of all recorded states. It is used only for them. */
const KEY = new TextEncoder().encode("batuta-state-of-a-released-main!");

async function checkReleases(states: Recording, t: Deno.TestContext): Promise<void> {
  for (const release of states.list("")) {
    for (const kind of ["sqlite", "kv"] as const) {
      if (!states.has(`${release}/${kind}`)) continue;
      const stored = { kind, folder: states.url(`${release}/${kind}/`), key: KEY };
      await t.step(
        `${kind} of ${release} opens without data loss`,
        () => checkOpensWithoutLoss(stored),
      );
      await t.step(`a server starts on ${kind} of ${release}`, () => checkServerStarts(stored));
    }
  }
}

recordingTest("a state of format 1 is kept", "data/states", (states, t) => {
  ok(states.has("6ce3ff6/sqlite") && states.has("6ce3ff6/kv"), "the first release is among them");
  return checkReleases(states, t);
});

recordingTest("the states of later formats are kept", "data/released", (states, t) => {
  ok(states.has("77459a4/sqlite"), "format 3 is among them");
  return checkReleases(states, t);
});
