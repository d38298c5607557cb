// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds problems that require action, those of git sources and backups, and expiring keys. @module */

import { wordsOf } from "../../../lib/base/words.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import {
  SERVER_BACKUP_ID,
  serverBackupOverdueMs,
  ServerBackupStatus,
} from "../../../resources/backup/server_backup.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import type { Finding } from "../notifications/findings.ts";
import { describeLastBackup, timeOf } from "./clusters.ts";
import { type ScanFacts, withLogLine, withNames } from "./machines.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { messageInCluster } from "../../../resources/reasons/server.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";

/** A certificate or key with an end of validity. No field contains a secret. */
export interface Expiry {
  readonly kind: "tls_certificate" | "api_ca" | "cluster_ca" | "service_account_key" | "join_token";
  /** Unique within its kind and cluster. */
  readonly name: string;
  /** Empty if it belongs to the server. */
  readonly cluster: string;
  readonly expiresMs: number;
}

const TYPES = new Map(CATALOGUE.map((type) => [type.type, type]));
/** The reason codes that have their own events. */
const OWN_EVENTS: readonly string[] = [
  BackupReason.EtcdBackupFailed.code,
  BackupReason.ServerBackupFailed.code,
  StagedUpgradeReason.StagedUpgradeStopped.code,
];
const DAY_MS = 86_400_000;
/** A CA rotation must be planned. Other certificates are normally renewed 30 days early. */
const WARNING_DAYS = { authority: 90, other: 14 };
const URGENT_DAYS = 7;
/** A reminder is sent when fewer days than one of these are left. */
const REMINDER_DAYS = [30, 7, 1, 0];

/** The open problems that require action, unless they have an event of their own. */
export function problemFindings(facts: ScanFacts): Finding[] {
  return facts.problems.flatMap((problem) => {
    const { ref: { type, id }, cluster, reason, machine, wait } = problem;
    const { code, severity } = reason;
    if (severity !== "actionRequired" || OWN_EVENTS.includes(code)) return [];
    if (type === JoinRefusal.type || type === GitSource.type) return [];
    // Calls to a cluster that is down are expected to fail, and the outage has its own event.
    const status = peekResource(facts.state, ClusterStatus, cluster)?.spec;
    const isFailedCall = wait?.state === "failing" && status?.kubernetesAPIReady === false &&
      !status.controlplaneReady;
    const hasReportedCause = problem.causedBy?.reason.severity === "actionRequired";
    const isOverdue = code === RolloutReason.ProgressDeadlineExceeded.code;
    const lead = isOverdue && problem.causedBy
      ? `${messageInCluster(problem.causedBy.reason)}; `
      : "";
    const resource = id === cluster ? id : `${TYPES.get(type)?.display.displayType ?? type} ${id}`;
    const name = type === FeaturesConfig.type ? "the server" : resource;
    return {
      event: "ActionRequired",
      cluster,
      group: code,
      ...machine ? { id, name: machine.name || id } : { id: `${type}/${id}`, name },
      message: withNames(facts, lead + withLogLine(facts, id, reason)),
      problem,
      isExpected: isFailedCall || hasReportedCause,
    };
  });
}

/** Failed and overdue backups of the server itself. A running retry keeps the last error. */
export function serverBackupFindings({ state, nowMs }: ScanFacts): Finding[] {
  const status = peekResource(state, ServerBackupStatus, SERVER_BACKUP_ID);
  if (status === undefined) return [];
  const about = { id: SERVER_BACKUP_ID, name: "the server", cluster: "" };
  const { error, lastBackupTime } = status.spec;
  const findings: Finding[] = [];
  if (error !== "") findings.push({ ...about, event: "ServerBackupFailed", message: error });
  if (nowMs > serverBackupOverdueMs(status)) {
    const message = describeLastBackup(instantMs(lastBackupTime));
    findings.push({ ...about, event: "ServerBackupOverdue", message });
  }
  return findings;
}

/** Git sources that corrected drift, or that cannot sync without help. */
export function sourceFindings({ state, problems }: ScanFacts): Finding[] {
  return listResources(state, GitSourceStatus).flatMap(({ metadata: { id }, spec }) => {
    const clusters = spec.inventory.filter(({ type }) => type === Cluster.type).map(({ id }) => id);
    const about = {
      id: `${GitSourceStatus.type}/${id}`,
      name: `git source ${id}`,
      cluster: "",
      clusters,
    };
    const findings: Finding[] = [];
    if (spec.driftMs > 0) {
      findings.push({
        ...about,
        event: "GitDrift",
        message: spec.drift.join(", "),
        atMs: spec.driftMs,
      });
    }
    // A git server that stays unreachable needs attention too.
    if ((findReason(spec.code)?.severity ?? "progress") !== "progress") {
      const problem = problems.find(({ ref }) => ref.type === GitSource.type && ref.id === id);
      findings.push({
        ...about,
        ...problem && { problem },
        event: "ActionRequired",
        group: spec.code,
        message: spec.message,
      });
    }
    return findings;
  });
}

/** Certificates and keys that expire soon or have expired. */
export function expiryFindings(expiries: readonly Expiry[], nowMs: number): Finding[] {
  return expiries.flatMap(({ kind, name, cluster, expiresMs }): Finding[] => {
    const leftDays = (expiresMs - nowMs) / DAY_MS;
    const isAuthority = kind === "api_ca" || kind === "cluster_ca";
    if (leftDays > WARNING_DAYS[isAuthority ? "authority" : "other"]) return [];
    const noun = wordsOf(kind).replace(/\b(?:tls|api|ca)\b/g, (word) => word.toUpperCase());
    return [{
      event: "CredentialExpiring",
      cluster,
      id: `${kind}/${name}`,
      name: `${noun} ${name}`,
      message: `${leftDays > 0 ? "expires" : "expired"} at ${timeOf(expiresMs)}`,
      revision: String(REMINDER_DAYS.filter((days) => leftDays <= days).length),
    }];
  });
}

/** Whether an expiry is a serious finding, and no longer a warning. */
export function isExpiryUrgent({ expiresMs }: Expiry, nowMs: number): boolean {
  return expiresMs - nowMs < URGENT_DAYS * DAY_MS;
}
