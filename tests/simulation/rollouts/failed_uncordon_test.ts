// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** A node whose uncordon is refused keeps using the disruption budget. @module */

import { deepStrictEqual, match, notStrictEqual, ok } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { NEXT } from "./operations.ts";
import { fullTest, repetitions } from "../../support/full_tier.ts";

/** Lets Kubernetes refuse every uncordon, until the result is called. */
async function refuseUncordons(fixture: Fixture): Promise<() => void> {
  let isRefused = true;
  fixture.site.wrapPorts = ({ kubernetes, ...ports }) => {
    const setUnschedulable: typeof kubernetes.setUnschedulable = (...args) =>
      isRefused && !args[2]
        ? Promise.reject(new CodedError("unavailable", "etcdserver: database space exceeded"))
        : kubernetes.setUnschedulable(...args);
    return { ...ports, kubernetes: { ...kubernetes, setUnschedulable } };
  };
  await fixture.restartServer();
  return () => void (isRefused = false);
}

for (const next of repetitions(["nothing", "another drain"])) {
  Deno.test(`no second node is drained after a refused uncordon and ${next}`, async () => {
    await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
    const [{ site }, other] = [fixture, fixture.machine("worker-2")];
    const allowUncordons = await refuseUncordons(fixture);
    await fixture.ctl("machine drain worker-1");
    await fixture.ctl("machine reboot worker-2 --no-wait");
    await site.user.delete(DisruptionRequest, fixture.machine("worker-1").id);
    await fixture.wait(0.5);
    if (next !== "nothing") await fixture.ctl("machine drain worker-1 --no-wait");
    const isCordoned = (): boolean => site.calls.to(other, "cordon").length > 0;
    await site.keeps("no second node is cordoned", () => !isCordoned(), 4 * MINUTE_MS);
    match(await fixture.ctl("explain one"), /used\s+up\s+by\s+worker-1|space\s+exceeded/);
    allowUncordons();
    if (next !== "nothing") await fixture.ctl("machine uncordon worker-1");
    await site.until("the reboot goes on", isCordoned, 3 * MINUTE_MS);
  });
}

fullTest("a Talos upgrade stops at the first control plane that stays cordoned", async () => {
  await using fixture = await startFixture({ controlPlanes: 3, workers: 0, spares: 0 });
  const { site, world } = fixture;
  const countCordoned = (): number =>
    [...world.nodes.values()].filter((node) => node.isCordoned).length;
  const allowUncordons = await refuseUncordons(fixture);
  fixture.commandTimeoutMinutes = 15;
  const { outcome } = await fixture.attempt(`cluster upgrade one --talos ${NEXT.talos}`);
  deepStrictEqual(countCordoned(), 1, site.timeline);
  notStrictEqual(outcome, "succeeded");
  match(await fixture.ctl("explain one"), /space\s+exceeded/);
  allowUncordons();
  await site.until(
    "all are upgraded and uncordoned",
    () => countCordoned() === 0 && world.machines.every(({ version }) => version === NEXT.talos),
    20 * MINUTE_MS,
  );
});

fullTest("an upgrade does not succeed while its last node stays cordoned", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 0, spares: 0 });
  fixture.losses.judgesDrains = false;
  const allowUncordons = await refuseUncordons(fixture);
  fixture.commandTimeoutMinutes = 10;
  const upgrade = `cluster upgrade one --talos ${NEXT.talos}`;
  match(await fixture.refused(`${upgrade} --timeout 8m`), /uncordoning the node[^]*did not finish/);
  match(await fixture.refused("cluster status one --wait --timeout 1m"), /still cordoned/);
  match(await fixture.refused("rollout status one"), /needs a person: .*still cordoned/);
  match(await fixture.ctl("explain one"), /space\s+exceeded/);
  allowUncordons();
  await fixture.ctl(upgrade);
  await fixture.ctl("rollout status one");
});

const DRAINING = [
  "machine reboot worker-1",
  "cluster reboot one --set one-workers",
  "patch create p --cluster one --file FILE --wait",
];

for (const command of repetitions(DRAINING)) {
  Deno.test(`"${command}" does not succeed while its node stays cordoned`, async () => {
    await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
    fixture.losses.judgesDrains = false;
    await refuseUncordons(fixture);
    fixture.commandTimeoutMinutes = 20;
    const patch = 'machine: {udev: {rules: ["1"]}}';
    match(await fixture.refused(`${command} --timeout 15m`, patch), /in time|needs a person/);
    ok(fixture.world.nodes.values().some((node) => node.isCordoned));
    match(await fixture.ctl("explain one"), /space\s+exceeded/);
  });
}
