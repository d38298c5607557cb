// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine reboot` and `shutdown`, by the same way that `talosctl` takes. @module */

import { systemClock } from "../../base/clock.ts";
import { CodedError, codeOf, formatError } from "../../base/errors.ts";
import type { Metadata } from "../../cosi/resource.ts";
import type { State } from "../../cosi/state/state.ts";
import { findResource, findResources, selectionOf } from "../../cosi/typed.ts";
import { MachineService } from "../../proto/gen/talos/machine_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine_status.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_slots.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { findMachineHold } from "../../resources/maintenance/hold.ts";
import { type CallOptions, type Client, createClient } from "../../rpc/client.ts";
import { reasonsOfMember, stageOfMember } from "./cluster_tree.ts";
import { type ConnectOptions, withState } from "./connect.ts";
import { resolveMachine } from "./machine_name.ts";
import { readWait } from "./usage.ts";
import { InfraMachineConfig } from "../../resources/provider/infra_machine_config.ts";

interface PowerOptions extends ConnectOptions {
  readonly force?: boolean;
  readonly now?: boolean;
  readonly wait: boolean;
  readonly timeout: string;
}

type Machines = Client<typeof MachineService>;

const POLL_MS = 500;

/** Reboots a machine, and waits until it is back and, in a cluster, ready. */
export async function runMachineReboot(word: string, parsed: object): Promise<void> {
  const options = parsed as PowerOptions;
  const untilMs = Date.now() + readWait("--timeout", options.timeout);
  await withState(options, async (state, channel) => {
    const id = await resolveMachine(state, word);
    const machines = createClient(MachineService, channel);
    const before = await attempt(`reboot machine "${word}"`, async () => {
      await checkMoment(state, id, options);
      const boot = options.wait ? await readBootId(machines, id) : "";
      await machines.reboot({}, to(id));
      return boot;
    });
    console.log(`machine ${word} is rebooting`);
    if (!options.wait) return;
    for (;;) {
      await systemClock.sleep(POLL_MS);
      const lag = await findLag(state, machines, id, before);
      if (lag === undefined) return console.log(`machine ${word} is back`);
      if (Date.now() < untilMs) continue;
      throw new CodedError(
        "deadlineExceeded",
        `Machine "${word}" is not back after ${options.timeout}: ${lag}`,
      );
    }
  });
}

/** Has a machine drain its node and switch itself off. */
export async function runMachineShutdown(word: string, parsed: object): Promise<void> {
  const options = parsed as PowerOptions;
  const { force = false } = options;
  await withState(options, async (state, channel) => {
    const id = await resolveMachine(state, word);
    await attempt(`shut down machine "${word}"`, async () => {
      await checkMoment(state, id, options);
      await createClient(MachineService, channel).shutdown({ force }, to(id));
    });
    const wayBack = await findResource(state, InfraMachineConfig, id) === undefined
      ? "the server cannot switch it on again"
      : `"batuta ctl machine power-on ${word}" switches it on again`;
    console.log(`machine ${word} is shutting down; ${wayBack}`);
  });
}

/** A signature covers `nodes`, and not `node`. */
function to(id: string): CallOptions {
  return { metadata: { runtime: "Talos", nodes: id }, timeoutMs: 15_000 };
}

async function attempt<T>(action: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (cause) {
    const code = codeOf(cause) ?? "internal";
    const advice = code === "unimplemented"
      ? " (in maintenance that needs Talos 1.13; use its power switch)"
      : "";
    throw new CodedError(code, `Cannot ${action}${advice}`, { cause });
  }
}

async function checkMoment(state: State, id: string, { force, now }: PowerOptions): Promise<void> {
  const member = force === true ? undefined : await findResource(state, ClusterMachineStatus, id);
  if (member === undefined) return;
  const { labels } = member.metadata;
  if (LABEL_CONTROL_PLANE_ROLE in labels) await protectQuorum(state, member.metadata);
  if (now === true) return;
  const maintenance = await findResource(state, ClusterMaintenance, labels[LABEL_CLUSTER] ?? "");
  const hold = findMachineHold(maintenance?.spec, id, Date.now());
  if (hold === undefined) return;
  throw new CodedError("failedPrecondition", `${hold.reason}; add --now to do it all the same`);
}

/** A single control plane has no better moment to go; one of several has. */
async function protectQuorum(state: State, { id, labels }: Metadata): Promise<void> {
  // One that has its turn may look ready, and go down the next moment.
  const turns = await findResource(state, MachineSetSlots, labels[LABEL_MACHINE_SET] ?? "");
  const away = new Set(turns?.spec.slots.map(({ machine }) => machine)).add(id);
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const all =
    (await findResources(state, ClusterMachineStatus, selectionOf({ [LABEL_CLUSTER]: cluster })))
      .filter(({ metadata }) => LABEL_CONTROL_PLANE_ROLE in metadata.labels);
  const left =
    all.filter((other) => !away.has(other.metadata.id) && stageOfMember(other) === "ready").length;
  if (all.length === 1 || left > all.length / 2) return;
  throw new CodedError(
    "failedPrecondition",
    `etcd of cluster "${cluster}" would have no quorum, with ${left} of ${all.length} control ` +
      `planes ready; see "batuta ctl cluster status ${cluster}", or add --force`,
  );
}

async function readBootId(machines: Machines, id: string): Promise<string> {
  const parts = await Array.fromAsync(
    machines.read({ path: "/proc/sys/kernel/random/boot_id" }, to(id)),
  );
  return parts.map(({ bytes }) => new TextDecoder().decode(bytes)).join("");
}

/** Why a machine is not back yet. */
async function findLag(
  state: State,
  machines: Machines,
  id: string,
  before: string,
): Promise<string | undefined> {
  try {
    if (await readBootId(machines, id) === before) return "it has not gone down yet";
    const member = await findResource(state, ClusterMachineStatus, id);
    if (member === undefined || stageOfMember(member) === "ready") return undefined;
    return [stageOfMember(member), ...reasonsOfMember(member)].join(": ");
  } catch (error) {
    if (codeOf(error) === "permissionDenied" || codeOf(error) === "unauthenticated") throw error;
    return formatError(error);
  }
}
