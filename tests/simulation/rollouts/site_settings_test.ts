// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { match } from "node:assert/strict";
import { SiteRevision } from "../../../resources/site/site.ts";
import { startFixture } from "../world/fixture.ts";
import { listFaults } from "../world/health.ts";
import type { Machine } from "../world/machine.ts";
import { MINUTE_MS } from "../world/site.ts";

const has = (text: string) => ({ config }: Machine): boolean =>
  config?.text.includes(text) === true;

Deno.test("site settings that break a machine in the health gate of a patch are the first to undo", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  const { site, world } = fixture;
  site.isUnhealthy = has("ntp.example.org");
  await site.user.put(SiteRevision, "1", { spec: { timeServers: ["ntp.example.org"] } });
  await fixture.patch("tuning", 'machine: {sysctls: {fs.aio-max-nr: "4711"}}');
  await site.until("the worker gets the patch", () => site.workers.some(has("4711")));
  await fixture.ctl("site apply one --revision 1 --no-wait");
  await fixture.wait(9);
  const advice = await fixture.ctl("explain one");
  match(/Remedy 1: .*/.exec(advice)?.[0] ?? advice, /Undo the change of the settings/);
  await fixture.ctl(/rollout undo \S+/.exec(advice)?.[0] ?? advice);
  await site.until("the worker recovers", () => site.workers.every(({ isReady }) => isReady));
  await fixture.wait(2);
  await fixture.ctl("rollout resume one/config --no-wait");
  await site.until(
    "all machines are healthy with the patch",
    () => world.machines.every(has("4711")) && listFaults(fixture).length === 0,
    10 * MINUTE_MS,
  );
});
