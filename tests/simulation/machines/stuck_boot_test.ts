// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { startFixture } from "../world/fixture.ts";

Deno.test("a boot that waits for another service than the kubelet leads to the kernel log", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  const machine = fixture.machine("worker-1");
  machine.cutPower(1_000);
  await fixture.site.until("it boots", () => machine.stage === "booting");
  Object.defineProperty(machine, "stage", { get: () => "booting", set: () => {} });
  await fixture.wait(16);
  match(
    await fixture.ctl("explain one"),
    /^Action required: the machine is booting\n +Remedy 1: .*kernel log.*worker-1 services.*\n +batuta ctl machine logs \S+\n/,
  );
});
