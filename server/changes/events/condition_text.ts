// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Words the findings of notifications and the other open problems as events. A finding or problem
 * that this file does not know gets a general sentence.
 *
 * @module
 */

import type { Problem, ScanFacts } from "../../../controllers/fleet/alerts/machines.ts";
import type { Scan } from "../../../controllers/fleet/alerts/scan.ts";
import { alertOf, type Finding, keyOf } from "../../../controllers/fleet/notifications/findings.ts";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { instantMs, type Ref, refOf, type ResourceType } from "../../../lib/cosi/resource.ts";
import { listResources } from "../../../lib/cosi/typed.ts";
import type { OpenCondition } from "../../../proto/gen/batuta/history_pb.ts";
import { MachineFlag } from "../../../proto/gen/batuta/view_pb.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { ServerBackupStatus } from "../../../resources/backup/server_backup.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { definitionOf, type EventName } from "../../../resources/notifications/events.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { EVENT_KINDS, type EventKind } from "../../../resources/system/event_kinds.ts";
import { type Draft, spanOf } from "./draft.ts";

/** The result of a scan. */
export type Scanned = Awaited<ReturnType<Scan>>;

/** Something that holds now, with the event of its start. */
export interface Condition extends Pick<OpenCondition, "key" | "subject" | "group" | "revision"> {
  readonly start: Omit<Draft, "timeMs">;
  /** When it happened, if it is no lasting state. */
  readonly atMs?: number | undefined;
  /** It is part of a planned change: it starts nothing, but keeps a condition open. */
  readonly isExpected?: boolean;
  /** It is recorded only if it lasts. */
  readonly isDelayed: boolean;
}

interface Words {
  readonly kind: EventKind;
  readonly start?: (finding: Finding) => string;
  /** `false` if another event tells the end. */
  readonly end?: false | ((subject: string, span: string) => string);
  /** Outside clusters and machines, the type whose readers may see it; otherwise only Admins do. */
  readonly shownWith?: ResourceType;
}

const WORDS: Readonly<Partial<Record<string, Words>>> = {
  MachineLost: {
    kind: "outage",
    start: ({ id, message }) => `${id} is ${message}`,
    end: (id, span) => `${id} is connected again after ${span}`,
  },
  ClusterUnavailable: {
    kind: "outage",
    start: ({ message }) => `The Kubernetes API is unavailable; ${message}`,
    end: (_, span) => `The Kubernetes API is available again after ${span}`,
  },
  ClusterNotReady: {
    kind: "outage",
    end: (_, span) => `The cluster is ready again after ${span}`,
  },
  ActionRequired: {
    kind: "problem",
    start: ({ id, name, problem, message }) =>
      `${parseMachineId(id) ?? name}: ${problem?.reason.message ?? message}`,
  },
  MachineRefused: { kind: "problem", start: ({ id, message }) => `Refused ${id}: ${message}` },
  MachineJoined: { kind: "machine", start: ({ id }) => `${id} registered with the server` },
  UpgradeStarted: { kind: "rollout", shownWith: StagedUpgrade },
  UpgradeFinished: { kind: "rollout", shownWith: StagedUpgrade },
  UpgradeAborted: { kind: "rollout", shownWith: StagedUpgrade },
  UpgradeFailed: { kind: "rollout", shownWith: StagedUpgrade, end: false },
  BackupFailed: { kind: "backup", end: false },
  BackupOverdue: { kind: "backup", end: false },
  ServerBackupFailed: { kind: "backup", shownWith: ServerBackupStatus, end: false },
  ServerBackupOverdue: { kind: "backup", shownWith: ServerBackupStatus, end: false },
  PatchReverted: {
    kind: "rollback",
    start: ({ name, message }) => `Reverted config patch "${name}" automatically: ${message}`,
  },
  GitDrift: { kind: "change" },
  VersionAvailable: { kind: "release", start: ({ message }) => message },
} satisfies Partial<Record<EventName, Words>>;

/** The problems that a finding or a transition tells. */
const TOLD_CODES: ReadonlySet<string | undefined> = new Set([
  MachineReason.MachineDisconnected.code,
  MachineReason.MachinePoweredOff.code,
  ClusterReason.KubernetesAPIDown.code,
  RolloutReason.PatchRolledBack.code,
]);
const TYPES = new Map(CATALOGUE.map((type) => [type.type, type]));
const OTHER_PROBLEM = "ProblemFound";

/** The role that reads a resource and its problems. */
function roleFor({ type }: Pick<Ref, "type">): string {
  const known = TYPES.get(type);
  const role = known ? permissionsOf(known).read : "Admin";
  return role === "Reader" || role === "None" ? "" : role;
}

