// SPDX-License-Identifier: AGPL-3.0-or-later
// A staged Talos upgrade fails or waits, by what holds the upgrade in its cluster.

import { deepStrictEqual } from "node:assert/strict";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { phaseWordOf } from "../../../resources/staged_upgrades/summary.ts";
import { repetitions } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";

type Case = readonly [strike: (fixture: Fixture) => unknown, isFailing: boolean];

const CASES: Readonly<Record<string, Case>> = {
  "a failing health check": [({ world }) => world.isJobFailing = true, true],
  "a failed hook": [(fixture) => fixture.addFailingHook("before"), false],
  "a pause": [(fixture) => fixture.ctl("rollout pause one --no-wait"), false],
};

for (const [name, [strike, isFailing]] of repetitions(Object.entries(CASES))) {
  Deno.test(`${name} ${isFailing ? "starts to fail" : "only blocks"} a staged upgrade`, async () => {
    await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
    await fixture.addHealthCheck("passing");
    await fixture.ctl("fleet upgrade --name up --cluster one --talos 1.13.10 --no-wait");
    await fixture.nextCall("reboot");
    await strike(fixture);
    await fixture.wait(6);
    const { spec } = fixture.world.get(StagedUpgrade, "up");
    deepStrictEqual(
      spec.clusters.map((each) => [phaseWordOf(spec), each.isBlocked, each.failingSinceMs > 0]),
      [["running", true, isFailing]],
      fixture.site.timeline,
    );
  });
}
