// SPDX-License-Identifier: AGPL-3.0-or-later

/** A server of `proxy_bench.ts` with accounts and the audit log, and its cluster. @module */

import { ok } from "node:assert/strict";
import { parse } from "yaml";
import { generateKey } from "../../access/signature/new_key.ts";
import { openSigner, type Signer } from "../../access/signature/signer.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { newMetadata } from "../../lib/cosi/typed.ts";
import { DEFAULT_SEED } from "../../lab/fleet/fleet.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { identityOf } from "../../resources/auth/names.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import {
  CLUSTER,
  createCluster,
  DEADLINE_MS,
  isReady,
  untilInventoried,
} from "../support/emulated_cluster.ts";
import { readDirectKubeconfig } from "../support/secured_cluster.ts";
import { freeTcpPort } from "../support/ports.ts";
import {
  createResource,
  type ServerProcess,
  startServerProcess,
  TALOS_VERSION,
  within,
} from "../support/server_process.ts";
import { startProgram } from "./line_process.ts";
import type { Route } from "./proxy_client.ts";
import { onProxyCore } from "./proxy_cores.ts";
import type { MachineRequest } from "./proxy_machine.ts";
import { childrenOf } from "./proxy_nginx.ts";
import { unprotect } from "../support/unprotect.ts";

/** A server, and the routes to the real API server of its cluster. */
export interface Site {
  readonly server: ServerProcess;
  readonly state: State;
  readonly proxied: Route;
  readonly direct: Route;
  /** The directory of the API server's certificates and keys. */
  readonly credentials: string;
}

function connect({ apiPort: port }: ServerProcess, cleanup: AsyncDisposableStack, signer?: Signer) {
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: `127.0.0.1:${port}`,
    sign: signer?.sign,
  });
  cleanup.defer(() => channel.close());
  return {
    state: createRemoteState(channel),
    management: createClient(ManagementService, channel),
  };
}

/** Creates an account, and restarts the server with authentication. */
async function signIn(server: ServerProcess, cleanup: AsyncDisposableStack) {
  const name = "bench";
  const key = await generateKey({ name, email: identityOf(name), lifetimeMs: 8 * 3_600_000 });
  await connect(server, cleanup).management
    .createServiceAccount({ name, role: "Operator", armoredPgpPublicKey: key.publicKey });
  await server.end("SIGTERM");
  const config = parse(await Deno.readTextFile(server.configPath));
  config.auth = { enabled: true };
  config.api.tls = { enabled: false };
  config.kubernetesProxy = { bindAddress: `127.0.0.1:${freeTcpPort()}` };
  await Deno.writeTextFile(server.configPath, JSON.stringify(config));
  await onProxyCore(server.start);
  return connect(server, cleanup, await openSigner(name, key.privateKey));
}

async function directRoute(directory: string, machinePid: number): Promise<Route> {
  const { clusters: [{ cluster }], users: [{ user }] } = readDirectKubeconfig(directory);
  const tls = {
    caCerts: [atob(cluster["certificate-authority-data"])],
    cert: atob(user["client-certificate-data"]),
    key: atob(user["client-key-data"]),
  };
  // Each program of Kubernetes runs under a shell.
  const api = (await Promise.all((await childrenOf(machinePid)).map(childrenOf))).flat();
  const pids = { proxy: [], machine: [], api };
  return { url: cluster.server, tls, headers: {}, pids };
}

/** Starts an executable, or else the sources, and creates a cluster of one emulated machine. */
export async function startSite(cleanup: AsyncDisposableStack, program?: string): Promise<Site> {
  const programs = findKubernetesPrograms();
  ok(programs, "The programs of Kubernetes are not on the path; see docs/reference/lab.md");
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const server = cleanup.use(await startServerProcess(program === undefined ? {} : { program }));
  const { state, management } = await signIn(server, cleanup);
  const machine = cleanup.adopt(startProgram("proxy_machine.ts"), (program) => program.stop());
  const kubernetes = { programs, directory: `${directory}/kubernetes` };
  const { kernelArgs } = server;
  await machine.ask({ kind: "machine", kernelArgs, kubernetes } satisfies MachineRequest);
  const { uuid } = hardwareOf(DEFAULT_SEED, 1);
  await untilInventoried(state, uuid);
  await createCluster(state, [uuid]);
  await within(DEADLINE_MS, "the cluster is ready", () => isReady(state));
  const metadata = { context: CLUSTER };
  const { kubeconfig } = await management.kubeconfig({ grantType: "token" }, { metadata });
  const { clusters: [{ cluster }], users } = parse(new TextDecoder().decode(kubeconfig));
  const direct = await directRoute(directory, machine.pid);
  const proxied: Route = {
    url: cluster.server,
    tls: { caCerts: [atob(cluster["certificate-authority-data"])] },
    headers: { authorization: `Bearer ${users[0].user.token}` },
    pids: { ...direct.pids, proxy: [server.pid], machine: [machine.pid] },
  };
  const [files] = Deno.readDirSync(kubernetes.directory);
  return { server, state, proxied, direct, credentials: `${kubernetes.directory}/${files?.name}` };
}

/** Measures while 16 users create and delete clusters as fast as the server can. */
export async function whileBusy<T>({ state }: Site, measure: () => Promise<T>): Promise<T> {
  const spec = { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" };
  let isOver = false;
  const users = Array.from({ length: 16 }, async (_, user) => {
    for (let turn = 0; !isOver; turn++) {
      const id = `busy-${user}-${turn}`;
      await createResource(state, Cluster, id, spec);
      await unprotect(state, id);
      await state.teardownAndDestroy(newMetadata(Cluster, id));
    }
  });
  const [result] = await Promise.all([measure().finally(() => isOver = true), ...users]);
  return result;
}
