// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares the cordons of a cluster's nodes with the drains that a restored state records. @module */

import { sh } from "../../lib/base/shell.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource, replaceResource } from "../../lib/cosi/typed.ts";
import { MachineDisruptionSpec_Step as Step } from "../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { settingsOf } from "../../resources/cluster/settings.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import type { Difference } from "./newer_versions.ts";

/** The server cannot tell a lost drain from a user's cordon, so it starts no Job on this evidence. */
const LOST_HOOKS = '; if the server drained it, the "after" Jobs of the hooks will not run, so ' +
  'undo the effects of their "before" Jobs yourself';

/** The nodes that were cordoned or uncordoned after the backup, or that a user has cordoned. */
export function findOtherCordons(
  state: StateCore,
  cluster: string,
  nodes: readonly { readonly name: string; readonly isUnschedulable: boolean }[],
): Difference[] {
  const cordons = new Map(nodes.map(({ name, isUnschedulable }) => [name, isUnschedulable]));
  const identities = listResources(state, ClusterMachineIdentity, { [LABEL_CLUSTER]: cluster });
  const owner = peekResource(state, Cluster, cluster)?.metadata;
  const hooks = owner && settingsOf(owner).hooks !== undefined ? LOST_HOOKS : "";
  return identities.flatMap(({ metadata: { id }, spec: { nodename } }): Difference[] => {
    const stored = peekResource(state, MachineDisruption, id);
    const { step = Step.QUEUED, cordoned = false, isDrained = false } = stored?.spec ?? {};
    const uncordon = `"${sh`batuta ctl machine uncordon ${id}`}"`;
    if (cordons.get(nodename) === true && !cordoned && step !== Step.DRAIN && !isDrained) {
      return [{
        text: `machine ${id} is cordoned, and the restored state records no drain of it: ` +
          `run ${uncordon}, unless it is to stay cordoned${hooks}`,
        // The budget does not count this node, and once its removal is repeated, the command is refused.
        isListedFirst: true,
      }];
    }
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
