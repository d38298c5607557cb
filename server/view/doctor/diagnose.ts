// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs all checks of `batuta ctl doctor` with the permissions of one caller. @module */

import { create } from "@bufbuild/protobuf";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { type Diagnosis, DiagnosisSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { EtcdBackupS3Config } from "../../../resources/backup/backup_store.ts";
import { ServerBackupStatus } from "../../../resources/backup/server_backup.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import { NotificationTarget } from "../../../resources/notifications/notifications.ts";
import { ClusterIndependence, verdictOf } from "../../../resources/risk/independence.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { locationFaultFinder } from "../explain/symptoms.ts";
import { checkNextBoot } from "./boot_check.ts";
import {
  checkControlPlanes,
  checkEtcdBackups,
  checkPauses,
  checkProtection,
  checkVersions,
} from "./cluster_checks.ts";
import { checkFailureDomains } from "./domain_check.ts";
import { checkDrains } from "./drain_check.ts";
import { checkExpiries } from "./expiry_check.ts";
import type { DoctorFacts, Finding } from "./finding.ts";
import { checkIndependence } from "./independence_check.ts";
import { checkIgnoredKeys } from "./key_check.ts";
import { checkPodBudgets } from "./pod_budget_check.ts";
import { checkProblems } from "./problem_check.ts";
import { checkNotifications, checkRecoveryKeys, checkServerBackups } from "./server_checks.ts";
import { createVersionCheck } from "./version_check.ts";
import { checkTalosSupport } from "./talos_support.ts";
import { checkLeases } from "./dhcp_check.ts";
import { checkDns } from "./dns_check.ts";
import { checkHealthChecks } from "./health_check_findings.ts";
import { checkOtherSoftware } from "./survey_check.ts";
import { checkOrphans } from "./orphan_check.ts";
import { OrphanedAccess } from "../../../resources/auth/orphaned_access.ts";
import { checkSelectors } from "./selector_check.ts";
import { checkIgnoredResources } from "./ignored_check.ts";
import { checkJoinCa } from "./join_ca_check.ts";
import { checkUnknownClusters } from "./unknown_cluster_check.ts";
import { MachineRestoreCheck } from "../../../resources/backup/restore_check.ts";

/** The checks of the server, each with the type that the caller must be able to read. */
const SERVER_CHECKS = [
  ["the server's backups", ServerBackupStatus, checkServerBackups],
  ["notification targets", NotificationTarget, checkNotifications],
  ["recovery keys", EtcdBackupS3Config, checkRecoveryKeys],
  ["orphaned access rules", OrphanedAccess, checkOrphans],
  ["machines of unknown clusters", MachineRestoreCheck, checkUnknownClusters],
] as const;

/** A check that the caller's role does not allow is named, and never counts as passed. */
export async function diagnose(given: DoctorFacts): Promise<Diagnosis> {
  const { state, readsAll } = given;
  const facts = readsAll(EtcdBackupS3Config) ? given : { ...given, configPath: undefined };
  const findings: Finding[] = [];
  const skipped: string[] = [];
  for (const [name, type, check] of SERVER_CHECKS) {
    if (readsAll(type)) findings.push(...check(facts));
    else skipped.push(name);
  }
  if (!readsAll(Cluster)) skipped.push("clusters on which you have no role");
  if (!readsAll(ClusterMachineConfigStatus)) {
    skipped.push("the next boot of machines whose configuration you may not read");
  }
  if (!readsAll(ClusterDrainStatus)) {
    skipped.push("PodDisruptionBudgets of clusters in which you are no Operator");
  }
  findings.push(
    ...checkPauses(facts),
    ...checkExpiries(facts),
    ...checkTalosSupport(facts),
    ...await checkIgnoredKeys(facts),
    ...await checkIgnoredResources(facts),
    ...checkSelectors(state),
  );
  const judgeVersions = createVersionCheck(listResources(state, OfferedTalosVersion));
  const bootsWithoutServer: Record<string, string> = {};
  for (const cluster of listResources(state, Cluster)) {
    if (cluster.metadata.phase !== "running") continue;
    const { id } = cluster.metadata;
    bootsWithoutServer[id] = verdictOf(peekResource(state, ClusterIndependence, id)?.spec);
    findings.push(
      ...checkEtcdBackups(facts, cluster),
      ...await checkNextBoot(state, id),
      ...await checkJoinCa(state, id),
      ...checkIndependence(state, cluster),
      ...checkOtherSoftware(state, id),
      ...checkHealthChecks(state, id),
      ...checkDns(state, id),
      ...checkControlPlanes(facts, cluster),
      ...checkFailureDomains(state, id),
      ...checkDrains(state, id),
      ...checkLeases(state, id),
      ...checkPauses(facts, id),
      ...checkProtection(facts, cluster),
      ...checkVersions(cluster, judgeVersions(cluster.spec)),
    );
    await longLoops.pause();
  }
  findings.unshift(...await checkProblems(facts, findings));
  findings.push(...await checkPodBudgets(facts));
  const causes = withoutBackupSymptoms(findings)
    .sort((a, b) => Number(b.isSerious) - Number(a.isSerious));
  return create(DiagnosisSchema, { findings: causes, skipped, bootsWithoutServer });
}

/** A failing location stands for the backups that it fails, and is as serious as any of them. */
function withoutBackupSymptoms(findings: readonly Finding[]): Finding[] {
  const findFault = locationFaultFinder(findings, ({ code }) => code);
  return [...Map.groupBy(findings, (one) => findFault(one) ?? one)].map(([cause, all]) => (
    { ...cause, isSerious: all.some(({ isSerious }) => isSerious) }
  ));
}
