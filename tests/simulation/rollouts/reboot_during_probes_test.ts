// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

import { GATE_MS, startCell } from "./cell.ts";

Deno.test("a requested reboot that stops the pods of running probes undoes no patch", async () => {
  await using cell = await startCell("plain patch", { controlPlanes: 1 });
  const { site } = cell;
  const slowProbe = Promise.withResolvers<void>();
  let isProbing = false;
  site.wrapPorts = (ports) => ({
    ...ports,
    kubernetes: {
      ...ports.kubernetes,
      runInProbePod: async (...args) => {
        if (cell.changed.length > 0 && !isProbing) {
          isProbing = true;
          await slowProbe.promise;
        }
        return await ports.kubernetes.runInProbePod(...args);
      },
    },
  });
  await site.stopServer();
  site.stepMs = 1_000;
  await cell.start();
  const canary = await cell.reaches(1);
  try {
    await site.until("the probes run", () => isProbing);
    await site.user.reboot(canary);
    await site.until("the canary reboots", () => site.calls.to(canary, "reboot").length > 0);
    await site.pass(4_000);
  } finally {
    slowProbe.resolve();
  }
  site.stepMs = 4_000;
  await site.keeps("the canary keeps the patch", () => cell.has(canary), 2 * GATE_MS);
  await cell.reachesAll();
});
