// SPDX-License-Identifier: AGPL-3.0-or-later

/** Pairs nodes with files, runs the checks of `batuta check` on them, and finds the upgrades. @module */

import { hashText } from "../../controllers/config/config_hash.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { CheckReason } from "../../resources/reasons/check.ts";
import { RiskReason } from "../../resources/reasons/risk.ts";
import { parseDocuments } from "../../talos/config/documents.ts";
import { assembleReport, maskOf } from "../check/assemble.ts";
import { previewChange } from "../check/change/preview.ts";
import type { Proposal } from "../check/change/proposal.ts";
import { matchFiles } from "../check/rendered/match.ts";
import {
  type CheckLine,
  type CheckReport,
  type Finding,
  lineOfReason,
  linesOf,
  onEachNode,
} from "../check/report.ts";
import type { Accepted } from "./acceptance.ts";
import { withoutServerAdvice } from "./advice.ts";
import type { Notes } from "./lease.ts";
import type { ApplyNode, Inspection } from "./ports.ts";
import { listRefusals, type Refusal } from "./refusals.ts";
import {
  findInstaller,
  findKubernetesUpgrade,
  findTalosUpgrade,
  type KubernetesUpgrade,
  type PlannedNode,
  runsInstaller,
  type TalosUpgrade,
} from "./versions.ts";

export type { PlannedNode };

/** What a run does. */
export interface ApplyPlan {
  readonly nodes: readonly PlannedNode[];
  /** Identifies the files, whatever their names. */
  readonly hash: string;
  readonly talos: TalosUpgrade | undefined;
  readonly kubernetes: KubernetesUpgrade | undefined;
  /** The new Talos accepts only the new configurations, so the files go first. */
  readonly isConfigFirst: boolean;
  /** With a serious finding, the run is refused. */
  readonly report: CheckReport;
  /** Hides the secrets of the nodes and the files. The error of a component may quote them. */
  mask(text: string): string;
  /** The risks that the controllers need not hold. */
  readonly acceptedCodes: ReadonlySet<string>;
}

/** `batuta check` tells its reader to do what a run does by itself. */
const AUTOMATIC = [
  "NoReboot",
  CheckReason.EtcdRestarts.code,
  CheckReason.UpgradeFirst.code,
  CheckReason.ConfigBeforeUpgrade.code,
];

function adapted(line: CheckLine): CheckLine {
  if (line.code === CheckReason.FileWithoutNode.code) {
    const message = "no node has answered for the file, and a run installs none";
    return { ...line, status: "serious", message };
  }
  const nextStep = AUTOMATIC.includes(line.code) ? "" : withoutServerAdvice(line.nextStep);
  return { ...line, message: withoutServerAdvice(line.message), nextStep };
}

function pairNodes(nodes: readonly ApplyNode[], { rendering }: Proposal): PlannedNode[] {
  const [unreadable] = rendering?.unreadable ?? [];
  if (unreadable) throw new CodedError("invalidArgument", `Cannot read ${unreadable.problem}`);
  const matches = matchFiles(nodes, rendering?.files ?? []);
  return nodes.map((node) => {
    const [file, running] = [matches.get(node), parseDocuments(node.config)];
    const { text = node.config, documents: wanted = running } = file ?? {};
    return { ...node, running, wanted, text, hasFile: file !== undefined };
  });
}

function describeStaleInstaller(node: PlannedNode, talos: TalosUpgrade | undefined): CheckLine[] {
  const installer = findInstaller(node.wanted);
  if (!installer || runsInstaller(node, installer) || talos?.installers.has(node.id)) return [];
  return linesOf(
    "info",
    "StaleInstaller",
    `the node does not run its installer ${installer.image}, and keeps its image: only a changed installer starts an upgrade`,
  );
}

/** The run refuses only for serious findings: a broken cluster must accept the files that repair it. */
function judge(
  finding: Finding,
  refusals: readonly Refusal[],
  codes: ReadonlySet<string>,
): Finding {
  const isFinal = finding.code === CheckReason.OtherSecrets.code ||
    refusals.some(({ isFinal, code }) => isFinal && code === finding.code);
  if (isFinal) return { ...finding, status: "serious", id: "", accepted: false };
  if (finding.status !== "serious") return { ...finding, id: "" };
  return codes.has(finding.code) ? { ...finding, status: "warning", accepted: true } : finding;
}

/** @throws CodedError `invalidArgument` if a file is unusable, or none belongs to a node. */
export async function planApply(
  inspection: Inspection,
  proposal: Proposal,
  notes: Notes,
  accepted: Accepted,
): Promise<ApplyPlan> {
  const nodes = pairNodes(inspection.nodes, proposal);
  const found = [
    findTalosUpgrade(nodes, notes.talos !== undefined),
    findKubernetesUpgrade(nodes),
  ] as const;
  const talos = typeof found[0] === "string" ? undefined : found[0];
  const kubernetes = typeof found[1] === "string" ? undefined : found[1];
  const isNewVersion = nodes.some((node) => node.talosVersion !== talos?.version);
  const change = await previewChange(
    inspection.nodes,
    { ...proposal, talos: isNewVersion ? talos?.version : undefined },
    inspection.list,
  );
  const invalid = change.lines.filter(({ code }) => code === "InvalidConfigPatch")
    .flatMap((line) => line.nodes);
  const refusalsOf = new Map<PlannedNode, Refusal[]>();
  for (const node of nodes) {
    refusalsOf.set(node, await listRefusals(node, inspection, !invalid.includes(node.name)));
  }
  const isConfigFirst = change.lines.some(({ code }) =>
    code === CheckReason.ConfigBeforeUpgrade.code
  );
  const isTooMuch = isConfigFirst && kubernetes !== undefined &&
    "the files must precede the Talos upgrade, so they cannot also change the version of Kubernetes";
  const mixed = [...found, isTooMuch].filter((each) => typeof each === "string").map((message) => (
    { ...lineOfReason("serious", CheckReason.MixedVersions(message)), isFinal: true }
  ));
  // The earlier files undo an unfinished upgrade, which a server would do without an approval too.
  const isUndo =
    notes.talos !== undefined && nodes.some((node) => node.talosVersion !== notes.talos) ||
    notes.kubernetes !== undefined && kubernetes?.isRevert;
  const codes = accepted.codes.union(new Set(isUndo ? [RiskReason.UnrequestedDowngrade.code] : []));
  const own = onEachNode(
    nodes,
    (node) => [...refusalsOf.get(node) ?? [], ...describeStaleInstaller(node, talos)],
  );
  const mask = maskOf(nodes, proposal);
  const report = assembleReport({
    mask,
    nodes,
    proposal,
    sections: [
      ["files", change.files.map(adapted)],
      ["change", [...own, ...mixed, ...change.lines.map(adapted)]],
    ],
    diffs: change.diffs,
    accepted: accepted.ids,
  });
  const refusals = [...mixed, ...[...refusalsOf.values()].flat()];
  const findings = report.findings.map((finding) => judge(finding, refusals, codes));
  const texts = proposal.rendering?.files.map(({ text }) => hashText(text)) ?? [];
  return {
    nodes,
    hash: hashText(texts.sort().join()),
    talos,
    kubernetes,
    isConfigFirst,
    mask,
    report: { ...report, findings },
    acceptedCodes: codes.union(
      new Set(findings.filter((each) => each.accepted).map(({ code }) => code)),
    ),
  };
}

/** Whether the plan has any work for a node. */
export function changesNode({ talos }: ApplyPlan, { id, text, config }: PlannedNode): boolean {
  return text !== config || talos?.installers.has(id) === true;
}
