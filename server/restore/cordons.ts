// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares the cordons of a cluster's nodes with the drains that a restored state records. @module */

import { sh } from "../../lib/base/shell.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  replaceResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import {
  DisruptionPurpose,
  MachineDisruptionSpec_Step as Step,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import type { Difference } from "./newer_versions.ts";

/** The server cannot tell a lost drain from a user's cordon, so it starts no Job on this evidence. */
const LOST_HOOKS = '; if the server drained it, the "after" Jobs of the hooks will not run, so ' +
  'undo the effects of their "before" Jobs yourself';

type Nodes = readonly { readonly name: string; readonly isUnschedulable: boolean }[];

/** The machines whose nodes are cordoned. */
export function listCordoned(state: StateView, cluster: string, nodes: Nodes): string[] {
  const cordoned = new Set(nodes.filter((node) => node.isUnschedulable).map(({ name }) => name));
  return listResources(state, ClusterMachineIdentity, { [LABEL_CLUSTER]: cluster })
    .flatMap(({ metadata, spec }) => cordoned.has(spec.nodename) ? metadata.id : []);
}

/** Whether the state records a drain that explains a machine's cordon. */
export function hasRecordedDrain(state: StateView, id: string): boolean {
  const { step, cordoned, isDrained } = peekResource(state, MachineDisruption, id)?.spec ?? {};
  return Boolean(cordoned || isDrained) || step === Step.DRAIN;
}

function isDrainedFor(state: StateView, id: string, purpose: DisruptionPurpose): boolean {
  return peekResource(state, MachineDisruption, id)?.spec.purpose === purpose &&
    hasRecordedDrain(state, id);
}

/** Whether a user's drain, or a removal that can no longer be canceled, has taken the cordon over. */
export function isCordonTakenOver(state: StateView, id: string): boolean {
  return peekResource(state, ClusterMachine, id)?.metadata.phase !== "running" ||
    isDrainedFor(state, id, DisruptionPurpose.DRAIN);
}

/** Whether a removal uses the cordon for now. If that is canceled or paused, the cordon stays. */
export function isCordonOfRemoval(state: StateView, id: string): boolean {
  return isDrainedFor(state, id, DisruptionPurpose.REMOVAL);
}

/** The message for a cordon that the restored state does not record. */
export function describeUnknownCordon(state: StateView, cluster: string, id: string): string {
  const owner = peekResource(state, Cluster, cluster)?.metadata;
  const hooks = owner && settingsOf(owner).hooks !== undefined ? LOST_HOOKS : "";
  return `machine ${id} is cordoned, and the restored state records no drain of it: ` +
    `run "${sh`batuta ctl machine uncordon ${id}`}", or confirm the cordon with "machine cordon"${hooks}`;
}

/** The nodes that were uncordoned after the backup. */
export function findLiftedCordons(
  state: StateCore,
  cluster: string,
  nodes: Nodes,
): Difference[] {
  const cordons = new Map(nodes.map(({ name, isUnschedulable }) => [name, isUnschedulable]));
  const identities = listResources(state, ClusterMachineIdentity, { [LABEL_CLUSTER]: cluster });
  return identities.flatMap(({ metadata: { id }, spec: { nodename } }): Difference[] => {
    const stored = peekResource(state, MachineDisruption, id);
    const { step = Step.QUEUED, isDrained = false } = stored?.spec ?? {};
    const uncordon = `"${sh`batuta ctl machine uncordon ${id}`}"`;
    // The disruption controller may have noticed the lost cordon first, and waits to drain again.
    const wasDrained = isDrained || step === Step.INSPECT && stored?.spec.hasSeenCordon === true;
    if (cordons.get(nodename) !== false || stored === undefined || !wasDrained) return [];
    if (stored.spec.isUncordonedEarly) return [];
    return [{
      text: `machine ${id} was uncordoned after the backup, and resuming the cluster may drain ` +
        `it again: ${uncordon} ends a requested drain`,
      record: () => {
        const present = peekResource(state, MachineDisruption, id) ?? stored;
        const spec = {
          ...present.spec,
          step: Step.INSPECT,
          isDrained: false,
          hasSeenCordon: false,
        };
        return replaceResource(state, MachineDisruption, present, { spec });
      },
    }];
  });
}
