// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the configurations and the software that the machines run. @module */

import { runScript } from "../../lab/node/namespaces.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { type RealCluster, WORKERS } from "./cluster.ts";

const POLL_MS = 1_000;

/** The present boot of a node. Every field is empty while the node is off. */
export type Boot = Readonly<Record<"id" | "talos" | "kubernetes", string>>;

/** Asks the node itself. */
export async function readBoot({ directory }: RealCluster, address: string): Promise<Boot> {
  const script = "cat /run/boot_id /etc/os-release; readlink /proc/[0-9]*/exe || :";
  const text = await runScript([`${directory}/${address}/enter`], script).catch(() => "");
  const find = (pattern: RegExp): string => pattern.exec(text)?.[1] ?? "";
  return {
    id: find(/^(.*)/),
    talos: find(/Talos \(v?([\d.]+)/),
    kubernetes: find(/kubelet-([\d.]+)/),
  };
}

/** The hash of the configuration that each machine has last received. */
export async function readConfigs({ state }: RealCluster): Promise<string[]> {
  return (await findResources(state, ClusterMachineConfigStatus))
    .map(({ spec }) => spec.clusterMachineConfigSha256);
}

/** Calls a function every second, until the result is disposed. */
export function repeat(action: () => Promise<void>): AsyncDisposable {
  const stop = new AbortController();
  const running = (async () => {
    for (; !stop.signal.aborted; await systemClock.sleep(POLL_MS, stop.signal)) await action();
  })();
  return { [Symbol.asyncDispose]: () => (stop.abort(), running) };
}

/** Counts the machines that get another configuration, even briefly, and finds the last one's address. */
export async function trackConfigs(
  cluster: RealCluster,
): Promise<AsyncDisposable & { count(): number; last(): string | undefined }> {
  const [before, changed] = [await readConfigs(cluster), new Set<number>()];
  const polling = repeat(async () => {
    for (const [at, hash] of (await readConfigs(cluster)).entries()) {
      if (hash !== before[at]) changed.add(at);
    }
  });
  const machines = await findResources(cluster.state, ClusterMachineConfigStatus);
  const last = (): string | undefined => {
    const id = machines[[...changed].at(-1) ?? NaN]?.metadata.id;
    return WORKERS.find(({ uuid }) => uuid === id)?.address;
  };
  return { ...polling, count: () => changed.size, last };
}
