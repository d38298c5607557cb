// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full
// @lock host-network shared

import { deepStrictEqual } from "node:assert/strict";
import { listMissingPrograms } from "../../lab/services/services.ts";
import { startStack } from "../keeper/harness.ts";
import { HAS_BROWSER } from "./browser.ts";
import { limitsOperator, readsAuditLog, servesPage, signsIn } from "./keeper/access_steps.ts";
import { managesCloud } from "./keeper/cloud_steps.ts";
import { browsesHosts, pagesLargeFleet } from "./keeper/host_steps.ts";
import {
  cancelsAndRetries,
  checksAndApplies,
  createsIncarnation,
  fillsEveryInput,
  findsDrift,
  followsAndUnlocks,
  showsLargeRun,
} from "./keeper/run_steps.ts";
import { managesSchedules } from "./keeper/schedule_steps.ts";
import { openKeeperPage } from "./keeper/site.ts";

const MISSING = [...listMissingPrograms(), ...HAS_BROWSER ? [] : ["chromium"]];

/** Each step continues from the state that the steps before it left. */
const STEPS = {
  "the page has Batuta's security headers, and can be switched off": servesPage,
  "an operator signs in with a token, and empty pages say what to do": signsIn,
  "hosts show their presence and facts": browsesHosts,
  "an operator creates an incarnation": createsIncarnation,
  "check mode shows diffs and changes nothing, and its input can be applied": checksAndApplies,
  "a drift check finds an edit, and a limited run repairs it": findsDrift,
  "the run form has every input type, and shows violations at their fields": fillsEveryInput,
  "a run is followed across a lost connection to its failure, and unlocked": followsAndUnlocks,
  "a run is canceled and retried": cancelsAndRetries,
  "the grid follows a run of 1,000 hosts": showsLargeRun,
  "the list of 10,000 hosts has pages": pagesLargeFleet,
  "schedules are created, followed, changed and deleted": managesSchedules,
  "the audit log is searched": readsAuditLog,
  "providers and profiles are created and deleted": managesCloud,
  "the menu, the start page and the actions follow the permissions, and a revocation signs out":
    limitsOperator,
};

Deno.test({
  name: `the Keeper's web interface${MISSING.length > 0 ? ` (needs ${MISSING.join(", ")})` : ""}`,
  ignore: MISSING.length > 0,
  async fn(t) {
    await using stack = await startStack();
    const site = await openKeeperPage(stack);
    for (const [name, step] of Object.entries(STEPS)) {
      if (!await t.step(name, () => step(site))) break;
    }
    deepStrictEqual(site.faults, []);
  },
});
