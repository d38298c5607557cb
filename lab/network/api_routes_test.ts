// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { applyPatches } from "../../talos/config/patch/patch.ts";
import type { EmulatedMachine, MachineView } from "../machine.ts";
import { paceAt } from "../machine_core.ts";
import { type StandaloneNode, startStandaloneCluster } from "../standalone.ts";
import { DEADLINE_MS } from "../testing_machine.ts";

const NAME = "api.batuta.internal";
const NO_DISCOVERY = "cluster: {discovery: {enabled: false}}";
const NAMED = `cluster: {controlPlane: {endpoint: "https://${NAME}:6443"}}`;

/** The first worker keeps the first control plane as its endpoint. The others have a name. */
function configure({ index, address }: StandaloneNode, generated: string): string {
  const planes = [1, 2, 3].map((at) => address.replace(/\d+$/, String(at)));
  const entries = planes.map((ip) => ({ ip, aliases: [NAME] }));
  const documents = planes.map((name) =>
    `{apiVersion: v1alpha1, kind: StaticHostConfig, name: ${name}, hostnames: [${NAME}]}`
  );
  const legacy = JSON.stringify({ machine: { network: { extraHostEntries: entries } } });
  const own = { 4: [NAMED, legacy], 5: [NAMED, ...documents] }[index] ?? [];
  return applyPatches(generated, [NO_DISCOVERY, ...own]);
}

function reach(machine: EmulatedMachine, condition: (view: MachineView) => boolean): Promise<void> {
  return machine.until(condition, AbortSignal.timeout(DEADLINE_MS));
}

Deno.test("after a boot, a worker reaches only the control planes that its endpoint names", async () => {
  await using cluster = await startStandaloneCluster({
    controlPlanes: 3,
    workers: 3,
    pace: paceAt(500),
    configure,
  });
  const [first, second, third, single, ...named] = cluster.machines;
  assert.ok(first && second && third && single);
  await Promise.all(cluster.machines.map((machine) => machine.powerOff()));
  for (const machine of [single, second, third, ...named]) machine.powerOn();
  for (const worker of named) {
    await reach(worker, ({ isReady, services }) => isReady && services.apid === "Running");
  }
  await reach(single, ({ services }) => services.kubelet === "Running");
  const { isReady, services, hostname } = single.view();
  assert.deepEqual([isReady, services.apid], [false, "Waiting"]);
  const [world] = cluster.world.clusters().values();
  assert.notEqual(world?.nodes.find(hostname)?.silentSinceMs, undefined);

  first.powerOn();
  await reach(single, ({ isReady, services }) => isReady && services.apid === "Running");
});
