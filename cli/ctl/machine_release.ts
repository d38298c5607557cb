// SPDX-License-Identifier: AGPL-3.0-or-later

import { CodedError } from "../../base/errors.ts";
import type { State } from "../../cosi/state/state.ts";
import { createResource, findResource } from "../../cosi/typed.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { NodeForceDestroyRequest } from "../../resources/cluster/node_force_destroy_request.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { type ConnectOptions, withState } from "./connect.ts";
import { resolveMachine } from "./machine_name.ts";

/** Ends the wait for a machine that leaves its cluster. */
export async function runMachineRelease(word: string, options: object): Promise<void> {
  await withState(options as ConnectOptions, async (state) => {
    const id = await resolveMachine(state, word);
    const cluster = await findLeft(state, id);
    if (await findResource(state, NodeForceDestroyRequest, id) === undefined) {
      await createResource(state, NodeForceDestroyRequest, id, { spec: {} });
    }
    console.log(`cluster "${cluster}" does not wait for machine ${id} any more`);
    console.log("if it comes back, it still has its configuration: wipe its disk by hand");
  });
}

/** The cluster that the machine leaves; throws for a machine that leaves none. */
async function findLeft(state: State, id: string): Promise<string> {
  const member = await findResource(state, ClusterMachine, id);
  if (member === undefined) {
    throw new CodedError("notFound", `Cannot release machine "${id}": it is in no cluster`);
  }
  const cluster = member.metadata.labels[LABEL_CLUSTER] ?? "";
  if (member.metadata.phase === "tearingDown") return cluster;
  throw new CodedError(
    "failedPrecondition",
    `Cannot release machine "${id}": it is to stay in cluster "${cluster}"; take it out first with ` +
      `"batuta ctl delete machinesetnode ${id}" or in the cluster's template`,
  );
}
