// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates a ClusterMaintenance, so that controllers can parse its schedules and durations without
 * errors.
 *
 * @module
 */

import type { DescMessage } from "@bufbuild/protobuf";
import { type Timestamp, timestampMs } from "@bufbuild/protobuf/wkt";
import type { Refuse } from "../../lib/cosi/resource.ts";
import { findCronProblem, isTimeZone } from "../../lib/lang/cron.ts";
import { PROBE_KINDS } from "../../lib/lang/probe_kinds.ts";
import { parseDuration } from "../../lib/lang/duration.ts";
import type {
  ClusterMaintenanceSpec,
  ClusterMaintenanceSpecSchema,
  MaintenancePause,
} from "../../proto/gen/batuta/maintenance_pb.ts";
import { Cluster } from "../cluster/cluster.ts";
import { MachineSetNode } from "../cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../labels.ts";
import { defineRules, onWrite, type Rule } from "../rules.ts";
import {
  ClusterMaintenance,
  ClusterRolloutControl,
  GLOBAL_PAUSE_ID,
  GlobalPause,
} from "./cluster_maintenance.ts";
import { printTime } from "./pause.ts";
import { checkRestorePause } from "./restore_pause.ts";

type MaintenanceRule = Rule<typeof ClusterMaintenanceSpecSchema>;

/** Maintenance windows of a cluster. @limit Clusters */
const MAX_WINDOWS = 16;
const MAX_EXCEPTIONS = 100;
const MAX_ROLLOUT_CONTROLS = 1_000;
const MAX_REASON_LENGTH = 200;
const LAST_YEAR = 2999;

function checkDuration(
  field: string,
  text: string,
  [least, most]: readonly [string, string],
  refuse: Refuse,
): void {
  const secondsOf = (duration: string): number => parseDuration(duration) ?? NaN;
  if (secondsOf(text) >= secondsOf(least) && secondsOf(text) <= secondsOf(most)) return;
  refuse(
    field,
    `must be a duration from ${least} to ${most}, in h, m and s or in whole days`,
    text,
  );
}

function checkTime(field: string, time: Timestamp | undefined, refuse: Refuse): void {
  const ms = Number(time?.seconds ?? 0) * 1000;
  if (ms >= 0 && ms < Date.UTC(LAST_YEAR + 1)) return;
  refuse(field, `must be in the years 1970 to ${LAST_YEAR}`);
}

const checkWindows: MaintenanceRule = ({ spec: { windows, openUntil } }, refuse) => {
  checkTime("spec.openUntil", openUntil, refuse);
  if (windows.length > MAX_WINDOWS) {
    return refuse("spec.windows", `must be at most ${MAX_WINDOWS}`, windows.length);
  }
  windows.forEach(({ cron, duration, timeZone }, index) => {
    const field = `spec.windows[${index}]`;
    const problem = findCronProblem(cron);
    if (problem !== undefined) refuse(`${field}.cron`, problem, cron.slice(0, 80));
    checkDuration(`${field}.duration`, duration, ["1m", "744h"], refuse);
    if (isTimeZone(timeZone.trim() || "UTC")) return;
    refuse(`${field}.timeZone`, "must be a time zone such as Europe/Berlin or UTC", timeZone);
  });
};

/** Why a text cannot be part of the status messages that are printed on terminals. */
export function findHoldTextProblem(text: string): string | undefined {
  if (text.length <= MAX_REASON_LENGTH && !/\p{Cc}/u.test(text)) return undefined;
  return `must be one line of at most ${MAX_REASON_LENGTH} characters`;
}

/** Why a user cannot pause with this reason and end. */
export function findPauseProblem(
  { reason, until }: Pick<MaintenancePause, "reason" | "until">,
  nowMs: number,
): string | undefined {
  if (until && timestampMs(until) <= nowMs) {
    return `the pause would end before the server's time, ${printTime(nowMs)}`;
  }
  if (until && !(timestampMs(until) < Date.UTC(LAST_YEAR + 1))) {
    return `the pause must end by the year ${LAST_YEAR}`;
  }
  const ofReason = findHoldTextProblem(reason);
  return ofReason && `the reason ${ofReason}`;
}

function checkPause(field: string, pause: MaintenancePause | undefined, refuse: Refuse): void {
  if (pause === undefined) return;
  checkTime(`${field}.until`, pause.until, refuse);
  for (const name of ["reason", "author"] as const) {
    const problem = findHoldTextProblem(pause[name]);
    if (problem !== undefined) refuse(`${field}.${name}`, problem);
  }
}

