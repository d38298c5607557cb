// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats the plan of an adoption. @module */

import { oneLine } from "../../../lib/base/words.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import type { DerivedPatch } from "../../../talos/config/adoption/patches.ts";
import type { Finding } from "../../../talos/config/adoption/plan.ts";
import { formatContract } from "../../../talos/config/contract.ts";
import { createTable } from "../output/table.ts";
import { type Adoption, fileResourceOf, patchResourceOf } from "./resources.ts";

/** One line for each finding, with its nodes. */
export function formatFindings(findings: readonly Finding[], nodeCount: number): string {
  return findings.map(({ message, machines }) => {
    const where = machines.length === nodeCount ? "all nodes" : machines.join(", ");
    return `\n  ${oneLine(`${message} (${where})`)}`;
  }).join("");
}

/** What each value of `--pod-admin` means. */
export const POD_ADMIN = {
  keep: "they can still read the cluster's keys, and upgrade or reset nodes without the server; " +
    "so can everyone who may run a pod there",
  remove: "they lose the role after the unlock, without a reboot, and keep their other roles; " +
    "the server may drain one node to test that change; " +
    "in-cluster upgrade tools stop working, and the server does the upgrades",
};

/** Says which pods have the role `os:admin`. */
export function describePodAdmin(namespaces: readonly string[]): string {
  return `pods in ${
    namespaces.join(", ") || "no namespace"
  } have the role os:admin in the Talos API`;
}

function scopeOf(
  { machines }: Adoption,
  { machineId, machineType }: Pick<DerivedPatch, "machineId" | "machineType">,
): string {
  const role = machineType === "worker" ? "workers" : machineType && "control planes";
  return machines.find(({ id }) => id === machineId)?.name ?? role ?? "all nodes";
}

/** The sections about settings and secrets. */
export function formatSettings(adoption: Adoption): string[] {
  const { settings, secrets, podAdmin, podAdminChoice: choice } = adoption;
  const lines = settings.map((setting) => {
    const { name, items } = setting;
    const label = name === "extensions" ? name : SETTINGS[name].key.replace(/.*\//, "");
    return `${label} (${scopeOf(adoption, setting)}): ${
      items.join(" ").replace(/\s+/g, " ").trim()
    }`;
  });
  if (podAdmin && (choice === "keep" || choice === "remove")) {
    lines.push(`pod-admin ${choice}: ${describePodAdmin(podAdmin)}; ${POD_ADMIN[choice]}`);
  }
  const sections = {
    "Files that are not kept, whose settings are derived": adoption.skippedFiles ?? [],
    "Settings": lines,
    "Credentials, stored as write-only secrets": [...secrets.keys()],
  };
  return Object.entries(sections).filter(([, items]) => items.length > 0).map(([title, items]) =>
    `${title}:${items.map((item) => `\n  ${oneLine(item)}`).join("")}`
  );
}

function formatPatch(adoption: Adoption, patch: DerivedPatch, withText: boolean): string {
  const { stored, shown } = patch;
  const credentials = shown === stored ? "" : ", contains credentials that cannot be secrets";
  const { id } = patchResourceOf(adoption.name, patch);
  const head = `\n  ${id} (${scopeOf(adoption, patch)}${credentials})`;
  return withText ? `${head}\n${shown.trimEnd().replace(/^/gm, "    ")}` : head;
}

/** The plan without its blockers. The text of patches is long, so only a dry run shows it. */
export function formatAdoption(adoption: Adoption, { dryRun = false }): string {
  const { name, release, kubernetesVersion, contract, machines, patches, notes } = adoption;
  const rows = machines.map((
    { name, address, machineType, id },
  ) => [name, address, machineType, id]);
  const texts = [
    ...adoption.given.map((patch) =>
      `\n  ${fileResourceOf(name, patch).id} (${scopeOf(adoption, patch)}, your file)`
    ),
    ...patches.map((patch) => formatPatch(adoption, patch, dryRun)),
  ];
  return [
    `Cluster ${name} with Talos ${release} and Kubernetes ${kubernetesVersion}\n` +
    `Endpoint ${adoption.endpoint}, version contract ${formatContract(contract)}`,
    createTable(["node", "address", "role", "uuid"], { bold: false }).render(rows).trimEnd(),
    `Config patches:${texts.join("") || " none"}`,
    ...formatSettings(adoption),
    ...(notes.length === 0 ? [] : [`Not carried over:${formatFindings(notes, machines.length)}`]),
    ...(adoption.blockers.length > 0 ? [] : [
      "Each node accepts its generated configuration without a reboot. It equals the running one,\n" +
      "apart from the settings above and the documents that connect the node to this server.",
    ]),
  ].join("\n\n") + "\n";
}
