// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts this server on the recorded state of 0.7.0 with its emulated machines. Each cluster waits
 * for something else, and ending one wait must change only the machines that it held.
 * `recorded_rollouts_test.ts` runs it in a network namespace.
 *
 * @module
 */

import { deepStrictEqual, match, strictEqual } from "node:assert/strict";
import { DEFAULT_SEED } from "../../lab/fleet/fleet.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { createWorld } from "../../lab/world.ts";
import { findResource, findResources } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { batutaIn, makeHome } from "../support/sign_in_server.ts";
import { PACE } from "../support/talos_site.ts";
import { PORTS, readMemory, startServerOn } from "./recorded_rollouts_run.ts";
import { countChanges } from "./released_server.ts";

const STORAGE_PORT = 24_013;

const EDGE_WORKERS = [
  "cbaa8904-da64-4ca0-abdc-6e185ed230f6",
  "d9c33bc7-618e-4112-ac4a-11da48bc3593",
];
const FLEET_WORKERS = [
  "ce271307-2791-406f-a42f-4f4d3695e308",
  "f6c54098-d9b0-4161-a3af-ab6aa763269d",
];
const DEPOT_WORKER = "33f42461-369a-44d2-a261-eb8c1c9ccd37";
const LEAVING_WORKER = "51b27949-f022-41a3-adcb-152b1a92aa56";

/** Each machine continues the boot that the server knows. A new one would end its requested reboot. */
async function startMachines(
  cleanup: AsyncDisposableStack,
  folder: string,
): Promise<EmulatedMachine[]> {
  const kernelArgs = (await Deno.readTextFile(`${folder}/extra/kernel-args.txt`)).trim();
  const keys = JSON.parse(await Deno.readTextFile(`${folder}/extra/lab-wireguard-keys.json`));
  const [{ disks, clusters }, world] = [readMemory(folder), createWorld()];
  for (const [id, members] of clusters) world.cluster(id).etcd.restore(members);
  return [...disks].map(([id, disk], at) => {
    const machine = startMachine({
      kernelArgs,
      world,
      disk,
      hardware: hardwareOf(DEFAULT_SEED, at + 1),
      talosVersion: "v1.13.9",
      wireguardKey: keys[id],
      pace: PACE,
      bindAddress: "127.0.0.1",
    });
    return cleanup.adopt(machine, () => machine.close());
  });
}

async function startFactory(
  cleanup: AsyncDisposableStack,
  folder: string,
  home: string,
): Promise<void> {
  const [recorded, directory] = [`${folder}/extra/schematics`, `${home}/schematics`];
  await Deno.mkdir(directory);
  for await (const { name } of Deno.readDir(recorded)) {
    await Deno.writeFile(`${directory}/${name}`, await Deno.readFile(`${recorded}/${name}`));
  }
  const factory = await startImageFactory({ port: PORTS.factory, directory });
  cleanup.adopt(factory, () => factory.close());
}

/** Such as "1 reboots"; empty for a machine that no call has changed. */
function describeChanges(machine: EmulatedMachine): string {
  const counts = {
    ...countChanges(machine),
    upgrades: machine.calls.get("LifecycleService/Upgrade") ?? 0,
    resets: machine.calls.get("Reset") ?? 0,
  };
  return Object.entries(counts).flatMap(([name, count]) => count ? `${count} ${name}` : []).join();
}

async function main([folder = ""]: string[]): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const home = await makeHome(cleanup);
  await startFactory(cleanup, folder, home);
  const passing = new Set<string>();
  cleanup.use(Deno.serve(
    { hostname: "127.0.0.1", port: STORAGE_PORT, onListen() {} },
    ({ url }) => new Response("", { status: passing.has(new URL(url).pathname) ? 200 : 503 }),
  ));
  const server = await startServerOn(cleanup, folder, home, "https");
  const { state, endpoint } = server;
  const machines = await startMachines(cleanup, folder);
  const { serviceKey } = await server.as("operator", "Admin");
  const env = { OMNI_SERVICE_ACCOUNT_KEY: serviceKey, BATUTA_ENDPOINT: endpoint };
  const batuta = batutaIn(cleanup, home, env);
  const ctl = async (command: string, expectedCode = 0): Promise<string> => {
    const { code, out, errors } = await batuta("ctl", ...command.split(" ")).ended;
    strictEqual(code, expectedCode, `${command}: ${out}${errors}`);
    return out + errors;
  };
  const expected = new Map<string, string>();
  const expectOnly = (ids: readonly string[], changes: string): void => {
    for (const id of ids) expected.set(id, changes);
    const changed = machines.map((each) => [each.uuid, describeChanges(each)] as const);
    deepStrictEqual(new Map(changed.filter(([, text]) => text !== "")), expected);
  };
  await within(DEADLINE_MS, "all machines have a session", async () => {
    const sessions = await findResources(state, TalosSessionStatus);
    return sessions.filter(({ spec }) => spec.connected).length === machines.length;
  });
  match(await ctl("rollout status edge", 1), /until Monday/);
  expectOnly([], "");

  await ctl("rollout resume edge/00e873ee --yes");
  await ctl("rollout status edge");
  expectOnly(EDGE_WORKERS, "1 reboots,1 upgrades");

  await ctl("cluster window open fleet --for 1h");
  await within(
    DEADLINE_MS,
    "the requested reboots end",
    async () =>
      (await findResources(state, DisruptionRequest))
        .every(({ metadata }) => !FLEET_WORKERS.includes(metadata.id)),
  );
  await ctl("rollout status fleet");
  expectOnly(FLEET_WORKERS, "1 reboots");
  match(await ctl("fleet status upgrade-2"), /after the reboots/);
  strictEqual((await findResource(state, Cluster, "fleet"))?.spec.kubernetesVersion, "1.34.3");

  passing.add("/depot");
  const depot = machines.find(({ uuid }) => uuid === DEPOT_WORKER);
  await within(
    DEADLINE_MS,
    "the patch goes on",
    () => depot !== undefined && describeChanges(depot) !== "",
  );
  await ctl("rollout status depot");
  expectOnly([DEPOT_WORKER], "1 configurations");
  const patches = (await findResources(state, ConfigPatch)).map(({ metadata }) => metadata.id);
  deepStrictEqual(patches.filter((id) => id.endsWith("depot-workers")), ["500-motd-depot-workers"]);

  passing.add("/shop");
  const leaving = machines.find(({ uuid }) => uuid === LEAVING_WORKER);
  await within(
    DEADLINE_MS,
    "the worker leaves, and gets its maintenance configuration",
    async () =>
      !await findResource(state, ClusterMachine, LEAVING_WORKER) && leaving !== undefined &&
      countChanges(leaving).configurations > 0,
  );
  match(await ctl("rollout status shop", 1), /rolled back/);
  expectOnly([LEAVING_WORKER], "1 configurations,1 resets");
}

if (import.meta.main) await main(Deno.args);
