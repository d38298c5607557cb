// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks many concurrent machine requests, with a provider built on the public SDK, emulated
 * machines and SQLite.
 *
 * @module
 */

import { strictEqual } from "node:assert/strict";
import { systemClock } from "../../lib/base/clock.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { createResource, selectionOf } from "../../lib/cosi/typed.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_READY_TO_USE } from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import {
  InfraProvider,
  InfraProviderHealthStatus,
} from "../../resources/provider/infra_provider.ts";
import { MachineRequestSet } from "../../resources/provider/machine_request.ts";
import { startServerProcess, TALOS_VERSION } from "../support/server_process.ts";
import { LabCloud } from "../providers/lab_cloud.ts";
import { buildSdk, Program, serveAnswers } from "../providers/programs.ts";
import { cpuMs, report, residentKib, sized } from "./figures.ts";

const COUNT = sized(500, 20);

const program = await buildSdk();
await using server = await startServerProcess();
const { state, pid } = server;
await createResource(state, InfraProvider, "lab", { spec: {} });
await using cloud = new LabCloud();
await using site = serveAnswers(cloud.answers);
await using provider = new Program([program, "dynamic"], {
  PROVIDER_ID: "lab",
  OMNI_ENDPOINT: `http://127.0.0.1:${server.apiPort}`,
  SITE: site.url,
});

async function untilCount(type: ResourceType, count: number, labels = {}): Promise<void> {
  while ((await state.list(type, selectionOf(labels))).length !== count) {
    await systemClock.sleep(500);
  }
}

async function measure(what: string, work: () => Promise<void>): Promise<void> {
  const [startMs, usedMs] = [performance.now(), await cpuMs(pid)];
  await work();
  report(`${COUNT} requests at once: ${what}`, (performance.now() - startMs) / 1000, "s");
  report(
    `${COUNT} requests at once: ${what}, server's CPU`,
    (await cpuMs(pid) - usedMs) / 1000,
    "s",
  );
}

await untilCount(InfraProviderHealthStatus, 1);
await measure("all machines ready to use", async () => {
  const spec = {
    providerId: "lab",
    machineCount: COUNT,
    talosVersion: TALOS_VERSION,
    providerData: "cores: 1",
  };
  await createResource(state, MachineRequestSet, "pool", { spec });
  while (cloud.made < COUNT) await systemClock.sleep(100);
  await untilCount(ConfigPatch, COUNT);
  await untilCount(MachineStatus, COUNT, { [LABEL_READY_TO_USE]: "" });
});
report(`${COUNT} requests at once: server's memory`, await residentKib(pid) / 1024, "MiB");
await measure("all deprovisioned and deleted", async () => {
  await state.teardownAndDestroy(refOf(MachineRequestSet, "pool"));
  await untilCount(Link, 0);
});
strictEqual(`${cloud.made} made, ${cloud.machines.size} left`, `${COUNT} made, 0 left`);
const errors = [...provider.output.split("\n"), ...server.logLines].filter((line) =>
  /"level":"error"|reconcile failed/.test(line)
);
for (const line of errors.slice(0, 3)) console.error(line);
report(`${COUNT} requests at once: errors in both logs`, errors.length, "lines");
