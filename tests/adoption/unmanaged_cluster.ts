// SPDX-License-Identifier: AGPL-3.0-or-later

/** An emulated self-managed cluster, and the command that adopts it. @module */

import assert from "node:assert/strict";
import { type AdoptOptions, adoptOrAbort } from "../../cli/ctl/adoption/run.ts";
import { withState } from "../../cli/ctl/connect.ts";
import { readTimeout } from "../../cli/ctl/usage.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { paceAt } from "../../lab/machine_core.ts";
import {
  type StandaloneCluster,
  type StandaloneOptions,
  startStandaloneCluster,
} from "../../lab/standalone.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import type { ServerProcess } from "../support/server_process.ts";

const DISRUPTIVE =
  /^(?:Bootstrap|Reset|Reboot|Shutdown|Etcd(?:Leave|Remove|Forfeit|Recover))|Upgrade|Install/;

/** A self-managed cluster, and the files that its administrator has. */
export interface Site extends StandaloneCluster {
  readonly server: ServerProcess;
  readonly file: (text: string) => string;
  readonly talosconfigFile: string;
  readonly configs: () => string[];
  /** Asserts that no machine was rebooted, or received a disruptive call. */
  readonly assertUndisturbed: () => void;
}

/** Starts a cluster that the server does not know. */
export async function startUnmanagedCluster(
  server: ServerProcess,
  options: StandaloneOptions,
): Promise<Site> {
  const cluster = await startStandaloneCluster({ workers: 1, pace: paceAt(100), ...options });
  const folder = await Deno.makeTempDir();
  const file = (text: string): string => {
    const path = Deno.makeTempFileSync({ dir: folder });
    Deno.writeTextFileSync(path, text);
    return path;
  };
  const boots = cluster.machines.map(({ bootId }) => bootId);
  return {
    ...cluster,
    server,
    file,
    talosconfigFile: file(cluster.talosconfig),
    configs: () => cluster.machines.map(({ config }) => config ?? ""),
    assertUndisturbed: () => {
      assert.deepEqual(cluster.machines.slice(0, boots.length).map(({ bootId }) => bootId), boots);
      const calls = cluster.machines.flatMap(({ calls }) => [...calls.keys()]);
      assert.deepEqual(calls.filter((name) => DISRUPTIVE.test(name)), []);
    },
    [Symbol.asyncDispose]: async () => {
      await cluster.close();
      await Deno.remove(folder, { recursive: true });
    },
  };
}

/** Runs the command in this process, and returns its output. */
export async function adopt(
  site: Site,
  options: Partial<AdoptOptions>,
  wrap = (state: State) => state,
) {
  let output = "";
  const print = (text: string): void => void (output += text);
  const access = options.fromControlplaneConfig ? {} : { talosconfig: site.talosconfigFile };
  await withState(
    { endpoint: `http://127.0.0.1:${site.server.apiPort}` },
    (state, channel) =>
      adoptOrAbort(
        { state: wrap(state), channel },
        { ...access, yes: true, wait: true, timeout: "", ...options },
        { print, timeoutMs: options.timeout ? readTimeout(options.timeout) : DEADLINE_MS },
      ),
  );
  return output;
}
