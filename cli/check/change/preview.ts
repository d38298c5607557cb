// SPDX-License-Identifier: AGPL-3.0-or-later

/** Previews a proposed change: first its patches, then Talos, then Kubernetes. @module */

import { type PatchedNode, reportPatches, withProposedPatches } from "./patches.ts";
import { type Proposal } from "./proposal.ts";
import {
  readKubernetesVersions,
  reportKubernetesUpgrade,
  reportTalosUpgrade,
  withKubernetesVersion,
} from "./upgrades.ts";
import { type LiveCluster } from "../live_cluster.ts";
import { type CheckLine, type NodeDiff, onEachNode } from "../report.ts";
import { concealedConfig, writeOnlyValuesOf } from "../secrets.ts";
import { diffMasked } from "../../../talos/config/mask.ts";

export interface ProposalPreview {
  readonly lines: readonly CheckLine[];
  readonly diffs: readonly NodeDiff[];
  /** The new configurations, with their secrets. */
  readonly configs: readonly string[];
}

const ONLY_HIDDEN = "@@ -1 +1 @@ only values change that may be secrets, and are not shown\n";

function listDiffs(nodes: readonly PatchedNode[], { kubernetes, secrets }: Proposal): NodeDiff[] {
  const groups = new Map<string, NodeDiff>();
  for (const { name, config, wanted } of nodes.filter(({ errors }) => errors.length === 0)) {
    const final = kubernetes === undefined ? wanted : withKubernetesVersion(wanted, kubernetes);
    if (final === config) continue;
    const hidden = [...secrets, ...writeOnlyValuesOf(config)];
    const diff = diffMasked(concealedConfig(config, hidden), concealedConfig(final, hidden)) ||
      ONLY_HIDDEN;
    const key = diff.match(/^[+-].*/gm)?.join("\n") ?? diff;
    groups.set(key, { diff, nodes: [...groups.get(key)?.nodes ?? [], name] });
  }
  return [...groups.values()];
}

export async function previewProposal(
  cluster: LiveCluster,
  proposal: Proposal,
): Promise<ProposalPreview> {
  const { patches, talos, kubernetes } = proposal;
  const nodes = cluster.nodes.map((node) => withProposedPatches(node, patches));
  const running = await readKubernetesVersions(cluster);
  const lines = [
    ...onEachNode(nodes, ({ errors }) => errors),
    ...patches.length === 0 ? [] : await reportPatches(nodes, cluster),
    ...talos === undefined ? [] : reportTalosUpgrade(nodes, talos, running),
    ...kubernetes === undefined
      ? []
      : await reportKubernetesUpgrade(nodes, cluster, { running, target: kubernetes, talos }),
  ];
  return { lines, diffs: listDiffs(nodes, proposal), configs: nodes.map(({ wanted }) => wanted) };
}
