// SPDX-License-Identifier: AGPL-3.0-or-later

/** Previews a proposed change: first its configurations, then Talos, then Kubernetes. @module */

import { listConfigErrors } from "../../../talos/config/validate/validate.ts";
import { encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { diffMasked } from "../../../talos/config/mask.ts";
import type { LiveCluster } from "../live_cluster.ts";
import { whyConfigUnread } from "../node_config.ts";
import { pairWithFiles } from "../rendered/pairs.ts";
import { type CheckLine, linesOf, type NodeDiff, notChecked, onEachNode } from "../report.ts";
import { concealedConfig, writeOnlyValuesOf } from "../secrets.ts";
import { linesOnTalos } from "../unknown_talos.ts";
import { type ChangedNode, type KnownNode, sortedLike, unchanged } from "./changed_node.ts";
import { identityOf, writtenValuesOf } from "./identity.ts";
import { withPatches } from "./patches.ts";
import type { Proposal } from "./proposal.ts";
import { reportUpgradeNotes } from "./upgrade_notes.ts";
import { reportRisks } from "./risks.ts";
import {
  readKubernetesVersions,
  renderedKubernetesVersions,
  reportKubernetesUpgrade,
  reportTalosUpgrade,
  withKubernetesVersion,
} from "./upgrades.ts";

export interface ProposalPreview {
  readonly lines: readonly CheckLine[];
  /** How the rendered files and the nodes match. */
  readonly files: readonly CheckLine[];
  readonly diffs: readonly NodeDiff[];
}

const ONLY_HIDDEN = "@@ -1 +1 @@ only values change that may be secrets, and are not shown\n";

/** Certificates are hidden too, because a document writes them in another encoding. */
function diffOf(config: string, wanted: string, secrets: readonly string[]): string {
  const own = [config, wanted].flatMap((text) => writtenValuesOf(identityOf(text)));
  const hidden = [...secrets, ...writeOnlyValuesOf(config), ...own];
  const running = loadConfig(config);
  const [before = "", after = ""] = [running, loadConfig(wanted)]
    .map((model) => encodeConfig(concealedConfig(sortedLike(model, running), hidden)));
  return diffMasked(before, after) || ONLY_HIDDEN;
}

function listDiffs(nodes: readonly ChangedNode[], { kubernetes, secrets }: Proposal): NodeDiff[] {
  const groups = new Map<string, { diff: string; nodes: string[] }>();
  for (const { name, config, wanted } of nodes.filter(({ errors }) => errors.length === 0)) {
    const final = kubernetes === undefined ? wanted : withKubernetesVersion(wanted, kubernetes);
    if (final === config) continue;
    const diff = diffOf(config, final, secrets);
    const key = diff.match(/^[+-].*/gm)?.join("\n") ?? diff;
    groups.getOrInsert(key, { diff, nodes: [] }).nodes.push(name);
  }
  return [...groups.values()];
}

function whyUnread(node: KnownNode): string | undefined {
  const cause = whyConfigUnread(node);
  if (cause === undefined || node.live !== undefined) return cause;
  return `the base is invalid: ${listConfigErrors(node.config, node.talosVersion)[0] ?? cause}`;
}

function changeNodes(
  known: readonly KnownNode[],
  proposal: Proposal,
): { readonly nodes: readonly ChangedNode[]; readonly files: readonly CheckLine[] } {
  const { patches, rendering, talos, runningTalos, kubernetes } = proposal;
  const editsConfig = patches.length > 0 || rendering !== undefined || kubernetes !== undefined;
  const change = (node: KnownNode, config?: string, target = talos): ChangedNode => {
    if (!editsConfig) return unchanged(node, target);
    const unread = whyUnread(node);
    return unread === undefined
      ? withPatches(node, config ?? node.config, patches, target)
      : unchanged(node, target, [notChecked("the configuration's diff and risks", unread)]);
  };
  return rendering === undefined
    ? { nodes: known.map((node) => change(node)), files: [] }
    : pairWithFiles(known, rendering, { talos, runningTalos, change });
}

/** @param list Absent without a cluster. */
export async function previewChange(
  known: readonly KnownNode[],
  proposal: Proposal,
  list: LiveCluster["list"] | undefined,
): Promise<ProposalPreview> {
  const { nodes: all, files } = changeNodes(known, proposal);
  const nodes = all.filter(({ isNew }) => !isNew);
  const running = await readKubernetesVersions(nodes, list);
  const unpatched = proposal.patches.length === 0
    ? []
    : nodes.filter(({ config, wanted, errors }) => wanted === config && errors.length === 0);
  const lines = [
    ...onEachNode(all, (node) => linesOnTalos(node.errors, node.target ?? node.talosVersion)),
    ...onEachNode(unpatched, () => linesOf("info", "NoChange", "the patches change nothing")),
    ...await reportRisks(all.filter(({ isNew, errors }) => !isNew || errors.length === 0), list),
    ...reportTalosUpgrade(nodes, running),
    ...reportUpgradeNotes(nodes),
  ];
  const { kubernetes } = proposal;
  for (const target of kubernetes ? [kubernetes] : renderedKubernetesVersions(nodes)) {
    lines.push(...await reportKubernetesUpgrade(nodes, list, { running, target }));
  }
  return { lines, files, diffs: listDiffs(nodes, proposal) };
}

export function previewProposal(
  { nodes, list }: LiveCluster,
  proposal: Proposal,
): Promise<ProposalPreview> {
  return previewChange(nodes.map((live) => ({ ...live, live })), proposal, list);
}