/** Checks the pause of anything but a cluster. */
export function checkPauseWithoutExceptions(
  field: string,
  pause: MaintenancePause | undefined,
  refuse: Refuse,
): void {
  checkPause(field, pause, refuse);
  if (pause?.except.length) refuse(`${field}.except`, "is allowed only in the pause of a cluster");
}

/** Checks the fields that say how a change is tested. */
export function checkTestSettings(
  { networkTrial, controlPlaneWatch, skippedProbes }: Pick<
    ClusterMaintenanceSpec,
    "networkTrial" | "controlPlaneWatch" | "skippedProbes"
  >,
  refuse: Refuse,
): void {
  if (networkTrial !== "" && parseDuration(networkTrial) !== 0) {
    checkDuration("spec.networkTrial", networkTrial, ["5s", "30m"], refuse);
  }
  if (controlPlaneWatch !== "") {
    checkDuration("spec.controlPlaneWatch", controlPlaneWatch, ["0s", "10m"], refuse);
  }
  const unknown = skippedProbes.find((name) => !PROBE_KINDS.some((kind) => kind === name));
  if (unknown === undefined) return;
  refuse(
    "spec.skippedProbes",
    `has ${JSON.stringify(unknown.slice(0, 40))}; the probes are ${PROBE_KINDS.join(", ")}`,
  );
}

const checkRepair: MaintenanceRule = ({ spec: { repair } }, refuse) => {
  if (repair === undefined) return;
  checkDuration("spec.repair.after", repair.after, ["1s", "744h"], refuse);
  if (repair.replaceAfter === "") return;
  checkDuration("spec.repair.replaceAfter", repair.replaceAfter, ["1s", "744h"], refuse);
};

const checkExceptions: MaintenanceRule = ({ metadata, spec, stored }, refuse, context) => {
  const { except = [] } = spec.pause ?? {};
  if (except.length > MAX_EXCEPTIONS) {
    return refuse("spec.pause.except", `must be at most ${MAX_EXCEPTIONS} machines`, except.length);
  }
  for (const id of except) {
    // An exempt machine that has since left the cluster must not block other edits.
    if (stored?.spec.pause?.except.includes(id)) continue;
    if (context.find(MachineSetNode, id)?.metadata.labels[LABEL_CLUSTER] === metadata.id) continue;
    refuse("spec.pause.except", "must contain UUIDs of this cluster's machines, in lower case", id);
  }
};

function checkCluster<S extends DescMessage>(
  ...[{ verb, metadata: { id } }, refuse, context]: Parameters<Rule<S>>
): void {
  if (verb !== "create" || context.find(Cluster, id)?.metadata.phase === "running") return;
  refuse("metadata.id", "must be the name of a cluster that is not being removed", id);
}

/** Rules of a ClusterMaintenance. */
export const clusterMaintenanceRules = defineRules({
  type: ClusterMaintenance,
  form: [
    onWrite(checkWindows),
    onWrite(({ spec }, refuse) => checkPause("spec.pause", spec.pause, refuse)),
    onWrite(({ spec }, refuse) => checkTestSettings(spec, refuse)),
    onWrite(checkRepair),
  ],
  meaning: [checkCluster, onWrite(checkExceptions), checkRestorePause],
});

/** Rules of a ClusterRolloutControl. */
export const rolloutControlRules = defineRules({
  type: ClusterRolloutControl,
  form: [
    onWrite(({ spec: { rollouts } }, refuse) => {
      if (rollouts.length > MAX_ROLLOUT_CONTROLS) {
        return refuse("spec.rollouts", `must be at most ${MAX_ROLLOUT_CONTROLS}`, rollouts.length);
      }
      rollouts.forEach(({ pause }, index) =>
        checkPauseWithoutExceptions(`spec.rollouts[${index}].pause`, pause, refuse)
      );
    }),
  ],
  meaning: [checkCluster],
});

/** Rules of the GlobalPause. */
export const globalPauseRules = defineRules({
  type: GlobalPause,
  form: [
    onWrite(({ metadata: { id }, spec: { pause } }, refuse) => {
      if (id !== GLOBAL_PAUSE_ID) refuse("metadata.id", `must be "${GLOBAL_PAUSE_ID}"`, id);
      if (pause === undefined) refuse("spec.pause", "is required; delete the resource to resume");
      checkPauseWithoutExceptions("spec.pause", pause, refuse);
    }),
  ],
  meaning: [],
});
