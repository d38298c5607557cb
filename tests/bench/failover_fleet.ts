// SPDX-License-Identifier: AGPL-3.0-or-later

/** A fleet that outlives its server, and a client that calls its clusters through the proxy. @module */

import { dirname } from "node:path";
import { parse } from "yaml";
import { systemClock } from "../../lib/base/clock.ts";
import { ManagementService } from "../../proto/gen/omni/management_pb.ts";
import { createChannel, createClient } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { freeTcpPort } from "../support/ports.ts";
import { startServerProcess } from "../support/server_process.ts";
import { createMembers } from "./fleet_members.ts";
import type { Site } from "./fleet_site.ts";

const MEMBERS_OF_A_CLUSTER = 33;

/** The pause between two requests to a cluster, and their timeout, in ms. */
const PAUSE_MS = 50;
const TIMEOUT_MS = 10_000;

/** Running machines, and the files of the stopped server that made clusters of them. */
export interface Fleet {
  readonly members: number;
  readonly directory: string;
  readonly stateKey: string;
  /** Of the first and the last cluster. */
  readonly kubeconfigs: readonly string[];
}

/** Creates the clusters with a server on SQLite, and stops that server. */
export async function createFleet(
  cleanup: AsyncDisposableStack,
  program: string,
  members: number,
): Promise<Fleet> {
  const settings = { kubernetesProxy: { bindAddress: `127.0.0.1:${freeTcpPort()}` } };
  const server = cleanup.use(await startServerProcess({ program, settings }));
  const { signal } = new AbortController();
  const emptyKib = Promise.resolve({ current: NaN, baseline: NaN });
  const site: Site = { server, labs: [], signal, emptyKib, machines: 0 };
  cleanup.defer(async () => void await Promise.all(site.labs.map((lab) => lab.stop("kill"))));
  const clusters = await createMembers(site, members, Math.ceil(members / MEMBERS_OF_A_CLUSTER));
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port: server.apiPort, signal }),
    authority: `127.0.0.1:${server.apiPort}`,
  });
  const names = [...clusters.keys()].sort();
  const kubeconfigs = [];
  for (const context of new Set([...names.slice(0, 1), ...names.slice(-1)])) {
    const { kubeconfig } = await createClient(ManagementService, channel)
      .kubeconfig({ grantType: "token" }, { metadata: { context } });
    kubeconfigs.push(new TextDecoder().decode(kubeconfig));
  }
  channel.close();
  await server.end("SIGTERM");
  const directory = dirname(server.configPath);
  return { members: site.machines, directory, stateKey: server.stateKey, kubeconfigs };
}

/**
 * Calls a cluster until a request that began after the signal's abort succeeds.
 *
 * @returns The longest time without a successful response, in ms.
 */
export async function longestGapMs(kubeconfig: string, signal: AbortSignal): Promise<number> {
  const { clusters: [{ cluster }], users: [{ user }] } = parse(kubeconfig);
  using client = Deno.createHttpClient({ caCerts: [atob(cluster["certificate-authority-data"])] });
  let [lastMs, longestMs] = [performance.now(), 0];
  while (true) {
    const isLast = signal.aborted;
    const failure = await fetch(`${cluster.server}/api/v1/nodes?limit=1`, {
      client,
      headers: { authorization: `Bearer ${user.token}` },
      signal: AbortSignal.timeout(TIMEOUT_MS),
    }).then((reply) => reply.text().then((text) => reply.ok ? undefined : text)).catch(String);
    longestMs = Math.max(longestMs, performance.now() - lastMs);
    if (failure === undefined) {
      if (isLast) return longestMs;
      lastMs = performance.now();
    } else if (longestMs > 30 * TIMEOUT_MS) throw new Error(`The proxy stays down: ${failure}`);
    await systemClock.sleep(PAUSE_MS);
  }
}
