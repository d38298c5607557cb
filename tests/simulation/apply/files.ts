// SPDX-License-Identifier: AGPL-3.0-or-later

/** The user's rendered files, and the edits that stand for the rows of the rollout table. @module */

import type { Proposal } from "../../../cli/check/change/proposal.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import { applyPatches } from "../../../talos/config/patch/patch.ts";
import { NEXT, type OperationName } from "../rollouts/operations.ts";
import { LAYOUT } from "../world/cluster.ts";
import type { Machine } from "../world/machine.ts";

/** The text of each machine's file. */
export type Files = ReadonlyMap<Machine, string>;

/** Changes one file. */
export type Edit = (text: string, machine: Machine) => string;

const INSTALLER = /(installer\/)([0-9a-f]{64}):v[\d.]+/;

/** Merges a config patch, and adds a comment, which must reach the machine too. */
export function patching(patch: string): Edit {
  return (text) => `# Rendered with a patch.\n${applyPatches(text, [patch])}`;
}

/** Changes only the files of workers. */
export function ofWorkers(edit: Edit): Edit {
  return (text, machine) => machine.isControlPlane ? text : edit(text, machine);
}

export function installing(version: string): Edit {
  return (text) => text.replace(INSTALLER, `$1$2:v${version}`);
}

/** The Talos version in a file's installer. */
export function talosOfFile(text: string): string | undefined {
  return INSTALLER.exec(text)?.[0].split(":v")[1];
}

/** A kubelet crashes with it, and the plan cannot know that. */
export const FATAL: Edit = patching(
  'machine: {kubelet: {extraArgs: {log-flush-frequency: "no-such-value"}}}',
);

/** No file can ask for a reboot, and a changed CA is refused. */
export const EDITS = {
  "inert patch": patching('machine: {nodeLabels: {a: "1"}}'),
  "plain patch": patching('machine: {sysctls: {a: "1"}}'),
  "patch that reboots": patching('machine: {udev: {rules: ["1"]}}'),
  "Talos upgrade": installing(NEXT.talos),
  "extensions": (text) => text.replace(/(?<=installer\/)[0-9a-f]{64}/, "e".repeat(64)),
  "Kubernetes upgrade": (text) => text.replaceAll(`:v${LAYOUT.kubernetes}`, `:v${NEXT.kubernetes}`),
} satisfies Partial<Record<OperationName, Edit>>;

/** The rows that files can express. */
export type Row = keyof typeof EDITS;

export const ROWS = Object.keys(EDITS) as Row[];

/** A configuration without the documents that connect a machine to a server. */
export function withoutServer(text: string): string {
  return text.split(/^---\n/m)
    .filter((document) => !/^kind: (?:SideroLink|EventSink|KmsgLog)Config$/m.test(document))
    .join("---\n");
}

/** What `--config DIR` reads. */
export function proposalOf(files: Files): Proposal {
  const rendered = [...files].map(([{ hostname, isControlPlane }, text]) => ({
    path: `${hostname}.yaml`,
    stem: hostname,
    text,
    documents: parseDocuments(text),
    role: isControlPlane ? "controlplane" as const : "worker" as const,
  }));
  return {
    rendering: { files: rendered, unreadable: [], skipped: [], hasFolder: true, secrets: [] },
    patches: [],
    talos: undefined,
    kubernetes: undefined,
    secrets: [],
  };
}
