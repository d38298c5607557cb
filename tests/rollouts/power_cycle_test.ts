// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match } from "node:assert/strict";
import { simulateSeeds } from "../simulation/simulate.ts";
import { fullTest } from "../support/full_tier.ts";
import { simulateBadPatch, simulateSecondMistake } from "../simulation/rollouts/power_cycle.ts";

Deno.test("after any finished rollout, the cluster survives a power cycle of all machines", () =>
  simulateSeeds("power-cycle", 1, 5));

fullTest(
  "a bad change reaches one more canary after a restore, and none after a second bad change",
  async () => {
    for (const mistake of ["restore", "patch"] as const) {
      deepStrictEqual((await simulateSecondMistake(mistake)).problems, []);
    }
  },
);

fullTest("a patch that changes the service subnet reaches no machine", async () => {
  deepStrictEqual((await simulateBadPatch("subnet")).problems, []);
});

const GUARDED = [
  ["firewall", "probes", /has closed port 2380/],
  ["resolver", "probes", /cannot join/],
  ["containerd", "probes", /starts no pod/],
  ["module", "canary reboots", /the data disk is missing/],
  ["audit", "rendering check", /has no API server/],
] as const;

for (const [patch, guard, damage] of GUARDED) {
  fullTest(`a bad ${patch} patch outlasts a power cycle only without the ${guard}`, async () => {
    deepStrictEqual((await simulateBadPatch(patch)).problems, []);
    match((await simulateBadPatch(patch, guard)).problems.join(), damage);
  });
}
