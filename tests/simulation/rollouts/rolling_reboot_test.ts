// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier ci

/** A rolling reboot is one request. @module */

import { ok, rejects, strictEqual } from "node:assert/strict";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { startFixture } from "../world/fixture.ts";

Deno.test("a rolling reboot starts on all of its machines, or on none", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 2 });
  const { site } = fixture;
  const [machine = "", ...furtherMachines] = site.workers.map(({ id }) => id);
  const api = site.server?.api.machines;
  ok(api);
  const request = { machine, furtherMachines, rolling: true };
  await fixture.ctl("machine drain worker-2 --no-wait");
  await rejects(api.reboot(request), /it is drained on request/);
  await rejects(api.reboot({ ...request, rolling: false }), /needs rolling/);
  await fixture.ctl("machine uncordon worker-2");
  await api.reboot({ ...request, dryRun: true });
  strictEqual(site.list(DisruptionRequest).length, 0);
  await api.reboot(request);
  strictEqual(site.list(DisruptionRequest).length, 2);
});
