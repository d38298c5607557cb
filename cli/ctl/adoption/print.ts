// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the plan of an adoption. @module */

import { oneLine } from "../../../base/words.ts";
import type { DerivedPatch } from "../../../talos/config/adoption/patches.ts";
import type { Finding } from "../../../talos/config/adoption/plan.ts";
import { formatContract } from "../../../talos/config/contract.ts";
import { createTable } from "../output/table.ts";
import { type Adoption, patchResourceOf } from "./resources.ts";

/** One line for each finding, with its nodes. */
export function formatFindings(findings: readonly Finding[], nodeCount: number): string {
  return findings.map(({ message, machines }) => {
    const where = machines.length === nodeCount ? "all nodes" : machines.join(", ");
    return `\n  ${oneLine(`${message} (${where})`)}`;
  }).join("");
}

function formatPatch({ name, machines }: Adoption, patch: DerivedPatch, withText: boolean): string {
  const { machineId, machineType, text, shown } = patch;
  const scope = machines.find(({ id }) => id === machineId)?.name ??
    (machineType === undefined
      ? "all nodes"
      : machineType === "worker"
      ? "workers"
      : "control planes");
  const credentials = shown === text ? "" : ", contains credentials";
  const head = `\n  ${patchResourceOf(name, patch).id} (${scope}${credentials})`;
  return withText ? `${head}\n${shown.trimEnd().replace(/^/gm, "    ")}` : head;
}

/** The plan without its blockers. The text of patches is long, so only a dry run shows it. */
export function formatAdoption(adoption: Adoption, { dryRun = false }): string {
  const { name, release, kubernetesVersion, contract, machines, patches, notes } = adoption;
  const rows = machines.map((
    { name, address, machineType, id },
  ) => [name, address, machineType, id]);
  const texts = patches.map((patch) => formatPatch(adoption, patch, dryRun));
  return [
    `Cluster ${name} with Talos ${release} and Kubernetes ${kubernetesVersion}\n` +
    `Endpoint ${adoption.endpoint}, version contract ${formatContract(contract)}`,
    createTable(["node", "address", "role", "uuid"], { bold: false }).render(rows).trimEnd(),
    `Config patches:${texts.join("") || " none"}`,
    ...(notes.length === 0 ? [] : [`Not carried over:${formatFindings(notes, machines.length)}`]),
    ...(adoption.blockers.length > 0 ? [] : [
      "Each node accepts its generated configuration without a reboot. It equals the running one,\n" +
      "apart from the settings above and the documents that connect the node to this server.",
    ]),
  ].join("\n\n") + "\n";
}
