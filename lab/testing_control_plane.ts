// SPDX-License-Identifier: AGPL-3.0-or-later

/** Emulated control planes under test, driven through their Talos API. @module */

import assert from "node:assert/strict";
import { State } from "../proto/gen/cosi/resource_pb.ts";
import {
  ApplyConfigurationRequest_Mode as Mode,
  MachineService,
} from "../proto/gen/talos/machine_pb.ts";
import { type Channel, type Client, createClient } from "../lib/rpc/client.ts";
import type { ByteStream } from "../lib/rpc/stream/stream.ts";
import { applyPatches } from "../talos/config/patch/patch.ts";
import type { EmulatedMachine } from "./machine.ts";
import type { MachineOptions } from "./machine_options.ts";
import { untilAny } from "./signal.ts";
import { createTestCluster, type TestCluster } from "./testing_cluster.ts";
import { DEADLINE_MS, encode, maintenanceApi, reach, withMachines } from "./testing_machine.ts";
import { type ClusterWorld, createWorld } from "./world.ts";

/** A control plane of a test. */
export interface TestControlPlane {
  readonly machine: EmulatedMachine;
  /** Opens a new connection to the machine's current boot. */
  connect(role?: string): Promise<Channel>;
  api(): Promise<Client<typeof MachineService>>;
  /** Opens a TCP connection through the tunnel. */
  dial(port: number): Promise<ByteStream>;
  /** Applies the cluster's configuration with these patches. */
  apply(...patches: object[]): Promise<void>;
  /** The YAML specs of a resource type, by ID. */
  list(namespace: string, type: string): Promise<Record<string, string>>;
}

/** The fixture that a test receives. */
export interface ControlPlanes {
  readonly first: TestControlPlane;
  readonly all: readonly TestControlPlane[];
  readonly cluster: TestCluster;
  readonly world: ClusterWorld;
  /** Waits for a condition that changes with the machines, their etcd or their Nodes. */
  until(condition: () => boolean): Promise<void>;
}

export interface ControlPlaneOptions extends Partial<MachineOptions> {
  readonly count?: number;
  /** Patches for the initial configuration. */
  readonly patches?: readonly object[];
  /** False leaves etcd waiting for its bootstrap. */
  readonly bootstraps?: boolean;
}

/** Runs a test with control planes whose Talos reports `running`. */
export async function withControlPlanes(
  { count = 1, patches = [], bootstraps = true, ...options }: ControlPlaneOptions,
  run: (planes: ControlPlanes) => Promise<void>,
): Promise<void> {
  const cluster = await createTestCluster();
  const installImage = `ghcr.io/siderolabs/installer:${options.talosVersion ?? "v1.12.11"}`;
  const configWith = (more: readonly object[]) =>
    encode(applyPatches(
      cluster.config("controlplane", { installImage }),
      more.map((patch) => JSON.stringify(patch)),
    ));
  const shared = createWorld();
  await withMachines(count, { ...options, world: shared }, async (server, machines) => {
    const all = machines.map((machine): TestControlPlane => {
      const connect = async (role = "os:admin") => {
        const address = await reach(machine, ({ services }) => services.apid === "Running");
        return await server.connect(address, await cluster.talosCredentials(role));
      };
      const api = async () => createClient(MachineService, await connect());
      return {
        machine,
        connect,
        api,
        dial: (port) => server.dial(machine.view().address, port),
        apply: async (...more) =>
          void await (await api()).applyConfiguration({ data: configWith(more), mode: Mode.AUTO }),
        list: async (namespace, type) => {
          const items = createClient(State, await connect()).list({ namespace, type });
          return Object.fromEntries(
            (await Array.fromAsync(items)).map((
              { resource },
            ) => [resource?.metadata?.id, resource?.spec?.yamlSpec]),
          );
        },
      };
    });
    for (const machine of machines) {
      await (await maintenanceApi(server, machine)).applyConfiguration({
        data: configWith(patches),
      });
      await reach(machine, ({ isWaitingForEtcd }) => isWaitingForEtcd);
    }
    const [[first], [world]] = [all, [...shared.clusters().values()]];
    assert.ok(first !== undefined && world !== undefined);
    const signals = [
      world.changed,
      world.nodes,
      ...machines.map((machine) => ({
        subscribe: (listener: () => void) => machine.onChange(listener),
      })),
    ];
    const until = (condition: () => boolean) =>
      untilAny(signals, condition, AbortSignal.timeout(DEADLINE_MS));
    if (bootstraps) {
      await (await first.api()).bootstrap({});
      await until(() =>
        machines.every((machine) => machine.view().stage === "running") &&
        [...world.machines].every((peer) => peer.isHealthy("etcd"))
      );
    }
    await run({ first, all, cluster, world, until });
  });
}

/** Whether all static pods of a machine serve and Talos reports it ready. */
export function isHealthy({ machine }: TestControlPlane): boolean {
  const { isReady, servingPods, stage } = machine.view();
  return stage === "running" && isReady && servingPods.length === 3;
}
