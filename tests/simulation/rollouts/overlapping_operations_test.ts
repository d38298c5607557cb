// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** An upgrade that meets another operation in a healthy cluster calls nobody. @module */

import { deepStrictEqual } from "node:assert/strict";
import { type Fixture, startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";
import { NEXT } from "./operations.ts";

/** Collects the codes of all waits that need a person. */
function watchCalls({ site }: Fixture): Set<string> {
  const codes = new Set<string>();
  site.onStep.push(() => {
    for (const { code, severity } of site.server?.waits ?? []) {
      if (severity === "actionRequired") codes.add(code);
    }
  });
  return codes;
}

function untilUpgraded(fixture: Fixture, name: string): Promise<void> {
  const isUpgraded = (): boolean =>
    fixture.machine(name).config !== undefined && fixture.machine(name).version === NEXT.talos;
  return fixture.site.until(`${name} is upgraded`, isUpgraded, 30 * MINUTE_MS);
}

Deno.test("a Talos upgrade waits for a scale-down from three control planes to one", async () => {
  await using fixture = await startFixture({ controlPlanes: 3, workers: 1, spares: 0 });
  const codes = watchCalls(fixture);
  for (const name of ["cp-2", "cp-3"]) fixture.losses.erasable.add(fixture.machine(name).id);
  await fixture.ctl("cluster scale one --remove cp-2,cp-3 --no-wait");
  await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
  await untilUpgraded(fixture, "worker-1");
  deepStrictEqual([...codes], [], fixture.site.timeline);
});

Deno.test("a Talos upgrade waits for the replacement of the only control plane", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 1 });
  const codes = watchCalls(fixture);
  fixture.losses.erasable.add(fixture.machine("cp-1").id);
  await fixture.ctl("machine replace cp-1 --with spare-1 --no-wait");
  await fixture.ctl(`cluster upgrade one --talos ${NEXT.talos} --no-wait`);
  await untilUpgraded(fixture, "worker-1");
  deepStrictEqual([...codes], [], fixture.site.timeline);
});

Deno.test("a Kubernetes upgrade pulls the images of a rebooting machine when it is back", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
  const codes = watchCalls(fixture);
  await fixture.ctl("machine reboot worker-1 --no-wait");
  await fixture.nextCall("reboot");
  fixture.commandTimeoutMinutes = 20;
  await fixture.ctl(`cluster upgrade one --kubernetes ${NEXT.kubernetes}`);
  deepStrictEqual([...codes], [], fixture.site.timeline);
});
