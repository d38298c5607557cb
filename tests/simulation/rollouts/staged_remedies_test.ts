// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci
// A staged upgrade that cannot go on calls for a person, and a printed remedy ends it.

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import type { Remedy } from "../../../resources/reasons/remedy.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { phaseWordOf } from "../../../resources/staged_upgrades/summary.ts";
import { fullTest } from "../../support/full_tier.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { has, wrapPorts } from "./scenario.ts";

const SYSCTL = 'machine: {sysctls: {suspect: "1"}}';
const PATCH = "fleet patch sysctl --name up --cluster one --file FILE --soak 0";

/** The status of the Service that the cluster's health check asks; `undefined` for no answer. */
type Shop = (fixture: Fixture) => number | undefined;

async function startWithCheck(shop: Shop): Promise<Fixture> {
  const fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  fixture.site.wrapsApiPorts = true;
  await wrapPorts(fixture, (ports) => ({
    ...ports,
    kubernetes: {
      ...ports.kubernetes,
      getFromService() {
        const status = shop(fixture);
        return Promise.resolve({ status: status ?? 403, text: "", isFromApiServer: !status });
      },
    },
  }));
  await fixture.ctl(
    "cluster set one --progress-deadline 3m --health-checks '[{name: shop, service: shop/web:80}]'",
  );
  return fixture;
}

function phaseOf({ world }: Fixture): string {
  return phaseWordOf(world.get(StagedUpgrade, "up").spec);
}

async function explain(fixture: Fixture, ...target: string[]) {
  const { output } = await fixture.runQuietly(["explain", ...target, "-o", "json"]);
  const { text, problems }: { text: string; problems: { remedies: Remedy[] }[] } = JSON.parse(
    output,
  );
  return { text, steps: problems[0]?.remedies.map(({ action, args }) => args.join(" ") || action) };
}

fullTest("a health check that fails before a staged patch does not stop it", async () => {
  await using fixture = await startWithCheck(() => 503);
  await fixture.ctl(`${PATCH} --no-wait`, SYSCTL);
  await fixture.site.until("it completes", () => phaseOf(fixture) === "completed", 10 * MINUTE_MS);
  strictEqual(fixture.world.machines.every(has("suspect")), true);
});

Deno.test("a health check without an answer ends the wait, and calls for a person", async () => {
  await using fixture = await startWithCheck(({ world }) =>
    world.state.snapshot(StagedUpgrade)[0]?.decode(StagedUpgrade.schema).clusters[0]?.step
      ? undefined
      : 200
  );
  fixture.commandTimeoutMinutes = 12;
  match(await fixture.refused(`${PATCH} --wait`, SYSCTL), /needs you: .*"shop" has no answer/);
  await fixture.ctl("rollout skip worker-1");
  await fixture.wait(1);
  const { text, steps } = await explain(fixture, "one");
  match(text, /^Action required: .*made no progress for 3m: .*"shop" has no answer/);
  deepStrictEqual(steps, ["fixHealthCheck", "rollout skip fleet/up/one"]);
  await fixture.ctl("rollout skip fleet/up/one");
  await fixture.wait(1);
  strictEqual(phaseOf(fixture), "completed");
  match((await explain(fixture, "one")).text, /^(?!Action required)/);
});

fullTest("a stalled drain ends the wait for a staged Talos upgrade", async () => {
  await using fixture = await startWithCheck(() => 200);
  fixture.blockDrain("worker-1");
  fixture.commandTimeoutMinutes = 20;
  const output = await fixture.refused(
    "fleet upgrade --name up --cluster one --talos 1.13.10 --wait",
  );
  match(output, /Staged upgrade "up" needs you/);
  strictEqual(phaseOf(fixture), "running");
  // That late upgrade neither holds an urgent patch, nor ends the wait for it.
  await fixture.ctl(
    "fleet patch fix --cluster one --set workers --file FILE --soak 0 --now --wait",
    SYSCTL,
  );
  strictEqual(fixture.site.workers.every(has("suspect")), true);
});

fullTest("a staged upgrade whose canary was deleted ends with the printed commands", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  await fixture.ctl("cluster set one --deletion-protection off");
  await fixture.ctl(`${PATCH} --no-wait`, SYSCTL);
  for (const { id } of fixture.world.machines) fixture.losses.erasable.add(id);
  fixture.losses.acceptsDataLoss = fixture.losses.acceptsOutage = true;
  await fixture.ctl("cluster delete one --wait");
  const { steps } = await explain(fixture, "stagedupgrade", "up");
  strictEqual(steps?.includes("rollout skip fleet/up/one"), true, String(steps));
  match(await fixture.ctl("rollout skip fleet/up/one"), /rollout resume fleet\/up/);
  await fixture.ctl("rollout resume fleet/up --wait");
  strictEqual(phaseOf(fixture), "completed");
});
