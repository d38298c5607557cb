// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The usual start of an end-to-end test: a server process, and emulated machines that join it.
 * `secured_cluster.ts` has the counterpart with accounts and TLS.
 *
 * @module
 */

import type { State } from "../../lib/cosi/state/state.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import type { MachineOptions } from "../../lab/machine_options.ts";
import { createWorld, type World } from "../../lab/world.ts";
import { startTestMachine } from "./emulated_cluster.ts";
import {
  type ServerProcess,
  type ServerProcessOptions,
  startServerProcess,
} from "./server_process.ts";

/** A server with machines. */
export interface Site {
  readonly server: ServerProcess;
  readonly state: State;
  readonly world: World;
  /** The machines that were started with the server. */
  readonly machines: readonly EmulatedMachine[];
  /** Starts one more machine, which stops with the site. */
  startMachine(options?: Partial<MachineOptions>): EmulatedMachine;
}

export interface SiteOptions extends ServerProcessOptions {
  readonly world?: World;
  /** The options of every machine. */
  readonly machine?: Partial<MachineOptions>;
}

/** Starts a server and `count` machines that are in no cluster yet. `cleanup` stops them. */
export async function startSite(
  cleanup: AsyncDisposableStack,
  count: number,
  { world = createWorld(), machine, ...options }: SiteOptions = {},
): Promise<Site> {
  const server = cleanup.use(await startServerProcess(options));
  const startMachine: Site["startMachine"] = (own) =>
    cleanup.use(startTestMachine(server, world, { ...machine, ...own }));
  const machines = Array.from({ length: count }, () => startMachine());
  return { server, state: server.state, world, machines, startMachine };
}
