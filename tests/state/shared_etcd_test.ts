// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Two active servers with standbys on three etcd members. Each is killed while a cluster moves. @module */

import assert from "node:assert/strict";
import { withState } from "../../cli/ctl/connect.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { startEtcdCluster } from "../../lib/cosi/store/etcd/testing_cluster.ts";
import { createResource, findResources } from "../../lib/cosi/typed.ts";
import { startImageFactory } from "../../lab/images/image_factory.ts";
import { startMachine } from "../../lab/machine.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { MachineClass } from "../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { hasProgram } from "../support/lab_server.ts";
import { interrupt, move, untilMovable } from "../support/move_command.ts";
import { BATUTA } from "../support/program.ts";
import { freeTcpPort, freeUdpPort } from "../support/ports.ts";
import { JOIN_TOKEN, kernelArgs, TALOS_VERSION, within } from "../support/server_process.ts";
import { makeHome, startProgram } from "../support/sign_in_server.ts";

interface Site {
  readonly cleanup: AsyncDisposableStack;
  readonly home: string;
  readonly endpoints: readonly string[];
  readonly factory: string;
}

/** Returns a function that starts replicas. They share the machines' ports, as with a floating IP. */
function defineServer(
  { cleanup, home, endpoints, factory }: Site,
  name: string,
  prefix = `/batuta/${name}`,
) {
  const [joinPort, port] = [freeTcpPort(), freeUdpPort()];
  const env = { BATUTA_STATE_KEY: btoa("k".repeat(32)) };
  return () => {
    const apiPort = freeTcpPort();
    const path = `${home}/${apiPort}.yaml`;
    Deno.writeTextFileSync(
      path,
      JSON.stringify({
        machineApiAdvertisedUrl: `grpc://127.0.0.1:${joinPort}`,
        kubernetesReleases: { discover: false },
        api: { bindAddress: `127.0.0.1:${apiPort}` },
        siderolink: {
          bindAddress: `127.0.0.1:${joinPort}`,
          allowLocalAdvertised: true,
          initialJoinToken: JOIN_TOKEN,
        },
        wireguard: { mode: "user", port, advertisedEndpoint: `127.0.0.1:${port}` },
        state: {
          kind: "etcd",
          etcd: { endpoints, prefix, serverName: name, leaseTtl: "20s", compactionInterval: "10s" },
          key: { env: "BATUTA_STATE_KEY" },
        },
        machineStore: { path: `${home}/${apiPort}.sqlite` },
        imageFactory: { baseUrl: factory, pxeBaseUrl: factory },
        talosVersions: [{ version: TALOS_VERSION, kubernetes: ["1.34.1"] }],
        serviceAccountKeyType: "ecdsa-p256",
        compression: { download: false },
        ui: { enabled: false },
      }),
    );
    const program = startProgram(
      cleanup,
      [...BATUTA, "serve", "--config", path],
      env,
      4 * DEADLINE_MS,
    );
    return { ...program, apiPort, joinPort };
  };
}

async function startPair(site: Site, name: string) {
  const start = defineServer(site, name);
  let active = start();
  await active.prints(/server started/);
  const standby = start();
  await standby.prints(/on standby/);
  const written: string[] = [];
  const use = <T>(work: (state: State) => Promise<T>) =>
    withState({ endpoint: `http://127.0.0.1:${active.apiPort}` }, work);
  return {
    use,
    joinPort: active.joinPort,
    get apiPort() {
      return active.apiPort;
    },
    async failOver() {
      active.signal("SIGKILL");
      active = standby;
      await active.prints(/server started/);
    },
    /** Asserts that the server accepts a write, and has exactly its own earlier ones. */
    check: () =>
      use(async (state) => {
        const id = `${name}-${written.length}`;
        await createResource(state, MachineClass, id, { spec: { matchLabels: ["none"] } });
        written.push(id);
        assert.deepEqual(
          (await state.list(MachineClass)).map(({ metadata }) => metadata.id),
          written,
        );
      }),
  };
}

Deno.test({
  name: "two servers on one etcd survive the loss of each member and server (needs etcd)",
  ignore: !hasProgram("etcd", "--version"),
  fn: async () => {
    await using cleanup = new AsyncDisposableStack();
    const { members } = cleanup.use(await startEtcdCluster(3));
    const site = {
      cleanup,
      home: await makeHome(cleanup),
      endpoints: members.map(({ endpoint }) => endpoint),
      factory: cleanup.use(await startImageFactory()).url,
    };
    const [east, west] = await Promise.all([startPair(site, "east"), startPair(site, "west")]);
    const checkBoth = () => Promise.all([east.check(), west.check()]);
    const misconfigured = await defineServer(site, "north", "/batuta/east")().ended;
    assert.match(misconfigured.errors, /belongs to server .{1,2}east/);
    const machine = startMachine({
      kernelArgs: kernelArgs(east.joinPort),
      bindAddress: "127.0.0.1",
      pace: paceAt(100),
    });
    cleanup.defer(() => machine.close());
    await east.use(async (state) => {
      await untilInventoried(state, machine.uuid);
      await createCluster(state, [machine.uuid]);
      await createResource(state, ClusterMaintenance, CLUSTER, {
        spec: { controlPlaneWatch: "1s" },
      });
    });
    await untilMovable(east, west);
    const { bootId } = machine;

    await interrupt(east, west, "stored on both");
    for (const member of members) {
      await member.kill();
      await checkBoth();
      await member.restart();
    }
    await Promise.all([east.failOver(), west.check()]);
    await checkBoth();
    await interrupt(east, west, "connected");
    await Promise.all([west.failOver(), east.check()]);
    await checkBoth();
    await move(east, west);

    await west.use((state) => within(DEADLINE_MS, "the cluster is ready", () => isReady(state)));
    assert.deepEqual(await east.use((state) => findResources(state, Cluster)), []);
    assert.equal(machine.bootId, bootId);
  },
});
