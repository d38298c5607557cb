// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** A node whose uncordon is refused keeps using the disruption budget. @module */

import { match } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { startFixture } from "../world/fixture.ts";
import { MINUTE_MS } from "../world/site.ts";

for (const next of ["nothing", "another drain"]) {
  Deno.test(`no second node is drained after a refused uncordon and ${next}`, async () => {
    await using fixture = await startFixture({ controlPlanes: 1, workers: 2, spares: 0 });
    const [{ site }, other] = [fixture, fixture.machine("worker-2")];
    let isRefused = true;
    site.wrapPorts = ({ kubernetes, ...ports }) => {
      const setUnschedulable: typeof kubernetes.setUnschedulable = (...args) =>
        isRefused && !args[2]
          ? Promise.reject(new CodedError("unavailable", "etcdserver: database space exceeded"))
          : kubernetes.setUnschedulable(...args);
      return { ...ports, kubernetes: { ...kubernetes, setUnschedulable } };
    };
    await fixture.restartServer();
    await fixture.ctl("machine drain worker-1");
    await fixture.ctl("machine reboot worker-2 --no-wait");
    await site.user.delete(DisruptionRequest, fixture.machine("worker-1").id);
    await fixture.wait(0.5);
    if (next !== "nothing") await fixture.ctl("machine drain worker-1 --no-wait");
    const isCordoned = (): boolean => site.calls.to(other, "cordon").length > 0;
    await site.keeps("no second node is cordoned", () => !isCordoned(), 4 * MINUTE_MS);
    match(await fixture.ctl("explain one"), /used\s+up\s+by\s+worker-1|space\s+exceeded/);
    isRefused = false;
    if (next !== "nothing") await fixture.ctl("machine uncordon worker-1");
    await site.until("the reboot goes on", isCordoned, 3 * MINUTE_MS);
  });
}
