// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the plan and the progress of staged upgrades. @module */

import { oneLine } from "../../../lib/base/words.ts";
import { printDuration } from "../../../lib/lang/duration.ts";
import { sh } from "../../../lib/base/shell.ts";
import { RiskVerdict } from "../../../proto/gen/batuta/risk_pb.ts";
import type {
  CreateStagedUpgradeReply,
  StagedCluster,
  StagedUpgradeSpec,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { printTime } from "../../../resources/maintenance/pause.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import {
  describeCounts,
  describeOrder,
  describePlan,
  describeTarget,
  phaseWordOf,
  stateWordOf,
  templateWarningOf,
} from "../../../resources/staged_upgrades/summary.ts";
import { createTable } from "../output/table.ts";
import { adviceOf } from "../../../resources/reasons/declared_remedies.ts";

function waveOf({ waves }: StagedUpgradeSpec, { wave }: StagedCluster): string {
  return wave < 0 ? "-" : `${wave + 1} (${waves[wave]?.name})`;
}

function fields(values: Readonly<Record<string, string | undefined>>): string {
  return Object.entries(values).filter(([, value]) => value)
    .map(([label, value]) => `${`${label}:`.padEnd(11)}${oneLine(value ?? "")}\n`).join("");
}

function settingsOf({ settings }: StagedUpgradeSpec): Record<string, string> {
  if (settings === undefined) return {};
  const { concurrency, soakSeconds, maxFailures, change, approval } = settings;
  return {
    Target: describeTarget(settings),
    Pace: `${concurrency} at a time, soak time ${printDuration(soakSeconds)}, ` +
      (change ? "stops at the first failure" : `failure budget ${maxFailures}`),
    Order: describeOrder(settings),
    Approval: approval.replace("-", " "),
  };
}

/** The row of a staged upgrade in `fleet list`. */
export function rowOf(name: string, spec: StagedUpgradeSpec) {
  return {
    name,
    phase: phaseWordOf(spec),
    talos: spec.settings?.talosVersion ?? "",
    kubernetes: spec.settings?.kubernetesVersion ?? "",
    change: spec.settings?.change ? describeTarget(spec.settings) : "",
    created: printTime(spec.createdMs),
    progress: describeCounts(spec),
    account: spec.account,
    code: spec.code,
    message: spec.message,
  };
}

/** The plan, with the clusters that it leaves out and those that cannot start now. */
export function formatPlan(spec: StagedUpgradeSpec): string {
  const rows = spec.clusters.map((cluster) => {
    const { name, talosVersion, kubernetesVersion, wave, message } = cluster;
    const text = wave < 0 ? `none: ${message}` : describePlan(cluster, spec.settings);
    return [waveOf(spec, cluster), name, talosVersion, kubernetesVersion, text];
  });
  const table = createTable(["WAVE", "CLUSTER", "TALOS", "KUBERNETES", "STEPS"], { bold: false });
  const head = fields({ ...settingsOf(spec), Warning: templateWarningOf(spec) });
  return `${head}\n${table.render(rows)}`;
}

/** The plan of a staged change, with the diff of its first machine, its risks and its warnings. */
export function formatChangePlan(spec: StagedUpgradeSpec, reply: CreateStagedUpgradeReply): string {
  const rows = spec.clusters.map((cluster) => [
    waveOf(spec, cluster),
    cluster.name,
    cluster.wave < 0 ? `none: ${cluster.message}` : describePlan(cluster, spec.settings),
  ]);
  const table = createTable(["WAVE", "CLUSTER", "STEPS"], { bold: false });
  const risks = reply.risks.map(({ id, message, advice, verdict }) =>
    `Risk ${id}: ${message}; ${advice}` +
    (verdict === RiskVerdict.UNACKNOWLEDGED
      ? `. Its cluster waits at its turn, unless you pass ${sh`--accept-risk ${id}`}`
      : "")
  );
  const notes = [...risks, ...reply.warnings.map((text) => `Warning: ${text}`)];
  return [fields(settingsOf(spec)), reply.diff, table.render(rows), notes.map(oneLine).join("\n")]
    .filter(Boolean).map((part) => `${part.trimEnd()}\n`).join("\n");
}

/** The text of `fleet status`. */
export function formatStatus(name: string, spec: StagedUpgradeSpec): string {
  const rows = spec.clusters.map((cluster) => [
    waveOf(spec, cluster),
    cluster.name,
    stateWordOf(cluster),
    cluster.wave < 0 ? "-" : `${cluster.step}/${cluster.steps.length}`,
    cluster.message,
  ]);
  const reason = findReason(spec.code);
  const table = createTable(["WAVE", "CLUSTER", "STATE", "STEPS", "MESSAGE"], { bold: false });
  const head = fields({
    Name: name,
    ...settingsOf(spec),
    Account: spec.account,
    Phase: phaseWordOf(spec),
    Progress: describeCounts(spec),
    Status: spec.code && `${spec.code}: ${spec.message}`,
    "Next step": reason?.severity === "progress" ? "" : adviceOf(spec.code),
  });
  return `${head}\n${table.render(rows)}`;
}
