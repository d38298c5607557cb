// SPDX-License-Identifier: AGPL-3.0-or-later

/** The resources of the risk check: acknowledgements, pending risks and the server's policy. @module */

import { sh } from "../../lib/base/shell.ts";
import { defineResource } from "../../lib/cosi/resource.ts";
import {
  ClusterRiskStatusSpecSchema,
  type Risk,
  RiskAcknowledgementSpecSchema,
  RiskPolicySpecSchema,
  RiskVerdict,
} from "../../proto/gen/batuta/risk_pb.ts";
import { writable } from "../access.ts";
import { readBy, relayedTo } from "../field_policy.ts";
import { FOR_EVERYBODY, IN_CLUSTER, OF_CLUSTER } from "../permissions.ts";

/**
 * Lets a change go ahead in spite of a risk; the ID is the risk's ID. It is deleted when the change
 * is complete or withdrawn, or after an hour if the change is never made.
 */
export const RiskAcknowledgement = defineResource({
  type: "RiskAcknowledgements.batuta.altlinux.org",
  namespace: "default",
  schema: RiskAcknowledgementSpecSchema,
  writer: "clients",
  permissions: IN_CLUSTER,
  access: writable(RiskAcknowledgementSpecSchema, {
    reader: readBy("risk.ClusterRiskStatusController"),
    fields: { comment: relayedTo("readers of the audit log") },
  }),
});

/** The risks of a cluster's pending changes; the ID is the cluster's name. */
export const ClusterRiskStatus = defineResource({
  type: "ClusterRiskStatuses.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterRiskStatusSpecSchema,
  writer: "controller",
  permissions: OF_CLUSTER,
  access: "readOnly",
});

/** The ID of the only RiskPolicy. */
export const RISK_POLICY_ID = "current";

/** The `risks` section of the server configuration. */
export const RiskPolicy = defineResource({
  type: "RiskPolicies.batuta.altlinux.org",
  namespace: "default",
  schema: RiskPolicySpecSchema,
  writer: "server/seed/seed.ts",
  permissions: FOR_EVERYBODY,
  access: "readOnly",
});

/** The number of hexadecimal digits that follow the cluster's name in a risk's ID. */
export const RISK_HASH_LENGTH = 10;

/** Precedes those digits if only an Admin may acknowledge the risk. */
export const ADMIN_MARK = "admin";

/** Whether only an Admin may acknowledge the risk with this ID. */
export function isAdminRisk(id: string): boolean {
  return id.slice(0, -RISK_HASH_LENGTH).endsWith(`-${ADMIN_MARK}`);
}

/** The cluster that a risk's ID names; `undefined` if the text is not such an ID. */
export function clusterOfRisk(id: string): string | undefined {
  return new RegExp(`^(.+)-(?:${ADMIN_MARK})?[0-9a-f]{${RISK_HASH_LENGTH}}$`).exec(id)?.[1];
}

/** The risks of a preview that must be acknowledged before its changes are written. */
export function unacknowledgedOf(preview: { readonly risks: readonly Risk[] } | undefined): Risk[] {
  return (preview?.risks ?? []).filter(({ verdict, isExisting }) =>
    verdict === RiskVerdict.UNACKNOWLEDGED && !isExisting
  );
}

/** A verdict in lower case, such as `unacknowledged`. */
export function verdictWordOf(verdict: RiskVerdict): string {
  return (RiskVerdict[verdict] ?? "refused").toLowerCase();
}

/** Says what would be lost and what to do, in the form of a reason's message. */
export function describeRisk(
  { id, message, advice, verdict }: Pick<Risk, "id" | "message" | "advice" | "verdict">,
): string {
  const alternative = verdict === RiskVerdict.UNACKNOWLEDGED
    ? `, or ${isAdminRisk(id) ? "let an Admin " : ""}run "${sh`batuta ctl rollout approve ${id}`}"`
    : "";
  return `${message}; ${advice}${alternative}`;
}
