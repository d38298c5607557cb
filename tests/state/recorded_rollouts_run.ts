// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts this server on a recorded state with its emulated machines, and finishes its rollouts.
 * `recorded_rollouts_test.ts` runs it in a network namespace, with a release and its recording.
 *
 * @module
 */

import { deepStrictEqual, doesNotMatch, match, strictEqual } from "node:assert/strict";
import { parse } from "yaml";
import { HookRun_Phase } from "../../proto/gen/batuta/hook_pb.ts";
import { ClusterHookStatus } from "../../resources/maintenance/disruption.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { within } from "../support/server_process.ts";
import { batutaIn, makeHome } from "../support/sign_in_server.ts";
import { PACE } from "../support/talos_site.ts";
import { countChanges } from "./released_server.ts";
import { DEFAULT_SEED } from "../../lab/fleet/fleet.ts";
import { decodeMemory } from "../../lab/fleet/memory.ts";
import { createWorld } from "../../lab/world.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ConnectionParam } from "../../resources/link/join_config.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { type Secured, startSecured } from "../support/secured_server.ts";

const KEY = new TextEncoder().encode("batuta-state-of-a-released-main!");
/** The ports in the configurations of the recorded machines. */
export const PORTS = { join: 24_001, tunnel: 24_002, factory: 24_003, healthChecks: 24_011 };

/** The machines that the recordings of 0.5.0 and 0.6.0 describe. */
const MACHINES = {
  onNewHardware: "83ebfc35-06cf-4baf-a041-47cb58bcf573",
  switchedOff: "33c8f396-4209-435e-a095-7b3d1f0dec0c",
  patchedWorker: "cbaa8904-da64-4ca0-abdc-6e185ed230f6",
  queuedWorker: "d9c33bc7-618e-4112-ac4a-11da48bc3593",
};

/** Starts this server on a copy of a recorded state. */
export async function startServerOn(
  cleanup: AsyncDisposableStack,
  folder: string,
  home: string,
  joinScheme: "grpc" | "https" = "grpc",
): Promise<Secured> {
  await Deno.writeFile(`${home}/state.sqlite`, await Deno.readFile(`${folder}/state.sqlite`));
  await Deno.writeTextFile(`${home}/key`, KEY.toBase64(), { mode: 0o600 });
  const { api: _, ...recorded } = parse(await Deno.readTextFile(`${folder}/batuta.yaml`));
  return cleanup.use(
    await startSecured({
      ...recorded,
      machineApiAdvertisedUrl: `${joinScheme}://127.0.0.1:${PORTS.join}`,
      kubernetesReleases: { discover: false },
      siderolink: { ...recorded.siderolink, bindAddress: `127.0.0.1:${PORTS.join}` },
      wireguard: {
        mode: "user",
        port: PORTS.tunnel,
        advertisedEndpoint: `127.0.0.1:${PORTS.tunnel}`,
      },
      state: { sqlite: { path: `${home}/state.sqlite` }, key: { file: `${home}/key` } },
      machineStore: { ...recorded.machineStore, path: `${home}/machines.sqlite` },
      etcdBackup: { ...recorded.etcdBackup, folder: `${home}/backups` },
      ui: { enabled: false },
    }),
  );
}

/** The recorded disks and etcd members. */
export function readMemory(folder: string): ReturnType<typeof decodeMemory> {
  return decodeMemory(Deno.readTextFileSync(`${folder}/extra/lab-machines.json`));
}

function startMachines(
  cleanup: AsyncDisposableStack,
  folder: string,
  kernelArgs: string,
  { world, isOn, onNewHardware }: {
    readonly world: ReturnType<typeof createWorld>;
    readonly isOn: (id: string) => boolean;
    readonly onNewHardware: string | false;
  },
): EmulatedMachine[] {
  const { disks } = readMemory(folder);
  return [...disks].flatMap(([id, disk], at) => {
    if (!isOn(id) || disk.config === undefined) return [];
    const original = hardwareOf(DEFAULT_SEED, at + 1);
    const { uuid, mac, serialNumber } = id === onNewHardware ? hardwareOf("spare", 1) : original;
    const hardware = { ...original, uuid, mac, serialNumber };
    const machine = startMachine({
      kernelArgs,
      world,
      disk,
      hardware,
      pace: PACE,
      bindAddress: "127.0.0.1",
    });
    return cleanup.adopt(machine, () => machine.close());
  });
}

/** Passes both the HTTP check and the Prometheus check. */
function answerHealthCheck(): Response {
  return Response.json({
    status: "success",
    data: { resultType: "vector", result: [{ metric: {}, value: [Date.now() / 1000, "0"] }] },
  });
}

