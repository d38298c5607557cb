// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Deletion protection: refuses every write that would wipe a cluster's whole control plane.
 * `controllers/clusters/allocation/unplanned_removals.ts` protects the other machines.
 *
 * @module
 */

import { sh } from "../../lib/base/shell.ts";
import type { Metadata, Refuse, Resource } from "../../lib/cosi/resource.ts";
import type { ClusterSpecSchema, MachineSetSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE, LABEL_MACHINE_SET } from "../labels.ts";
import { Link } from "../link/link.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../risk/risk.ts";
import { annotationField, isWrite, type Rule, type RuleContext } from "../rules.ts";
import { isDetaching } from "./adoption.ts";
import { Cluster } from "./cluster.ts";
import { MachineSetNode } from "./machine_set.ts";
import { allocationOf, sizeOf } from "./set_allocation.ts";
import { SETTINGS, settingsOf } from "./settings.ts";

/** The parts of a {@linkcode RuleContext} that the protection reads. */
type Context = Pick<RuleContext, "find" | "findCommitted" | "isLeaving" | "list">;

/** Whether a cluster is protected, by its annotation or by the server's default. */
export function isProtected(
  cluster: Pick<Metadata, "annotations"> | undefined,
  policy: Resource<typeof RiskPolicy> | undefined,
): boolean {
  if (cluster === undefined) return false;
  return settingsOf(cluster).deletionProtection ?? policy?.spec.deletionProtection === true;
}

/** Whether the protection is in force. Removing an imported or detached cluster wipes nothing. */
export function protectsMachines(
  cluster: Metadata | undefined,
  policy: Resource<typeof RiskPolicy> | undefined,
): boolean {
  return cluster?.phase === "running" && !isDetaching(cluster) && isProtected(cluster, policy);
}

function unprotect(cluster: string): string {
  return `"${sh`batuta ctl cluster set ${cluster} --deletion-protection off`}"`;
}

function refuseIfProtected(name: string, subject: string, refuse: Refuse, context: Context): void {
  const policy = context.find(RiskPolicy, RISK_POLICY_ID);
  const [now, committed] = [context.find, context.findCommitted].map((find) =>
    protectsMachines(find(Cluster, name)?.metadata, policy)
  );
  if (!now && !committed) return;
  const advice = now
    ? `run ${unprotect(name)} first`
    : "turn it off in a change of its own, before this one";
  refuse(subject, `"${name}" has deletion protection; ${advice}`);
}

/** The rule of a Cluster. A write that merely omits the annotation must not end the protection. */
export const checkClusterProtection: Rule<typeof ClusterSpecSchema> = (change, refuse, context) => {
  const { metadata, stored } = change;
  if (!isWrite(change)) return refuseIfProtected(metadata.id, "the cluster", refuse, context);
  const value = settingsOf(metadata).deletionProtection;
  const policy = context.find(RiskPolicy, RISK_POLICY_ID);
  if (
    value === undefined && isProtected(stored?.metadata, policy) && !isProtected(metadata, policy)
  ) {
    refuse(
      annotationField(SETTINGS.deletionProtection.key),
      `is missing, which would end the deletion protection; add it with the value "true", or run ${
        unprotect(metadata.id)
      } first`,
    );
  }
};

/** The rule of a MachineSet: a protected control plane is not deleted, and none is scaled to zero. */
export const checkSetProtection: Rule<typeof MachineSetSpecSchema> = (change, refuse, context) => {
  const { metadata: { labels }, stored } = change;
  if (stored?.metadata.phase !== "running" || !(LABEL_CONTROL_PLANE_ROLE in labels)) return;
  const isEmptied = allocationOf(change) !== undefined && sizeOf(change) === 0 &&
    (allocationOf(stored) === undefined || sizeOf(stored) > 0);
  if (isEmptied) {
    refuse(
      "the control plane",
      'must keep at least 1 machine; to delete the cluster, use "batuta ctl cluster delete"',
    );
  }
  if (isWrite(change)) return;
  const subject = "the control plane must stay, because cluster";
  refuseIfProtected(labels[LABEL_CLUSTER] ?? "", subject, refuse, context);
};

/** Refuses to take the last control plane out of its cluster, or to unregister it. */
export function checkLastControlPlane(machine: string, refuse: Refuse, context: Context): void {
  const { labels = {}, phase } = context.find(MachineSetNode, machine)?.metadata ?? {};
  if (phase !== "running" || !(LABEL_CONTROL_PLANE_ROLE in labels)) return;
  const nodes = context.list(MachineSetNode, {
    [LABEL_MACHINE_SET]: labels[LABEL_MACHINE_SET] ?? "",
  });
  const stays = (id: string): boolean =>
    id !== machine && !context.isLeaving(MachineSetNode, id) && !context.isLeaving(Link, id);
  if (nodes.some(({ metadata }) => stays(metadata.id))) return;
  const subject = "it is the last control plane, and cluster";
  refuseIfProtected(labels[LABEL_CLUSTER] ?? "", subject, refuse, context);
}
