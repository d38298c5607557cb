// SPDX-License-Identifier: AGPL-3.0-or-later

/** Test helpers that start emulated machines, bring them to a state, and stop them. @module */

import assert from "node:assert/strict";
import { codeOf, type ErrorCode, formatError } from "../lib/base/errors.ts";
import { type Logger, silentLogger } from "../lib/base/log.ts";
import {
  ApplyConfigurationRequest_Mode as Mode,
  MachineService,
} from "../proto/gen/talos/machine_pb.ts";
import { type Client, createClient } from "../lib/rpc/client.ts";
import { type EmulatedMachine, type MachineView, startMachine, TASK_FAILED } from "./machine.ts";
import type { MachineOptions } from "./machine_options.ts";
import { startTestServer, type TestServer } from "./testing.ts";
import type { TestCluster } from "./testing_cluster.ts";

/** The timeout for a machine to reach a state. */
export const DEADLINE_MS = 60_000;

/** Runs a test with a server and `count` machines, and stops them afterwards. */
export async function withMachines(
  count: number,
  options: Partial<MachineOptions>,
  run: (server: TestServer, machines: EmulatedMachine[]) => Promise<void>,
): Promise<void> {
  const server = await startTestServer();
  const machines: EmulatedMachine[] = [];
  const failures: string[] = [];
  const log: Logger = {
    ...silentLogger,
    // A failed background task is restarted, so only this log line reveals the failure.
    warn: (message, { id, error } = {}) => {
      if (message === TASK_FAILED) failures.push(`${id}: ${formatError(error)}`);
    },
  };
  try {
    for (let index = 0; index < count; index++) {
      machines.push(startMachine({
        kernelArgs: server.kernelArgs,
        imageArgs: server.kernelArgs,
        bindAddress: "127.0.0.1",
        log,
        ...options,
      }));
    }
    await run(server, machines);
    assert.deepEqual(failures, []);
  } finally {
    await Promise.all(machines.map((machine) => machine.close()));
    await server.close();
  }
}

/** Like `withMachines`, with one machine. */
export function withMachine(
  options: Partial<MachineOptions>,
  run: (server: TestServer, machine: EmulatedMachine) => Promise<void>,
): Promise<void> {
  return withMachines(1, options, async (server, [machine]) => {
    if (machine !== undefined) await run(server, machine);
  });
}

/** Waits until a machine is connected and satisfies the condition. Returns its address. */
export async function reach(
  machine: EmulatedMachine,
  condition: (view: MachineView) => boolean,
): Promise<string> {
  await machine.until(
    (view) => view.address !== "" && condition(view),
    AbortSignal.timeout(DEADLINE_MS),
  );
  return machine.view().address;
}

/** The API of a machine that is in maintenance. */
export async function maintenanceApi(
  server: TestServer,
  machine: EmulatedMachine,
): Promise<Client<typeof MachineService>> {
  const address = await reach(machine, ({ stage }) => stage === "maintenance");
  return createClient(MachineService, await server.connect(address));
}

/** The API of a configured machine, for a client with a role. */
export async function configuredApi(
  server: TestServer,
  machine: EmulatedMachine,
  cluster: TestCluster,
  role = "os:admin",
): Promise<Client<typeof MachineService>> {
  const address = await reach(machine, ({ services }) => services.apid === "Running");
  const channel = await server.connect(address, await cluster.talosCredentials(role));
  return createClient(MachineService, channel);
}

/** Makes a machine a control plane that waits to be bootstrapped; returns its API. */
export async function configure(
  server: TestServer,
  machine: EmulatedMachine,
  cluster: TestCluster,
): Promise<Client<typeof MachineService>> {
  const maintenance = await maintenanceApi(server, machine);
  const data = encode(cluster.config("controlplane"));
  await maintenance.applyConfiguration({ data, mode: Mode.AUTO });
  await reach(machine, (view) => view.isWaitingForEtcd || view.services.etcd !== undefined);
  return await configuredApi(server, machine, cluster);
}

/** Whether an error has a code, for `assert.rejects`. */
export function failsWith(code: ErrorCode): (error: unknown) => boolean {
  return (error) => codeOf(error) === code;
}

/** The bytes of a text. */
export function encode(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(text);
}
