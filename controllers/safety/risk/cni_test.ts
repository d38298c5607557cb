// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
} from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { digestOfGroup } from "../../shared/group_digest.ts";
import { configOf } from "../config_risk/testing.ts";
import { changesCni, findCniRisks } from "./cni.ts";

const textOf = ({ spec }: ManifestGroup): string => spec.data;
const OWN_CNI = ["cluster: {network: {cni: {name: none}}}"];

function groupOf(id: string, daemonSet: string): ManifestGroup {
  const data = `{apiVersion: apps/v1, kind: DaemonSet, metadata: {name: ${daemonSet}}}`;
  return fakeResource(KubernetesManifestGroup, id, { data }, { labels: { [LABEL_CLUSTER]: "c" } });
}

function statusOf(group: ManifestGroup) {
  return fakeResource(KubernetesManifestGroupStatus, group.metadata.id, {
    sha256: digestOfGroup(group),
    objects: [{ state: "applied" }],
  });
}

async function countRisks(
  group: ManifestGroup,
  planes: string[][],
  { bootstrapped = true, isApplied = false } = {},
): Promise<number> {
  const configs = planes.map((patches, at) =>
    fakeResource(ClusterMachineConfigStatus, String(at), {
      redactedCurrentMachineConfig: configOf(patches).redacted,
    })
  );
  const reader = {
    find: (_: ResourceType, id: string) =>
      Promise.resolve(fakeResource(ClusterBootstrapStatus, id, { bootstrapped })),
    list: () => Promise.resolve(configs),
  } as unknown as Parameters<typeof findCniRisks>[3];
  return (await findCniRisks(group, isApplied ? statusOf(group) : undefined, textOf, reader))
    .length;
}

Deno.test("the manifests of a CNI are a risk only while the running cluster has Flannel", async () => {
  const cilium = groupOf("network", "cilium");
  deepStrictEqual([
    await countRisks(cilium, [[]]),
    await countRisks(groupOf("cni-c", "agent"), [[]]),
  ], [1, 1]);
  deepStrictEqual([
    await countRisks(groupOf("logs", "agent"), [[]]),
    await countRisks(cilium, [[], OWN_CNI]),
    await countRisks(cilium, [[]], { bootstrapped: false }),
    await countRisks(cilium, [[]], { isApplied: true }),
  ], [0, 0, 0, 0]);
});

Deno.test("only new content of a group that has installed a CNI is tested", () => {
  const [first, second] = [groupOf("cni-c", "a"), groupOf("cni-c", "b")];
  deepStrictEqual([
    changesCni(second, statusOf(first), textOf),
    changesCni(first, statusOf(first), textOf),
    changesCni(first, undefined, textOf),
    changesCni(groupOf("logs", "b"), statusOf(groupOf("logs", "a")), textOf),
  ], [true, false, false, false]);
});
