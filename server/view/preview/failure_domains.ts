// SPDX-License-Identifier: AGPL-3.0-or-later

/** Warns of a change that leaves etcd's quorum to one failure domain. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { describeQuorumDomain } from "../../../controllers/safety/etcd/quorum_domain.ts";
import {
  changesToTypes,
  type Effect,
  metadataBeforeAndAfter,
  type PreviewContext,
} from "./context.ts";

/** Warns if the control planes or the setting change. Expects the new members in the overlay. */
export function predictDomainLoss(context: PreviewContext, moves: readonly Effect[]): Effect[] {
  const { before, after } = context;
  const labelIn = (state: StateView, id: string) =>
    settingsOf(state.peek(refOf(Cluster, id))?.metadata).failureDomain;
  const isPlane = (id: string) =>
    metadataBeforeAndAfter(context, refOf(MachineSetNode, id)).some(isControlPlane);
  const clusters = new Set([
    ...changesToTypes(context, Cluster).map(({ ref }) => ref.id)
      .filter((id) => labelIn(before, id) !== labelIn(after, id)),
    ...moves.filter(({ machines }) => machines?.some(isPlane)).map(({ ref }) => ref.id),
  ]);
  return [...clusters].flatMap((id) => {
    const message = describeQuorumDomain(after, id);
    if (message === undefined) return [];
    return { ref: refOf(Cluster, id), text: `${message.replace(/^t/, "T")}.` };
  });
}
