// SPDX-License-Identifier: AGPL-3.0-or-later

/** All reason codes, for lookups and for the generated reference. @module */

import type { Reason, ReasonDefinition } from "../../lib/base/reason.ts";
import { ServerReason } from "./server.ts";
import { EngineReason } from "../../lib/cosi/reasons.ts";
import type { DeclaredRemedy } from "./advice.ts";
import { BackupReason } from "./backup.ts";
import { CheckReason } from "./check.ts";
import { ClusterReason } from "./cluster.ts";
import { ConfigReason } from "./config.ts";
import { DoctorReason } from "./doctor.ts";
import { IndependenceReason } from "./independence.ts";
import { DisruptionReason } from "./disruption.ts";
import { EncryptionReason } from "./encryption.ts";
import { EtcdReason } from "./etcd.ts";
import { JoinReason } from "./join.ts";
import { KubernetesReason } from "./kubernetes.ts";
import { MachineReason } from "./machine.ts";
import { NotificationReason } from "./notification.ts";
import { OperationReason } from "./operation.ts";
import { ProviderReason } from "./provider.ts";
import { RemovalReason } from "./removal.ts";
import { ResourceReason } from "./resource.ts";
import { RiskReason } from "./risk.ts";
import { RolloutReason } from "./rollout.ts";
import { GitSourceReason } from "./git_sources.ts";
import { StagedUpgradeReason } from "./staged_upgrade.ts";
import { UpgradeReason } from "./upgrade.ts";
import { LastingReason } from "./lasting.ts";
import { StorageReason } from "./storage.ts";

/** The documentation of a code, with its remedies. */
export interface DocumentedReason extends ReasonDefinition {
  readonly remedies?: readonly DeclaredRemedy[];
}

/** The reasons of one topic. */
export interface ReasonArea {
  readonly title: string;
  readonly reasons: readonly DocumentedReason[];
}

/** Every declared reason, by topic. */
export const REASON_AREAS: readonly ReasonArea[] = [
  area("Join requests", JoinReason),
  area("Machines", MachineReason),
  area("Lasting problems of machines", LastingReason),
  area("Clusters and machine sets", ClusterReason),
  area("Machine configuration", ConfigReason),
  area("Risky changes", RiskReason),
  area("Disk encryption", EncryptionReason),
  area("Rollouts, pauses and locks", RolloutReason),
  area("Disruption budgets and health checks", DisruptionReason),
  area("etcd", EtcdReason),
  area("Talos upgrades", UpgradeReason),
  area("Staged upgrades", StagedUpgradeReason),
  area("Notifications", NotificationReason),
  area("Draining and removing machines", RemovalReason),
  area("Scaling, auto-repair, CA rotation and Kubernetes upgrades", OperationReason),
  area("etcd backup and restore", BackupReason),
  area("Kubernetes objects", KubernetesReason),
  area("Infrastructure providers", ProviderReason),
  area("Git sources", GitSourceReason),
  area("Booting without the server", IndependenceReason),
  area("Findings of the doctor", DoctorReason),
  area("Findings of batuta check", CheckReason),
  area("Lost contact, and faults of the server", ServerReason),
  area("Storage and load of the server", StorageReason),
  area("Any resource", ResourceReason),
  area("Any controller", EngineReason),
];

const BY_CODE: ReadonlyMap<string, DocumentedReason> = new Map(
  REASON_AREAS.flatMap(({ reasons }) => reasons.map((info) => [info.code, info])),
);

function area(title: string, table: Readonly<Record<string, DocumentedReason>>): ReasonArea {
  return { title, reasons: Object.values(table) };
}

/** The documentation of a code; `undefined` for a code that this version does not know. */
export function findReason(code: string): DocumentedReason | undefined {
  return BY_CODE.get(code);
}

/** Restores a reason from a status. A missing or unknown code means `progress`. */
export function storedReason(
  code: string,
  message: string,
  subjects: readonly string[] = [],
): Reason {
  return {
    code,
    severity: findReason(code)?.severity ?? "progress",
    message,
    ...subjects.length > 0 && { subjects },
  };
}
