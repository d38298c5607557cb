// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the one machine of a cluster that gets a deferred change first, across all machine sets.
 *
 * A canary that holds a rollout slot is never replaced, unless it is locked or removed. A change that
 * breaks it therefore reaches no other machine.
 *
 * @module
 */

import type { Clock } from "../../base/clock.ts";
import { type Controller, defineController } from "../../cosi/controller.ts";
import { type FactsOf, many, one, outside } from "../../cosi/inputs.ts";
import type { Plan } from "../../cosi/plan.ts";
import { instantMs, type Resource } from "../../cosi/resource.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  Probe_Result as Result,
} from "../../proto/gen/batuta/verification_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterCanaries, ConfigVerification } from "../../resources/config/config_verification.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { keyOf, openChanges, targetOf } from "./deferred.ts";
import { Rank } from "./verification_plan.ts";

type Verification = Resource<typeof ConfigVerification>;

const INPUTS = {
  verifications: many(ConfigVerification, LABEL_CLUSTER),
  current: one(ClusterCanaries),
};

/** Limits the probe pods of changes that differ from machine to machine. */
const MAX_CANARIES = 8;

/** A control plane waits this long, in ms, so that a worker with the same change can go first. */
const WORKER_LEAD_MS = 3_000;

export function clusterCanariesController({ clock }: { readonly clock: Clock }): Controller {
  return defineController({
    name: "verification.ClusterCanariesController",
    primary: Cluster,
    inputs: { ...INPUTS, nowMs: outside(() => clock.nowMs()) },
    output: ClusterCanaries,
    keepsPrimary: false,
    plan: (_cluster, facts) => planCanaries(facts),
  });
}

/** Records what the canaries have passed, and gives each other change a canary. */
export function planCanaries(
  { verifications, current, nowMs }: FactsOf<typeof INPUTS> & { readonly nowMs: number },
): Plan<typeof ClusterCanaries> {
  const granted = new Map(current?.spec.canaries.map(({ machine, changes }) => [machine, changes]));
  const open = verifications.filter(({ spec }) => spec.phase !== Phase.PASSED);
  const wanted = new Set(open.flatMap(({ spec }) => openChanges(spec).map(keyOf)));
  if (wanted.size === 0) return { kind: "destroy", reason: "no change needs a canary" };
  const passed = new Set([
    ...current?.spec.passed ?? [],
    ...verifications.flatMap((each) => provenBy(each, granted.get(each.metadata.id) ?? [])),
  ]).intersection(wanted);
  const isEarly = ({ metadata: { id, labels, created } }: Verification): boolean =>
    LABEL_CONTROL_PLANE_ROLE in labels && !granted.has(id) &&
    Math.abs(nowMs - instantMs(created)) < WORKER_LEAD_MS;
  const scoreOf = ({ metadata: { id }, spec: { canaryRank } }: Verification): number =>
    granted.has(id) ? 2 * canaryRank + 1 : 2 * Math.min(canaryRank, Rank.BestWithoutSlot);
  const candidates = open.filter((each) => each.spec.canaryRank > 0 && !isEarly(each))
    .sort((a, b) => scoreOf(b) - scoreOf(a));
  const canaries: { machine: string; changes: string[] }[] = [];
  for (const { metadata, spec } of candidates) {
    const changes = openChanges(spec).map(keyOf).filter((key) => !passed.has(key));
    // Machines with different old values need a canary each, but never at the same time.
    const targets = changes.map(targetOf);
    const isTaken = canaries.some((each) =>
      each.changes.some((key) => targets.includes(targetOf(key)))
    );
    if (changes.length === 0 || isTaken || canaries.length >= MAX_CANARIES) continue;
    canaries.push({ machine: metadata.id, changes });
  }
  return {
    kind: "write",
    spec: { canaries, passed: [...passed].sort() },
    ...open.some(isEarly) && { retryAfterMs: WORKER_LEAD_MS },
  };
}

/**
 * A machine proves nothing with a probe that had no baseline and failed, or without its reboot.
 * Neither does one that could not start a container before the change, such as a full node.
 */
function provenBy({ spec }: Verification, granted: readonly string[]): string[] {
  const isInconclusive = spec.probes.some(({ kind, baseline, result }) =>
    (baseline !== Result.FAILED || kind === "container") && result !== Result.PASSED
  );
  if (spec.phase !== Phase.PASSED || isInconclusive) return [];
  return spec.changes.filter(({ needsReboot }) => !needsReboot || spec.bootToEnd !== "")
    .map(keyOf).filter((key) => granted.includes(key));
}
