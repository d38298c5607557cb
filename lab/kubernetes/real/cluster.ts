// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs real Kubernetes programs for one cluster. All its control planes share one set of processes,
 * which runs while any of them serves the API. The data is kept until the emulated etcd is wiped.
 *
 * @module
 */

import { rm } from "node:fs/promises";
import { join } from "node:path";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { pipeBoth } from "../../../lib/rpc/stream/pipe.ts";
import type { ByteStream } from "../../../lib/rpc/stream/stream.ts";
import { dialTcp } from "../../../lib/rpc/stream/tcp.ts";
import type { Site } from "../../node/site.ts";
import type { AdminClient } from "./admin_client.ts";
import type { NodeTable } from "../node_table.ts";
import type { ControlPlane, ControlPlaneMachine } from "./control_plane.ts";
import type { RealKubernetes } from "./programs.ts";
import { readDatabase, restoreDatabase } from "./etcd_tools.ts";

/** One machine's handle on the shared processes. */
interface Membership extends AsyncDisposable {
  /** Proxies a connection to the API server, which terminates TLS. Never rejects. */
  serve(stream: ByteStream): Promise<void>;
}

/** What real nodes need of their cluster. */
export interface RealNodes {
  readonly site: Site;
  /** The common start of the paths of the Unix sockets to and from the API server. */
  readonly sockets: string;
  /** Absent while the control plane does not run. */
  client(): AdminClient | undefined;
}

/** A real control plane whose processes start on demand. */
export interface RealCluster {
  /** Absent if the kubelets are emulated. */
  readonly nodes: RealNodes | undefined;
  /** Starts the processes if needed, and resolves when the API is ready. */
  join(machine: ControlPlaneMachine): Promise<Membership>;
  /** Deletes all objects once the processes have stopped. */
  wipe(): void;
  /** Returns the current etcd database file. */
  database(): Promise<Uint8Array>;
  /** Replaces all objects with the content of a snapshot. */
  restore(snapshot: Uint8Array): Promise<void>;
}

/** Creates a cluster that does not run yet. */
export function createRealCluster(
  kubernetes: RealKubernetes,
  id: string,
  nodes: NodeTable,
): RealCluster {
  const directory = join(kubernetes.directory, new TextEncoder().encode(id).toHex().slice(0, 64));
  let running: ControlPlane | undefined;
  let trusted = "";
  let members = 0;
  let isWiped = false;
  // Operations are serialized: they take seconds, and two etcds cannot share the directory.
  const inTurn = limitConcurrency(1);
  const stop = async (): Promise<void> => {
    await running?.close();
    running = undefined;
  };
  const settle = async (): Promise<void> => {
    if (members > 0) return;
    await stop();
    if (isWiped) await rm(directory, { recursive: true, force: true });
    isWiped = false;
  };
  const { site } = kubernetes;
  const realNodes = site &&
    { site, sockets: join(site.directory, crypto.randomUUID()), client: () => running?.client };
  return {
    nodes: realNodes,
    join: (machine) =>
      inTurn(async () => {
        const { startControlPlane } = await import("./control_plane.ts");
        // During a CA rotation, the CAs of the machine that joined last apply to all machines.
        if (trusted !== machine.trusted) await stop();
        trusted = machine.trusted;
        const started = running ??= await startControlPlane(
          { ...kubernetes, directory },
          machine,
          nodes,
          realNodes?.sockets,
        );
        members++;
        return {
          serve: (stream) =>
            dialTcp({ hostname: "127.0.0.1", port: (running ?? started).port }).then(
              (server) => pipeBoth(stream, server, machine.signal),
              () => stream.close(),
            ),
          [Symbol.asyncDispose]: () => {
            members--;
            return inTurn(settle);
          },
        };
      }),
    database: () => inTurn(() => readDatabase({ ...kubernetes, directory }, running?.etcdEndpoint)),
    restore: (snapshot) =>
      inTurn(async () => {
        await stop();
        await rm(directory, { recursive: true, force: true });
        isWiped = false;
        await restoreDatabase({ ...kubernetes, directory }, snapshot);
      }),
    wipe: () => {
      isWiped = true;
      void inTurn(settle);
    },
  };
}
