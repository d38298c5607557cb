// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes the acknowledgements of `approve`. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { ctl } from "../../../lib/base/shell.ts";
import {
  draftOf,
  listResources,
  newMetadata,
  peekResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { lossOfRisk } from "../../../resources/reasons/risk_losses.ts";
import {
  clusterOfRisk,
  ClusterRiskStatus,
  describeRisk,
  RiskAcknowledgement,
} from "../../../resources/risk/risk.ts";
import { ownsCluster, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { type Expansion, mergeExpansions } from "./expansion.ts";
import { noteOn } from "./rollout_maintenance.ts";
import {
  isUnended,
  listRollouts,
  refuse,
  type Target,
  type VerbContext,
} from "./rollout_target.ts";
import { findOrphanedCluster } from "../../../access/accounts/orphans.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";

/** Consent to one of these must name its loss, so approving a whole cluster leaves them out. */
const DATA_LOSSES: readonly string[] = ["disk", "data"];

/** The change that acknowledges a risk. */
export function acknowledgementOf(id: string, comment = ""): Change {
  const cluster = clusterOfRisk(id);
  if (cluster === undefined) {
    throw new CodedError(
      "invalidArgument",
      `Cannot accept ${JSON.stringify(id.slice(0, 100))}: it is not the ID of a risk`,
    );
  }
  const content = { labels: { [LABEL_CLUSTER]: cluster }, spec: { comment } };
  const resource = draftOf(RiskAcknowledgement, newMetadata(RiskAcknowledgement, id), content);
  return changeMessageOf({ verb: "update", resource });
}

/** Acknowledges a risk of a cluster that does not exist yet, and has the name of a deleted one. */
export function expandApproveCreation(context: VerbContext): Expansion | undefined {
  const { state, request: { target, reason } } = context;
  const id = target.replace(/-\w+$/, (hash) => hash.toLowerCase());
  const cluster = clusterOfRisk(id) ?? "";
  const isTaken = [cluster, target].some((name) => peekResource(state, Cluster, name));
  if (isTaken || findOrphanedCluster(state, cluster) === undefined) return undefined;
  context.requireOperator(cluster);
  return {
    changes: [acknowledgementOf(id, reason)],
    notes: [noteOn(cluster, `Accepts risk ${id} for the creation of cluster ${cluster}.`)],
  };
}

/** Acknowledges one risk, or those that hold a cluster's changes. */
export function expandApprove(context: VerbContext, target: Target): Expansion {
  const [{ state, request }, { id: cluster }] = [context, target.cluster.metadata];
  const risks = peekResource(state, ClusterRiskStatus, cluster)?.spec.risks ?? [];
  const accept = (id: string, message: string): Expansion => ({
    changes: [acknowledgementOf(id, request.reason)],
    notes: [noteOn(cluster, `Accepts risk ${id}: ${message}.`)],
  });
  if (target.kind === "risk") {
    const risk = risks.find(({ id }) => id === target.id);
    if (risk?.verdict === RiskVerdict.REFUSED) {
      throw refuse(context, `the harm is certain: ${describeRisk(risk)}`);
    }
    // A git source waits before it writes.
    return accept(
      target.id,
      risk?.message ?? "no stored change has it yet, so the approval waits an hour for one",
    );
  }
  const waiting = risks.filter(({ verdict }) => verdict === RiskVerdict.UNACKNOWLEDGED);
  if (waiting.length === 0) {
    if (request.selector !== "") return { changes: [] };
    throw refuse(
      context,
      `no risk of cluster "${cluster}" waits for an approval; ${adviseWithoutRisk(state, cluster)}`,
    );
  }
  // A risk belongs to the whole configuration of its machines, and not to one of several changes.
  const isOnlyRollout = target.kind === "rollouts" && target.rollouts.some(isUnended) &&
    listRollouts(state, cluster).filter(isUnended).length === 1;
  const losesData = waiting.some(({ code }) => DATA_LOSSES.includes(lossOfRisk(code).loss));
  if (!losesData && (target.kind === "cluster" || isOnlyRollout)) {
    return mergeExpansions(waiting.map(({ id, message }) => accept(id, message)));
  }
  const choices = waiting.map(({ id, message }) =>
    `\n  ${message}: ${ctl("rollout", "approve", id)}`
  ).join("");
  throw refuse(
    context,
    `${
      losesData ? "data would be lost" : "a risk may belong to another change or machine"
    }, so name each risk:${choices}`,
  );
}

function adviseWithoutRisk(state: StateView, cluster: string): string {
  const staged = listResources(state, StagedUpgrade).find(({ spec }) =>
    ownsCluster(spec, cluster) && spec.needsApproval
  );
  return staged
    ? `"${
      ctl("rollout", "approve", `fleet/${staged.metadata.id}`)
    }" starts the next wave of its staged upgrade`
    : `"${ctl("explain", "cluster", cluster)}" shows why a change waits`;
}
