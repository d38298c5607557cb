// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server process with the clusters `edge` and `prod`, for drills over real connections. @module */

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import type { EmulatedMachine } from "../../lab/machine.ts";
import type { MachineOptions } from "../../lab/machine_options.ts";
import { bindUdp } from "../../link/udp/udp.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { DEADLINE_MS, untilInventoried } from "../support/emulated_cluster.ts";
import { ctl, listResources, type ServerProcess, within } from "../support/server_process.ts";
import { type SiteOptions, startSite } from "../support/site.ts";
import { PACE } from "../support/talos_site.ts";
import { type Diagnosis, untilExplained } from "./diagnosis.ts";

/** Each cluster has one control plane, and `prod` has a worker too. */
export interface Rack {
  readonly server: ServerProcess;
  readonly worker: EmulatedMachine;
  /** Drops the machines' own UDP packets, as a firewall in front of the server would. */
  readonly firewall: { dropsUdp: boolean };
}

/** How the rack differs from the usual one. */
export interface RackOptions extends Omit<SiteOptions, "machine"> {
  readonly machine?: (server: ServerProcess) => Partial<MachineOptions>;
}

/** Resolves when both clusters are ready. */
export async function startRack(
  cleanup: AsyncDisposableStack,
  { machine, ...options }: RackOptions = {},
): Promise<Rack> {
  const { server, startMachine } = await startSite(cleanup, 0, {
    ...options,
    settings: { serverBackup: { interval: "0s" }, ...options.settings },
  });
  const firewall = { dropsUdp: false };
  const filtered: typeof bindUdp = (host, port) => {
    const socket = bindUdp(host, port);
    return {
      port: socket.port,
      close: () => socket.close(),
      send: (data, to) => void (firewall.dropsUdp || socket.send(data, to)),
      run: (handle, ...rest) =>
        socket.run((...packet) => void (firewall.dropsUdp || handle(...packet)), ...rest),
    };
  };
  const start = () =>
    startMachine({ bindAddress: "127.0.0.1", pace: PACE, bindUdp: filtered, ...machine?.(server) });
  const [edge, prod, worker] = [start(), start(), start()];
  for (const { uuid } of [edge, prod, worker]) await untilInventoried(server.state, uuid);
  await Promise.all([
    `edge --control-planes ${edge.uuid}`,
    `prod --control-planes ${prod.uuid} --workers ${worker.uuid}`,
  ].map(async (args) => {
    const line = `cluster create ${args} --talos 1.12.11 --kubernetes 1.34.1 --yes`;
    const [code, output] = await ctl(server, ...line.split(" "));
    strictEqual(code, 0, output);
  }));
  return { server, worker, firewall };
}

/** Waits until the server reports one problem, with this symptom, and `prod` leads with it too. */
export async function expectOneCause(
  { server }: Rack,
  code: string,
  symptom: string,
  clusters: readonly string[],
): Promise<Diagnosis> {
  const leads = ([first]: Diagnosis["causes"]): boolean =>
    first?.code === code && first.symptoms.some((each) => each.code === symptom);
  const diagnosis = await untilExplained(
    server,
    undefined,
    (causes) => leads(causes) && causes[0]?.clusters.length === clusters.length,
  );
  deepStrictEqual(diagnosis.causes.map((each) => [each.code, each.clusters]), [[code, clusters]]);
  await untilExplained(server, "prod", leads);
  return diagnosis;
}

/** Waits until both clusters are ready, and `explain` lists nothing. */
export async function expectRecovery({ server }: Rack): Promise<void> {
  await untilExplained(server, undefined, (causes) => causes.length === 0);
  await within(
    DEADLINE_MS,
    "both clusters are ready",
    async () => (await listResources(server.state, ClusterStatus)).every(({ spec }) => spec.ready),
  );
}

/** A reboot, after which the machine must join again. */
export async function powerCycle(machine: EmulatedMachine): Promise<void> {
  await machine.powerOff();
  machine.powerOn();
}
