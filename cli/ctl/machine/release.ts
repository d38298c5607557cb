// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl machine release` and `cluster release`: force-remove machines whose removal is stuck. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { confirm, type ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { readHostNames } from "./name.ts";
import { type OnMachine, withMachine } from "./operations.ts";

type Member = Resource<typeof ClusterMachine>;

interface ReleaseOptions extends ConnectOptions, ConfirmOptions {
  readonly dryRun?: boolean;
  readonly loseEtcd?: boolean;
}

/** Force-removes one machine. */
export async function runMachineRelease(word: string, options: ReleaseOptions): Promise<void> {
  await withMachine(word, options, (on) => release(on, [on.machine], options));
}

/** Force-removes all disconnected machines that are being removed from a cluster. */
export async function runClusterRelease(cluster: string, options: ReleaseOptions): Promise<void> {
  await withState(options, async (state, channel) => {
    if (await findResource(state, Cluster, cluster) === undefined) {
      throw new CodedError(
        "notFound",
        `Cannot release (force-remove) machines of cluster "${cluster}": the cluster does not exist`,
      );
    }
    const disconnected: string[] = [];
    for (
      const member of await findResources(
        state,
        ClusterMachine,
        selectionOf({ [LABEL_CLUSTER]: cluster }),
      )
    ) {
      if (await isRemoved(state, member) && !await isConnected(state, member)) {
        disconnected.push(member.metadata.id);
      }
    }
    if (disconnected.length === 0) {
      console.log(`cluster "${cluster}" is not waiting for any disconnected machine`);
    }
    await release(
      { state, operations: createClient(MachineOperationService, channel) },
      disconnected,
      options,
    );
  });
}

/** Checks all machines first, so that either all are released or none. */
async function release(
  { state, operations }: Pick<OnMachine, "state" | "operations">,
  machines: readonly string[],
  options: ReleaseOptions,
): Promise<void> {
  const { dryRun, loseEtcd = false } = options;
  const names = await readHostNames(state);
  for (const machine of machines) {
    const { effects } = await operations.release({ machine, dryRun: true, loseEtcd: true });
    console.log(`releasing machine ${names.withUuid(machine)} leaves this behind:`);
    for (const line of effects) console.log(`  ${names.inText(line)}`);
    if (!dryRun) await operations.release({ machine, dryRun: true, loseEtcd });
  }
  if (dryRun || machines.length === 0) return;
  await confirm({ question: `Force-remove ${names.inText(machines.join(", "))}?` }, options);
  for (const machine of machines) {
    const cluster = (await findResource(state, ClusterMachine, machine))?.metadata
      .labels[LABEL_CLUSTER];
    await operations.release({ machine, loseEtcd });
    console.log(`cluster "${cluster}" no longer waits for machine ${names.withUuid(machine)}`);
  }
}

/** Whether the removal of the machine has started or is queued. */
async function isRemoved(state: State, { metadata: { id, phase } }: Member): Promise<boolean> {
  return phase === "tearingDown" ||
    (await findResource(state, MachineSetNode, id))?.metadata.phase === "tearingDown";
}

async function isConnected(state: State, { metadata: { id } }: Member): Promise<boolean> {
  return (await findResource(state, Machine, id))?.spec.connected === true;
}
