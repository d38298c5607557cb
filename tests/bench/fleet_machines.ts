// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The machines of `fleet_bench.ts`, in a process of their own.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { nextTick } from "../../lib/base/tick.ts";
import { type FleetOptions, startFleet } from "../../lab/fleet/fleet.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import type { World } from "../../lab/world.ts";
import { preferNativeCipher } from "../../link/wireguard/cipher.ts";
import { createSockets } from "./fleet_sockets.ts";
import { serveLines } from "./line_process.ts";
import { CrowdedCluster } from "./pods_cluster.ts";

/**
 * The maximum number of machines that are joining at once. Real machines have a CPU each; with more
 * in this one thread, they would time out regardless of the server's speed.
 */
const AT_ONCE = 1_000;

/** A fleet to power on, or an action for all running machines. */
type MachinesRequest =
  | FleetOptions
  | { readonly log: string }
  | { readonly rename: string }
  /** Crashes the kubelet of the machines with these UUIDs. */
  | { readonly crash: readonly string[] }
  | { readonly reboot: readonly string[] }
  /** Returns how often the machines were called with these methods. */
  | { readonly calls: readonly string[] }
  /** Fills the only cluster with this many pods. */
  | { readonly pods: number }
  /** Returns the bytes that its Kubernetes API has sent since. */
  | { readonly sentBytes: true };

const machines: EmulatedMachine[] = [];
const worlds: World[] = [];

/** Writes a kernel log line on each machine. As in Talos, this reopens a lost log connection. */
async function log(line: string): Promise<void> {
  for (const [index, machine] of machines.entries()) {
    machine.writeLog(line);
    if (index % 20 === 0) await systemClock.sleep(20);
  }
}

async function powerOn(options: FleetOptions): Promise<void> {
  let joining: EmulatedMachine[] = [];
  const fleet = startFleet({ ...options, startsOff: true });
  worlds.push(fleet.world);
  for (const machine of fleet.machines) {
    while (joining.length >= AT_ONCE) {
      await systemClock.sleep(20);
      joining = joining.filter(({ calls }) => !calls.has("MetaWrite"));
    }
    joining.push(machine);
    machines.push(machine);
    machine.powerOn();
    await nextTick();
  }
}

/** Renames every 50th machine; returns the renamed ones. */
function change(hostname: string): string[] {
  const renamed = machines.filter((_, index) => index % 50 === 0);
  for (const machine of renamed) machine.rename(hostname);
  return renamed.map(({ uuid }) => uuid);
}

function select(uuids: readonly string[]): EmulatedMachine[] {
  return machines.filter(({ uuid }) => uuids.includes(uuid));
}

function countCalls(methods: readonly string[]): number {
  return machines.flatMap(({ calls }) => methods.map((method) => calls.get(method) ?? 0))
    .reduce((sum, count) => sum + count, 0);
}

if (import.meta.main) {
  // Capturing a stack trace would cost more than the error reply that a machine sends.
  Error.stackTraceLimit = 0;
  preferNativeCipher();
  const bindUdp = createSockets();
  let crowded: CrowdedCluster | undefined;
  await serveLines(async (line) => {
    const request = line as MachinesRequest;
    if ("log" in request) return await log(request.log);
    if ("rename" in request) return change(request.rename);
    if ("crash" in request) {
      return select(request.crash).forEach((one) => one.failService("kubelet"));
    }
    if ("reboot" in request) return select(request.reboot).forEach((one) => one.reboot());
    if ("calls" in request) return countCalls(request.calls);
    if ("sentBytes" in request) return crowded?.bytes;
    if ("pods" in request) {
      const [cluster] = worlds.flatMap((world) => [...world.clusters().values()]);
      return void (crowded = cluster && new CrowdedCluster(cluster, request.pods));
    }
    return await powerOn({ ...request, bindAddress: "127.0.0.1", bindUdp });
  });
  Deno.exit();
}