function startOf(finding: Finding): Condition["start"] {
  const { event, cluster, id, name, message, problem } = finding;
  const { one, severity } = definitionOf(event);
  const { kind = "problem", start, shownWith } = WORDS[event] ?? {};
  const machine = parseMachineId(id) ?? "";
  const summary = one.charAt(0).toUpperCase() + one.slice(1);
  const general = `${summary}${name === cluster ? "" : ` (${name})`}${message && `: ${message}`}`;
  const ofServer = shownWith ? roleFor(shownWith) : "Admin";
  const ofCluster = event === "PatchReverted" ? "Operator" : "";
  return {
    kind,
    reason: event,
    cluster,
    machine,
    text: start?.(finding) ?? general,
    isFailure: severity !== "info",
    role: problem ? roleFor(problem.ref) : cluster === "" && machine === "" ? ofServer : ofCluster,
  };
}

function ofFinding(finding: Finding, { rows }: ScanFacts): Condition {
  const { event, id, group = "", revision = "", atMs } = finding;
  return {
    key: `${keyOf({ event, cluster: "", group })}/${id}/${atMs ?? ""}`,
    subject: id,
    group,
    revision,
    start: startOf(finding),
    atMs,
    isExpected: finding.isExpected === true && !finding.isStaged,
    // A new machine reports its host name a moment later.
    isDelayed: definitionOf(event).kind === "problem" ||
      event === "MachineJoined" && !rows.get(id)?.name,
  };
}

/** The problems that notify nobody. The machines that wait for the same thing share one event. */
function ofProblems(all: readonly Problem[]): Condition[] {
  const quiet = all.filter(({ reason: { code, severity }, ref }) =>
    severity !== "actionRequired" && !TOLD_CODES.has(code) && ref.type !== JoinRefusal.type
  );
  const subjectOf = ({ ref, wait, machine }: Problem) => wait && machine ? "" : ref.id;
  const groups = Map.groupBy(
    quiet,
    (problem) => `${problem.cluster}/${problem.reason.code}/${subjectOf(problem)}`,
  );
  return [...groups].flatMap(([key, [first, ...more]]): Condition[] => {
    if (first === undefined) return [];
    const { ref, cluster, reason: { code, message } } = first;
    const others = new Set(more.map((each) => each.ref.id).filter((id) => id !== ref.id)).size;
    const subject = others > 0 ? `${ref.id} and ${others} more` : ref.id;
    const start = {
      kind: "problem",
      reason: OTHER_PROBLEM,
      cluster,
      machine: others === 0 && parseMachineId(ref.id) || "",
      text: `${subject}: ${message}`,
      isFailure: true,
      role: roleFor(ref),
    } as const;
    return [{ key, subject: ref.id, group: code, revision: "", start, isDelayed: true }];
  });
}

/** The server restores its state before it records events. */
function ofRestores({ state }: ScanFacts): Condition[] {
  return listResources(state, RestoreCheck).map(({ metadata: { id: cluster, created } }) => {
    const [reason, atMs] = ["ServerRestored", instantMs(created)];
    const text = "The server was restored from a backup; later events of this cluster are lost";
    const start = { kind: "restore", reason, cluster, text } as const;
    const key = `${reason}/${atMs}`;
    return { key, subject: cluster, group: "", revision: "", start, atMs, isDelayed: false };
  });
}

/** All conditions of a scan. */
export function conditionsOf({ findings, facts }: Scanned): Condition[] {
  const own = [...findings.values()].flat()
    .filter(({ problem }) => !TOLD_CODES.has(problem?.reason.code));
  return [
    ...own.map((finding) => ofFinding(finding, facts)),
    ...ofProblems(facts.problems),
    ...ofRestores(facts),
  ];
}

/** The outcome of an upgrade that has ended. */
export function outcomeOf(scanned: Scanned, cluster: string, open: OpenCondition) {
  const { reason: event, subject: id, group, revision } = open;
  if (event !== "UpgradeStarted") return undefined;
  const started = { event, cluster, group, id, revision, name: id, message: "" } as const;
  const outcome = scanned.outcomeOf(alertOf([started], scanned, open.sinceMs));
  return outcome && startOf(outcome);
}

/** The event that ends a problem, unless another event tells that, or its cluster is deleted. */
export function endOf(
  { state, rows }: ScanFacts,
  cluster: string,
  { reason, subject, machine, role, text, sinceMs, ...open }: OpenCondition,
  timeMs: number,
): Draft | undefined {
  const { end } = WORDS[reason] ?? {};
  const isProblem = reason === OTHER_PROBLEM || definitionOf(reason).kind === "problem";
  const isDeleted = cluster !== "" &&
    state.peek(refOf(Cluster, cluster))?.metadata.phase !== "running";
  if (!isProblem || end === false || isDeleted) return undefined;
  const span = spanOf(timeMs - sinceMs);
  const row = rows.get(machine);
  const isGone = reason === "MachineLost" &&
    (row?.cluster !== cluster || (row.flags & MachineFlag.CONNECTED) === 0);
  return {
    kind: EVENT_KINDS.find((kind) => kind === open.kind) ?? "problem",
    reason: "Resolved",
    cluster,
    machine,
    role,
    timeMs,
    text: isGone
      ? `No longer waiting for the lost machine ${machine}, after ${span}`
      : end?.(subject, span) ?? `Resolved after ${span}: ${text}`,
  };
}
