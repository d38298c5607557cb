// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns the actions that the server offers for an operation into previews. @module */

import { refOf } from "../../../lib/cosi/resource.ts";
import type { Operation_Action as Offer } from "../../../proto/gen/batuta/progress_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { MachineRow } from "../../core/fleet/row.ts";
import { planCalls, type Verb } from "../../core/operations/call_plan.ts";
import type { Proposal } from "../../core/preview/proposal.ts";
import { capitalize } from "../../core/text/format.ts";
import { clusterLock } from "../cluster/cluster_proposals.ts";
import { windowOpening } from "../cluster/maintenance_proposals.ts";
import { verbProposal } from "../cluster/verb_proposals.ts";

/** The kinds of actions that the pages of machines have too. */
const MACHINE_BUTTONS: Readonly<Record<string, Verb>> = {
  "uncordon": "Uncordon",
  "return-to-service": "Return to service",
  "release": "Release",
  "cancel-removal": "Cancel removal",
  "cancel-replacement": "Cancel replacement",
};

/** The label of the confirm button. */
function confirmLabelOf({ operation }: Offer): string | undefined {
  return operation && operation.verb !== "resume" ? capitalize(operation.verb) : undefined;
}

function findProposal(
  cluster: string,
  offer: Offer,
  members: readonly MachineRow[],
): Proposal | undefined {
  const { kind, label, targets, operation } = offer;
  if (operation !== undefined) {
    return verbProposal(
      operation.all ? label : `${label} in cluster ${cluster}`,
      [operation],
      confirmLabelOf(offer),
    );
  }
  const wanted = new Set(targets);
  const rows = members.filter(({ id }) => wanted.has(id));
  switch (kind) {
    case "open-window":
      return windowOpening(cluster);
    case "unlock-cluster":
      return clusterLock(cluster, false);
  }
  const verb = MACHINE_BUTTONS[kind];
  return verb && { title: label, verb, plan: (api) => planCalls(api, verb, rows, {}) };
}

/** The preview of an action, which goes on to show the cluster. An unknown kind has none. */
export function proposalOfOffer(
  cluster: string,
  offer: Offer,
  members: readonly MachineRow[],
): Proposal | undefined {
  const proposal = findProposal(cluster, offer, members);
  return proposal && {
    ...proposal,
    plan: async (api) => ({ ...await proposal.plan(api), follow: [refOf(Cluster, cluster)] }),
  };
}