async function main([release, folder = ""]: string[]): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const hasPausedRollout = release !== "0.4.0";
  const home = await makeHome(cleanup);
  cleanup.adopt(await startImageFactory({ port: PORTS.factory }), (factory) => factory.close());
  cleanup.use(
    Deno.serve(
      { hostname: "127.0.0.1", port: PORTS.healthChecks, onListen() {} },
      answerHealthCheck,
    ),
  );
  const server = await startServerOn(cleanup, folder, home);
  const { state, endpoint } = server;
  const [params] = await findResources(state, ConnectionParam);
  const world = createWorld();
  for (const [id, members] of readMemory(folder).clusters) world.cluster(id).etcd.restore(members);
  const machines = startMachines(
    cleanup,
    folder,
    params?.spec.args ?? "",
    {
      world,
      isOn: (id) => !hasPausedRollout || id !== MACHINES.switchedOff,
      onNewHardware: release !== "0.6.0" && MACHINES.onNewHardware,
    },
  );
  const { serviceKey } = await server.as("operator", "Admin");
  const batuta = batutaIn(cleanup, home, {
    OMNI_SERVICE_ACCOUNT_KEY: serviceKey,
    BATUTA_ENDPOINT: endpoint,
  });
  const ctl = async (command: string, expectedCode = 0): Promise<string> => {
    const { code, out, errors } = await batuta("ctl", ...command.split(" ")).ended;
    strictEqual(code, expectedCode, `${command}: ${out}${errors}`);
    return out + errors;
  };
  const expectConfigurations = (counts: Readonly<Record<string, number>>): void =>
    deepStrictEqual(
      machines.map((each) => ({ uuid: each.uuid, ...countChanges(each) })),
      machines.map(({ uuid }) => ({
        uuid,
        configurations: counts[uuid] ?? 0,
        reboots: 0,
        upgrades: 0,
      })),
    );
  await within(DEADLINE_MS, "all machines are ready", async () => {
    const sessions = (await findResources(state, TalosSessionStatus)).filter(({ spec }) =>
      spec.connected
    );
    const ready = (await findResources(state, ClusterMachineStatus)).filter(({ spec }) =>
      spec.ready
    );
    // Under 0.4.0, the removal of one worker waits.
    const staying = machines.length - (hasPausedRollout ? 0 : 1);
    return sessions.length === machines.length && ready.length >= staying;
  });
  if (release === "0.6.0") {
    expectConfigurations({});
    const resumed = await ctl("rollout resume --all --yes");
    doesNotMatch(resumed, /Releases staged upgrade/);
    match(resumed, /25673047 is paused by root: until Monday/);
    await ctl("rollout status fleet");
    match(await ctl("rollout status shop", 1), /rolled back/);
    match(await ctl("fleet status upgrade-2"), /paused by root\S*: after the outage/);
    expectConfigurations({});
    await ctl("rollout resume edge/25673047 --yes");
    await ctl("rollout status edge");
    const listHookRuns = async () =>
      (await findResources(state, ClusterHookStatus)).flatMap(({ spec }) =>
        spec.runs.map(({ hook, phase }) => `${hook} ${HookRun_Phase[phase]}`)
      );
    deepStrictEqual((await listHookRuns()).sort(), ["noout ACTIVE", "silence ACTIVE"]);
    const returning = startMachines(cleanup, folder, params?.spec.args ?? "", {
      world,
      isOn: (id) => id === MACHINES.switchedOff,
      onNewHardware: false,
    });
    await ctl(`machine return-to-service ${MACHINES.switchedOff} --yes`);
    // A run ends only when its "after" Job has succeeded.
    await within(DEADLINE_MS, "the hooks end", async () => (await listHookRuns()).length === 0);
    deepStrictEqual(returning.map((each) => countChanges(each).configurations), [0]);
    return expectConfigurations({ [MACHINES.queuedWorker]: 1 });
  }
  match(await ctl("rollout status shop", 1), /rolled back/);
  expectConfigurations({});
  if (!hasPausedRollout) {
    await ctl("delete configpatch 600-shop-bad");
    await ctl("rollout status shop");
    return expectConfigurations({});
  }

  await ctl("rollout resume edge");
  await ctl("rollout status edge");
  expectConfigurations({ [MACHINES.queuedWorker]: 1 });
  await ctl("rollout approve fleet/patch-3");
  match(await ctl("fleet status patch-3 --wait"), /^Phase: +completed$/m);
  expectConfigurations({ [MACHINES.queuedWorker]: 2, [MACHINES.patchedWorker]: 1 });
}

if (import.meta.main) await main(Deno.args);
