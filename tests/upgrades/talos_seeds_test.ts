// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { simulateSeeds } from "../simulation/simulate.ts";
import { fullTest } from "../support/full_tier.ts";
import {
  simulateRebootsInUpgrade,
  simulateRepeatedUpgrade,
} from "../simulation/rollouts/talos_seeds.ts";

Deno.test("upgrades end and no set has too many machines down, whenever the server is killed", () =>
  simulateSeeds("upgrade", 1, 3));

Deno.test("a version that broke a control plane reaches no other when it is requested again", async () => {
  deepStrictEqual((await simulateRepeatedUpgrade(110495883)).problems, []);
});

fullTest("a requested reboot just before the installation does not fail the upgrade", async () => {
  deepStrictEqual((await simulateRebootsInUpgrade()).problems, []);
});
