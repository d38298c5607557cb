// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides from the plan of a sync which clusters and resources must wait. @module */

import { createHash } from "node:crypto";
import type { Reason } from "../../../lib/base/reason.ts";
import type { ChangePlan } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { AccessPolicy } from "../../../resources/auth/access_policy.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { describeRisk, unacknowledgedOf } from "../../../resources/risk/risk.ts";
import { keyOf } from "../../../resources/templates/existing.ts";
import { type Difference, type Hold, refusalOf } from "./differences.ts";
import { describeManaged } from "./ownership.ts";

/** The commit of a sync, and the writes that the source and an Admin allow. */
export interface Permission {
  readonly commit: string;
  /** The pause of the source, or else the global one. */
  readonly pause: Reason | undefined;
  readonly allowDestructive: boolean;
  readonly confirmations: readonly string[];
}

/** Even a cluster without machines has secrets, which cannot be restored from git. */
const DESTRUCTIVE_DELETIONS: ReadonlyMap<string, string> = new Map([
  [Cluster.type, "Deletes the cluster."],
  [AccessPolicy.type, "Deletes the access policy, and with it every permission that it grants."],
]);

/** How many machines of one loss the status names. The confirmation covers all. */
const MAX_NAMES = 100;

function digestOf(value: unknown): string {
  return createHash("sha256").update(JSON.stringify(value)).digest("hex").slice(0, 12);
}

/** The ID that confirms all of these holds at once; "" if none needs a confirmation. */
export function confirmationOf(holds: readonly Pick<Hold, "confirmation">[]): string {
  const ids = holds.flatMap(({ confirmation }) => confirmation || []);
  return ids.length > 1 ? digestOf(ids) : ids[0] ?? "";
}

/**
 * Returns a hold, or `undefined`, for each difference. Refusals come first and alone, because the
 * other effects of such a plan are not final. An effect without a known cause holds back everything.
 *
 * @param plan The plan of all changes of the differences, in order.
 */
export function findHolds(
  differences: readonly Difference[],
  { preview, resources, hostnames }: ChangePlan,
  { commit, pause, allowDestructive, confirmations }: Permission,
): (Hold | undefined)[] {
  const changes = differences.flatMap((cause) =>
    cause.changes.map((change) => ({ ...change, cause }))
  );
  const causes = new Map(
    changes.flatMap(({ resource, cause }) =>
      [resource.metadata, cause].map((each) => [keyOf(each), cause] as const)
    ),
  );
  return differences.map((difference) => {
    const isOwn = (cause = difference): boolean => cause === difference;
    const { type, id, file, isRemoved, doubt, handChange } = difference;
    if (preview?.problems.length) {
      const errors = preview.problems.filter(({ change }) => isOwn(changes[change]?.cause))
        .map(({ change, text }) => ({ file, line: 0, ...changes[change]?.source, message: text }));
      return errors.length > 0 ? refusalOf(difference, errors) : undefined;
    }
    const losses = preview?.actions.filter(({ weight, ref }) =>
      weight === Weight.DATA_LOSS && isOwn(ref && causes.get(keyOf(ref)))
    ) ?? [];
    const deletion = isRemoved && DESTRUCTIVE_DELETIONS.get(type);
    const destructive = losses.map(({ ref, text, machines }) => {
      const names = machines.slice(0, MAX_NAMES).map((id) =>
        hostnames[id] ?? id
      ).join(", ");
      return `${ref?.id}: ${text}${names && ` Machines: ${names}`}`;
    });
    if (deletion) destructive.unshift(`${id}: ${deletion}`);
    if (doubt) {
      destructive.unshift(
        `${id}: Deletes ${describeManaged(difference)}, although ${doubt}.`,
      );
    }
    if (pause) return { destructive, reason: pause };
    const risks = unacknowledgedOf(preview)
      .filter(({ cluster }) => isOwn(causes.get(keyOf({ type: Cluster.type, id: cluster }))));
    if (risks.length > 0) {
      const reason = GitSourceReason.GitRiskNotAcknowledged(risks.map(describeRisk).join("; "));
      return { destructive, reason, risks: risks.map((risk) => ({ ...risk, machines: [] })) };
    }
    if (destructive.length === 0 || allowDestructive && !doubt && !handChange) return undefined;
    const confirmation = digestOf([
      commit,
      resources.filter((_, index) => isOwn(changes[index]?.cause)).map((
        { ref, diff },
      ) => [ref, diff]),
      losses.map(({ ref, count, machines }) => [ref?.id, count, machines.toSorted()]),
    ]);
    const reason = GitSourceReason.GitConfirmationRequired(describeManaged(difference));
    if (confirmations.includes(confirmation)) return undefined;
    return {
      destructive,
      confirmation,
      reason,
      wipedMachines: [...new Set(losses.flatMap(({ machines }) => machines))],
      deletesData: isRemoved || losses.some(({ machines }) => machines.length === 0),
    };
  });
}
