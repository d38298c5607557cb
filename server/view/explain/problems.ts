// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reduces explanations to their root causes, grouped and ordered by severity. @module */

import { create } from "@bufbuild/protobuf";
import {
  parseSeverity,
  type Reason,
  SEVERITIES,
  SHOW_WAIT_AFTER_MS,
} from "../../../lib/base/reason.ts";
import { shellWord } from "../../../lib/base/shell.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import { type Obstacle, ObstacleSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { Explanation, Finding } from "./explanation.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { withoutSymptoms } from "./lasting.ts";

/** A finding and the path to it from the root of its explanation. */
export interface Cause extends Finding {
  readonly ref: Ref;
  readonly path: readonly Explanation[];
}

const MAX_REFS = 20;

/** These blockers do not end by themselves within a minute. */
const LASTING: ReadonlySet<string> = new Set([
  RolloutReason.ClusterPaused,
  RolloutReason.ClusterLocked,
  RolloutReason.MachineLocked,
  RolloutReason.OutsideMaintenanceWindow,
  MachineReason.MachineDisconnected,
  MachineReason.MachinePoweredOff,
  ClusterReason.KubernetesAPIDown,
].map(({ code }) => code));

/** Whether a wait needs a person, or has blocked progress for more than a moment. */
export function isFault({ severity, code }: Omit<Reason, "message">, ageMs: number): boolean {
  if (severity !== "blocked") return severity === "actionRequired";
  return LASTING.has(code) || ageMs >= SHOW_WAIT_AFTER_MS;
}

/** The findings of an explanation, without those that only follow from others. */
export function causesOf(explanation: Explanation): Cause[] {
  const all: Cause[] = [];
  const visit = (path: readonly Explanation[], node: Explanation, ref: Ref | undefined): void => {
    const { finding, because } = node;
    const isCovered = finding?.isVague && path.some((above) => above.finding !== undefined);
    const here = [...path, node];
    const before = all.length;
    for (const child of because) visit(here, child, child.ref ?? ref);
    if (finding === undefined || ref === undefined || isCovered) return;
    const cause = { ...finding, ref, path: here };
    if (!isSummary(cause)) return void all.push(cause);
    if (all.slice(before).some(({ reason }) => rank(reason) >= rank(cause.reason))) return;
    // No finding below is urgent enough to be the cause, and their summaries add nothing.
    all.push(...all.splice(before).filter((below) => !isSummary(below)), cause);
  };
  visit([], explanation, explanation.ref);
  const worst = all.reduce(
    (high, cause) => isSummary(cause) ? high : Math.max(high, rank(cause.reason)),
    -1,
  );
  const telling = all.filter((cause) => !isSummary(cause) || rank(cause.reason) > worst);
  // Controllers copy messages from each other. Among equal messages, the wait that names a blocker
  // is the origin.
  const same = Map.groupBy(telling, ({ ref, reason }) => `${ref.id} ${reason.message}`);
  return [...same.values()].flatMap((causes) =>
    causes.toSorted((a, b) => rank(b.reason) - rank(a.reason) || blockers(b) - blockers(a)).slice(
      0,
      1,
    )
  );
}

/** Groups equal causes; the most urgent problem comes first, then the most frequent. */
export function problemsOf(all: readonly Cause[], nowMs: number): Obstacle[] {
  // That a machine is not ready adds nothing to its incident.
  const isNotReady = ({ reason }: Cause) => reason.code === MachineReason.MachineNotReady.code;
  const failed = new Set(all.flatMap((one) => one.incident && !isNotReady(one) ? one.ref.id : []));
  const telling = withoutSymptoms(all).filter((one) => !isNotReady(one) || !failed.has(one.ref.id));
  const groups = Map.groupBy(telling, ({ reason, general }) => `${reason.code} ${general}`);
  return [...groups.values()].flatMap((group) => {
    const causes = [...new Map(group.map((cause) => [cause.ref.id, cause])).values()];
    const [first, listed] = [causes[0], causes.slice(0, MAX_REFS)];
    if (first === undefined) return [];
    const { reason, general } = first;
    const isSame = causes.every((other) => other.reason.message === reason.message);
    const oldestMs = group.reduce((ms, cause) => Math.min(ms, cause.sinceMs || ms), Infinity);
    const { nextStep = "", command = "" } = findReason(reason.code) ?? {};
    const sinceMs = isFinite(oldestMs) ? Math.max(0, oldestMs) : 0;
    return create(ObstacleSchema, {
      code: reason.code,
      severity: reason.severity,
      reason: isSame ? reason.message : general,
      count: causes.length,
      refs: listed.map(({ ref }) => ref),
      since: Math.floor(sinceMs / 1000),
      attempts: group.reduce((most, { wait }) => Math.max(most, wait?.attempts ?? 0), 0),
      needsPerson: reason.severity === "actionRequired",
      isOutage: causes.some(isOutage),
      clusters: [...new Set(causes.flatMap(({ cluster }) => cluster || []))].sort(),
      isFault: isFault(reason, nowMs - sinceMs),
      nextStep: nextStep + offerCancellation(first),
      // The kernel log would lead away from the component's log.
      command: first.incident?.log.length ? "" : first.command ?? fillIn(command, first),
      ...first.incident && { incident: first.incident },
      machine: first.machine?.id ?? "",
      machineNames: listed.flatMap(({ machine }) => machine ? machine.name || machine.id : []),
      isMissing: first.path[0]?.isMissing === true,
      chain: first.path.map(({ text, ref }) => ({ text, ...ref && { ref } })),
    });
  }).sort((a, b) => rank(b) - rank(a) || b.count - a.count);
}

function isOutage({ machine, reason: { code } }: Cause): boolean {
  const ofCluster = [
    ClusterReason.KubernetesAPIDown,
    EtcdReason.EtcdNoSpace,
    EtcdReason.EtcdCorrupt,
  ];
  return ofCluster.some((each) => each.code === code) ||
    machine?.isDown === true && machine.cause?.code === code;
}

function offerCancellation({ machine }: Cause): string {
  if (!machine?.canBeKept) return "";
  return ` To cancel the removal, run \`ctl machine wipe ${machine.id} --cancel\`.`;
}

/** The urgency of a severity. */
export function rank({ severity }: Reason | Obstacle): number {
  return SEVERITIES.indexOf(parseSeverity(severity));
}

/** Whether a cause only follows from other waits. */
export function isSummary({ reason }: Cause): boolean {
  return findReason(reason.code)?.isSummary === true;
}

function blockers({ wait }: Cause): number {
  return wait?.blockers.length ?? 0;
}

/**
 * Fills in a command's placeholders. A machine is named by UUID, because it chooses its own
 * hostname.
 */
function fillIn(command: string, { machine, cluster, wait, ref }: Cause): string {
  const values: Readonly<Record<string, string | undefined>> = {
    "<machine>": machine?.id,
    "<resource>": ref.id,
    "<cluster>": cluster,
    "<configpatch>": wait?.blockers.find(({ type }) => type === ConfigPatch.type)?.id,
  };
  const words = command.split(" ");
  if (words.some((word) => Object.hasOwn(values, word) && !values[word])) return "";
  return words.map((word) => Object.hasOwn(values, word) ? shellWord(values[word] ?? "") : word)
    .join(" ");
}
