// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster set`. @module */

import { ctl } from "../../../lib/base/shell.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { selectionOf } from "../../../lib/cosi/typed.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  isDefault,
  isPlainSetting,
  settingsIn,
} from "../../../resources/cluster/setting_fields.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { KubernetesManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { ANNOTATION_FROM_TEMPLATE, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { usageError } from "../../usage.ts";
import { getCluster, readCluster } from "../cluster/list.ts";
import { findSet, listSets, type SetResource } from "../cluster/sets.ts";
import { withState } from "../connect.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { optionValueOf } from "../setting_options.ts";
import { isNone } from "./addresses.ts";
import { clusterChanges, maintenanceChanges, type PolicyOptions } from "./cluster_policy.ts";
import { cniChanges, type CniChoice, readCni } from "./cni.ts";
import { extensionChanges } from "./extensions.ts";
import { nodeMetadataChanges, type NodeOptions } from "./node_metadata.ts";
import { readClusterScope, type Scope, withinSet, withStatuses } from "./scope.ts";
import { withLinks } from "./live_network.ts";
import { vipChanges, type VipOptions } from "./vip.ts";

interface Options extends ReviewOptions, PolicyOptions, NodeOptions, VipOptions {
  readonly set?: string;
  readonly extension?: readonly string[];
  readonly cni?: string;
}

/** The scope of the control planes. */
export function controlPlanesOf(cluster: Scope, sets: readonly SetResource[]): Scope {
  const planes = sets.find(({ metadata }) => LABEL_CONTROL_PLANE_ROLE in metadata.labels);
  return withinSet(cluster, planes?.metadata.id ?? "");
}

async function machineChanges(
  state: State,
  { metadata, spec }: Resource<typeof Cluster>,
  cni: CniChoice | undefined,
  options: Options,
): Promise<Change[]> {
  const { id } = metadata;
  const { nodeLabel, nodeTaint, extension, vip, set } = options;
  if ((nodeLabel ?? nodeTaint ?? extension ?? vip ?? cni) === undefined) return [];
  const [cluster, sets] = await Promise.all([readClusterScope(state, id), listSets(state, id)]);
  const scope = set === undefined
    ? cluster
    : withinSet(cluster, findSet(sets, id, set).metadata.id);
  const facts = { talos: spec.talosVersion, endpoint: settingsOf(metadata).endpoint };
  const groups = cni && await state.list(KubernetesManifestGroup, selectionOf(cluster.labels));
  const planes = vip !== undefined && await withStatuses(state, controlPlanesOf(cluster, sets));
  const members = planes && await Promise.all(planes.members.map((each) => withLinks(state, each)));
  return [
    ...nodeMetadataChanges(scope, options),
    ...extension ? await extensionChanges(state, await withStatuses(state, scope), extension) : [],
    ...planes && members ? vipChanges({ ...planes, members }, facts, options) : [],
    ...cni && groups ? cniChanges(cluster, groups.map((group) => group.metadata), cni) : [],
  ];
}

function nextSteps(id: string, cni: CniChoice | undefined, options: Options): string[] {
  const { vip, controlPlaneEndpoint } = options;
  const moving = ctl("cluster", "set", id, "--control-plane-endpoint", vip?.trim() ?? "");
  return [
    vip !== undefined && !isNone([vip]) && controlPlaneEndpoint === undefined &&
    `When the VIP answers, make it the endpoint of the nodes with "${moving}"`,
    cni?.hasFlannel === false &&
    `If Flannel runs, it stays until your CNI is ready and you run "${
      ctl("cluster", "manifests", id, "--apply")
    }"; then restart all pods, which moves them to the new network`,
  ].filter((line) => line !== false);
}

/** What "default" stands for in the options that do more than store their value. */
const DEFAULTS = {
  vip: "none",
  controlPlaneEndpoint: "server",
  channel: "none",
  channelDelay: "7d",
  trial: "",
  controlPlaneWatch: "",
  skipProbes: "none",
  repairAfter: "off",
  replaceAfter: "",
} satisfies Partial<Options>;

/** Writes all settings in one plan. */
export async function runClusterSet(name: string, typed: Options): Promise<void> {
  const resets = Object.entries(DEFAULTS).filter(([key]) => isDefault(Reflect.get(typed, key)));
  const options: Options = { ...typed, ...Object.fromEntries(resets) };
  const { nodeLabel, nodeTaint, extension } = options;
  // An image setting next to --set would reboot the machines of all other sets too.
  const changesImages = settingsIn("Images").filter(isPlainSetting).some((setting) =>
    optionValueOf(setting, options) !== undefined
  );
  if (
    options.set !== undefined &&
    (changesImages || (nodeLabel ?? nodeTaint ?? extension) === undefined)
  ) {
    throw usageError("--set applies only to --node-label, --node-taint and --extension");
  }
  if (options.interface !== undefined && options.vip === undefined) {
    throw usageError("--interface needs --vip");
  }
  const cni = options.cni === undefined ? undefined : readCni(options.cni);
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, name);
    const cluster = await readCluster(state, id);
    const own = await clusterChanges(state, cluster, options);
    const others = await Promise.all([
      maintenanceChanges(state, id, options),
      machineChanges(state, cluster, cni, options),
    ]);
    const changes = [...own, ...others.flat()];
    if (changes.length === 0) return console.log("Nothing to change");
    const { controlPlaneEndpoint, contract, updateImages } = options;
    const alwaysAsks = (controlPlaneEndpoint ?? contract ?? updateImages ?? cni) !== undefined;
    const question = `Change cluster ${id}?`;
    if (!await reviewAndApply(channel, changes, { question, alwaysAsks }, options)) return;
    console.log(`cluster ${id} updated; to follow it, run "${ctl("cluster", "status", id)}"`);
    for (const line of nextSteps(id, cni, options)) console.log(line);
    if (controlPlaneEndpoint && ANNOTATION_FROM_TEMPLATE in cluster.metadata.annotations) {
      console.log(
        `If you keep a template, copy its annotations from "${ctl("template", "export", id)}"`,
      );
    }
  });
}
