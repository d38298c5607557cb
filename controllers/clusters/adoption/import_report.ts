// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides whether an imported cluster can be unlocked, and what that would change. @module */

import { type FactsOf, many } from "../../../lib/cosi/inputs.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { describeChanges } from "../../../resources/config/import_check.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED, LABEL_NODE_NAME } from "../../../resources/labels.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { installerOf } from "../../../talos/config/adoption/findings.ts";
import { documentsOf } from "../../config/config_text.ts";
import { imageName, isSameImage } from "../../config/image/system_image.ts";

/** The inputs of {@linkcode reportImport}. */
export const REPORT_INPUTS = {
  nodes: many(MachineSetNode, LABEL_CLUSTER),
  summaries: many(ClusterMachineStatus, LABEL_CLUSTER),
  configs: many(ClusterMachineConfig, LABEL_CLUSTER),
  statuses: many(ClusterMachineConfigStatus, LABEL_CLUSTER),
  upgrades: many(MachineUpgrade, LABEL_CLUSTER),
  rosters: many(EtcdRoster, LABEL_CLUSTER),
};

/** The fields of a ClusterImportStatus that decide on an unlock. */
export interface ImportReport {
  readonly machines: string[];
  readonly blockers: string[];
  readonly changes: string[];
}

function byId<T extends { readonly metadata: Metadata }>(list: readonly T[]): Map<string, T> {
  return new Map(list.map((each) => [each.metadata.id, each]));
}

/** Checks every machine, and that every etcd member belongs to one of them. */
export function reportImport(facts: FactsOf<typeof REPORT_INPUTS>): ImportReport {
  const report: ImportReport = { machines: [], blockers: [], changes: [] };
  const [summaries, configs] = [byId(facts.summaries), byId(facts.configs)];
  const [statuses, upgrades] = [byId(facts.statuses), byId(facts.upgrades)];
  for (const { metadata: { id } } of facts.nodes) {
    const labels = summaries.get(id)?.metadata.labels ?? {};
    const name = labels[LABEL_NODE_NAME];
    const machine = `machine ${name ?? id}`;
    const check = statuses.get(id)?.spec.importCheck;
    const { installed, target } = upgrades.get(id)?.spec ?? {};
    const isChecked = check !== undefined && check.version === configs.get(id)?.metadata.version;
    if (!(LABEL_CONNECTED in labels)) report.blockers.push(`${machine} is not connected`);
    else if (isChecked && check.error !== "") report.blockers.push(`${machine}: ${check.error}`);
    else if (!isChecked || name === undefined || installed === undefined || target === undefined) {
      report.blockers.push(`${machine} has not been checked yet`);
    } else {
      report.machines.push(id);
      if (describeChanges(check) !== "") {
        report.changes.push(`${machine} ${describeChanges(check)}`);
      }
      if (isSameImage(installed, target)) continue;
      const [from, to] = [imageName(installed, target), imageName(target, installed)];
      report.changes.push(`${machine} is upgraded from Talos ${from} to ${to}`);
    }
  }
  if (report.blockers.length === 0) report.blockers.push(...findEtcdBlockers(facts));
  return report;
}

/** Adds the installers of newly read machines. The server's configuration names another one. */
export function withInstallers(
  known: Readonly<Record<string, string>>,
  { statuses }: FactsOf<typeof REPORT_INPUTS>,
): Record<string, string> {
  const added = statuses.flatMap(({ metadata: { id }, spec }) => {
    const config = spec.redactedCurrentMachineConfig;
    if (id in known || config === "") return [];
    return [[id, installerOf(documentsOf(config) ?? [])] as const];
  });
  return { ...known, ...Object.fromEntries(added) };
}

/** After an unlock, the audit would remove a member that has no machine. */
function findEtcdBlockers({ rosters: [roster] }: FactsOf<typeof REPORT_INPUTS>): string[] {
  const { members = [], error = "" } = roster?.spec ?? {};
  if (members.length === 0 || error !== "") {
    return [`the etcd members are not known yet${error && `: ${error}`}`];
  }
  return members.filter(({ machine }) => machine === "").map(({ id, hostname }) =>
    `etcd member ${id} ${JSON.stringify(hostname)} belongs to no imported machine: ` +
    "add its machine to the cluster, or remove the member with talosctl"
  );
}
