// SPDX-License-Identifier: AGPL-3.0-or-later

/** Collects all findings from the state. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";
import { type Finding, keyOf, type Observation } from "../notifications/findings.ts";
import { backupFindings, healthFindings, revertFindings, versionFindings } from "./clusters.ts";
import { checkMachines, joinedMachines, refusedMachines, type ScanFacts } from "./machines.ts";
import {
  type Expiry,
  expiryFindings,
  problemFindings,
  serverBackupFindings,
  sourceFindings,
} from "./server.ts";
import { stagedFindings, upgradeFindings, upgradeOutcome } from "./upgrades.ts";

/** Scans the state. Machines that joined at or before `joinedAfterMs` are left out. */
export type Scan = (joinedAfterMs: number) => Promise<Observation & { readonly facts: ScanFacts }>;

export interface ScanOptions {
  readonly state: StateView;
  /** Leases the server's machine table. */
  readonly fleet: () => Disposable & { refresh(): Promise<ScanFacts["rows"]> };
  readonly problems: () => Promise<ScanFacts["problems"]>;
  readonly expiries: () => readonly Expiry[];
  readonly clock: Pick<Clock, "nowMs">;
}

/** The targets share a scan that is younger than this. */
const SHARE_MS = 500;
/** Reading the expiries opens files and decodes all keys. */
const EXPIRY_INTERVAL_MS = 60_000;
const SYSTEM_LABEL = /^(?:omni\.sidero\.dev|batuta\.altlinux\.org)\//;
/** The reason codes that an UpgradeFailed event replaces. */
const FAILED_UPGRADE_CODES: ReadonlySet<string | undefined> = new Set([
  MachineReason.MachineNotUpgraded.code,
  UpgradeReason.TalosUpgradeFailed.code,
  OperationReason.KubernetesUpgradeFailed.code,
]);

/** Creates the scan. The machine table stays between scans, and updates only changed machines. */
export function createScan({ state, fleet, problems, expiries, clock }: ScanOptions): Scan {
  let known = { atMs: -Infinity, expiries: [] as readonly Expiry[] };
  let last: { atMs: number; result: ReturnType<typeof scan> } | undefined;
  const scan = async () => {
    const lease = fleet();
    const rows = await lease.refresh().finally(() => lease[Symbol.dispose]());
    const facts = { state, rows, problems: await problems(), nowMs: clock.nowMs() };
    const { nowMs } = facts;
    if (Math.abs(nowMs - known.atMs) >= EXPIRY_INTERVAL_MS) {
      known = { atMs: nowMs, expiries: expiries() };
    }
    const all = [
      ...await checkClusters(facts),
      ...refusedMachines(facts),
      ...revertFindings(facts),
      ...sourceFindings(facts),
      ...serverBackupFindings(facts),
      ...expiryFindings(known.expiries, nowMs),
    ];
    return { facts, all: withCauses(all, facts) };
  };
  return async (joinedAfterMs) => {
    const atMs = clock.nowMs();
    if (!last || Math.abs(atMs - last.atMs) >= SHARE_MS) last = { atMs, result: scan() };
    const { facts, all } = await last.result;
    return {
      facts,
      nowMs: facts.nowMs,
      findings: Map.groupBy(all.concat(joinedMachines(facts, joinedAfterMs)), keyOf),
      labelsOf: (cluster) =>
        Object.fromEntries(
          Object.entries(state.peek(refOf(Cluster, cluster))?.metadata.labels ?? {})
            .filter(([key]) => !SYSTEM_LABEL.test(key)),
        ),
      outcomeOf: (started) => upgradeOutcome(facts, started),
    };
  };
}

/** Marks the findings that report the leading problem of their cluster. */
function withCauses(all: readonly Finding[], { problems }: ScanFacts): Finding[] {
  const leading = problems.filter(({ isLeading }) => isLeading);
  const ids = new Set(leading.map(({ ref }) => ref.id));
  const codes = new Map(leading.map(({ cluster, reason }) => [cluster, reason.code]));
  const isCause = ({ event, cluster, id, group }: Finding): boolean => {
    const code = codes.get(cluster);
    if (code === undefined) return false;
    if (event === "MachineLost" || event === "MachineRefused") return ids.has(id);
    if (event === "UpgradeFailed") return FAILED_UPGRADE_CODES.has(code);
    if (event === "BackupFailed") return code === BackupReason.EtcdBackupFailed.code;
    return event === "ActionRequired" && group === code;
  };
  return all.map((finding) => isCause(finding) ? { ...finding, isCause: true } : finding);
}

/** The findings of clusters, machines and waits, without those that repeat another. */
async function checkClusters(facts: ScanFacts): Promise<Finding[]> {
  const { findings, outages } = await checkMachines(facts);
  const staged = stagedFindings(facts);
  const stagedClusters = new Set(staged.flatMap(({ clusters = [] }) => clusters));
  for (const [step, cluster] of listResources(facts.state, Cluster).entries()) {
    const { id, phase } = cluster.metadata;
    if (phase !== "running") continue;
    const pause = longLoops.step(step);
    if (pause !== undefined) await pause;
    findings.push(
      ...healthFindings(facts, cluster, outages.get(id)),
      ...backupFindings(facts, cluster),
      ...upgradeFindings(facts, cluster, stagedClusters.has(id)),
      ...versionFindings(facts, cluster),
    );
  }
  const failed = new Set(
    findings.flatMap(({ event, cluster }) => event === "UpgradeFailed" ? cluster : []),
  );
  return [...findings, ...problemFindings(facts), ...staged]
    .filter(({ cluster, group }) => !FAILED_UPGRADE_CODES.has(group) || !failed.has(cluster));
}
