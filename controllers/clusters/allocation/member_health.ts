// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the health gate on the machines that take over from a leaving machine. @module */

import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { type Check, type Finding, mayServeApi } from "../../safety/evidence/checks.ts";
import type { HealthReader } from "../../rollout/gate/gate.ts";
import { findUnobserved } from "../../shared/observed.ts";
import type { SetMember } from "./members.ts";
import { replacementsOf } from "./replacements.ts";
import { type StabilityCheck } from "../../rollout/gate/preflight.ts";

/** A machine can take over although it fails these checks, for example for an extension service. */
const NOT_VITAL: readonly Check[] = [
  "services",
  "static-pods",
  "talos",
  "kubelet-config",
  "etcd-config",
];

/** How many replacements are checked in one reconciliation. */
const BATCH = 16;

/** The dependencies of the health checks. */
export interface Checking {
  /** The set has the cluster's etcd members. */
  readonly hasEtcd: boolean;
  readonly inspect: (id: string) => Promise<readonly Finding[]>;
  readonly checkStability: StabilityCheck;
  readonly reader: HealthReader;
  readonly signal: AbortSignal;
}

/** Adds health to the members. Nothing is checked unless a machine is about to leave. */
export async function withHealth(
  members: readonly SetMember[],
  { hasEtcd, inspect, checkStability, reader, signal }: Checking,
): Promise<readonly SetMember[]> {
  const removed = hasEtcd ? members.filter(({ membership }) => membership === "removed") : [];
  const ready = replacementsOf(members).flatMap(({ successor }) =>
    successor?.isReady ? [successor] : []
  );
  if (removed.length + ready.length === 0) return members;
  const cluster = removed[0]?.node.metadata.labels[LABEL_CLUSTER];
  const unobserved = cluster === undefined ? [] : await findUnobserved(reader, cluster);
  const leavers = new Map(
    await Promise.all(
      removed.map(async ({ id }) => [id, await inspect(id)] as const),
    ),
  );
  // Without a CNI no Node is ready, neither of the leaving machines nor of the others.
  const hasNoCni = leavers.size > 0 &&
    [...leavers.values()].every((findings) => findings.some(({ check }) => check === "node"));
  const question = { call: "takeover", tolerated: [...NOT_VITAL, ...(hasNoCni ? ["node"] : [])] };
  const successorCandidates = removed.length > 0
    ? members.filter(({ membership }) => membership !== "leaving")
    : ready.slice(0, BATCH);
  const verdicts = new Map(
    await Promise.all(
      successorCandidates.map(async ({ id }) =>
        [id, (await checkStability(id, question, reader, signal)).verdict] as const
      ),
    ),
  );
  return members.map((member) => {
    const findings = leavers.get(member.id);
    const hasSession = findings?.every((each) =>
      each.check !== "talos-api" || each.isInconclusive && !each.isUnreachable
    );
    // No other control plane can pass the health gate until a corrupt member has left.
    const isCorrupt = findings?.some((each) => each.isCorrupt) === true;
    return {
      ...member,
      healthGateReason: verdicts.get(member.id)?.reason ?? "it has not been checked yet",
      ...(findings && hasSession ? { servesApi: mayServeApi(findings) && !isCorrupt } : {}),
      // A machine that was never ready, for example without a CNI, may still serve the API.
      ...(findings && !hasSession && unobserved.includes(member.id) ? { servesApi: true } : {}),
    };
  });
}
