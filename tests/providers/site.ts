// SPDX-License-Identifier: AGPL-3.0-or-later

/** A test server with authentication and a tunnel, and helpers for user actions. @module */

import { strictEqual } from "node:assert/strict";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { createResource, findResources } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { ControllerWait } from "../../resources/system/controller_wait.ts";
import { startSecuredSite } from "../support/secured_cluster.ts";
import { DEADLINE_MS } from "../support/emulated_cluster.ts";
import { TALOS_VERSION, within } from "../support/server_process.ts";
import { BATUTA } from "../support/program.ts";
import { Program } from "./programs.ts";

/** Starts the server on loopback. `cleanup` stops it. */
export async function startProviderServer(cleanup: AsyncDisposableStack) {
  const api = { bindAddress: "127.0.0.1:0", tls: { enabled: false } };
  const server = cleanup.use(await startSecuredSite({ api, auth: { enabled: true } }));
  const folder = server.directory;
  const admin = await server.as("admin", "Admin");
  const start = (line: string, key = admin.serviceKey) =>
    new Program([...BATUTA, ...line.split(" "), "--endpoint", server.endpoint], {
      OMNI_SERVICE_ACCOUNT_KEY: key,
      XDG_CONFIG_HOME: folder,
    });
  /** Runs a command line as an Admin, and returns what it printed. */
  const batuta = async (line: string, code = 0): Promise<string> => {
    const program = start(line);
    strictEqual(await program.ended, code, `${line}: ${program.output}`);
    return program.output;
  };
  /** Registers a provider, and returns its environment. */
  const register = async (id: string): Promise<Record<string, string>> => {
    const lines = (await batuta(`ctl provider create ${id}`)).matchAll(/^(OMNI_\w+)=(.*)$/gm);
    return { PROVIDER_ID: id, ...Object.fromEntries(lines.map((line) => line.slice(1))) };
  };
  return { server, admin, folder, start, batuta, register };
}

/** The result of {@linkcode startProviderServer}. */
export type Site = Awaited<ReturnType<typeof startProviderServer>>;

/** Waits for a condition. On timeout, the error lists the controllers' waits. */
export async function until(state: State, what: string, holds: () => unknown): Promise<void> {
  try {
    await within(DEADLINE_MS, what, async () => Boolean(await holds()));
  } catch (cause) {
    const waits = (await findResources(state, ControllerWait)).filter(({ spec }) =>
      spec.state !== "declined"
    );
    throw new Error(
      waits.slice(0, 30).map(({ metadata, spec }) => `${metadata.id}: ${spec.reason}`).join("\n"),
      { cause },
    );
  }
}

/** Waits until there is nothing of these types. */
export async function untilNone(state: State, ...types: ResourceType[]): Promise<void> {
  for (const type of types) {
    await until(state, `no ${type.type}`, async () => (await state.list(type)).length === 0);
  }
}

/** Waits until the cluster has exactly so many machines, all ready. */
export function untilReady(state: State, count: number): Promise<void> {
  return until(state, `${count} machines are ready`, async () => {
    const all = await findResources(state, ClusterMachineStatus);
    return all.length === count && all.every(({ spec }) => spec.ready);
  });
}

/** Creates a cluster whose one control plane is of the class "lab". */
export async function createClusterOfClass(state: State, name: string): Promise<void> {
  await createResource(state, Cluster, name, {
    spec: { talosVersion: TALOS_VERSION, kubernetesVersion: "1.34.1" },
  });
  await createResource(state, MachineSet, `${name}-control-planes`, {
    labels: { [LABEL_CLUSTER]: name, [LABEL_CONTROL_PLANE_ROLE]: "" },
    spec: { machineAllocation: { name: "lab", machineCount: 1 } },
  });
}

/** Runs steps that build on each other, up to the first that fails. */
export async function inSteps<T>(
  t: Deno.TestContext,
  subject: T,
  steps: Record<string, (subject: T) => Promise<void>>,
): Promise<void> {
  for (const [name, step] of Object.entries(steps)) {
    if (!await t.step(name, () => step(subject))) return;
  }
}
