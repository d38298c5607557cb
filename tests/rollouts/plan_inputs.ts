// SPDX-License-Identifier: AGPL-3.0-or-later

/** Random changes of each input of a running cluster, for `plan_test.ts`. @module */

import { ok } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import { findResource } from "../../lib/cosi/typed.ts";
import type { Change } from "../../proto/gen/batuta/preview_pb.ts";
import {
  type ClusterSpec,
  ClusterSpec_FeaturesSchema as FeaturesSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { LoadBalancerConfig } from "../../resources/cluster/cluster_endpoint.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { withEndpoint } from "../../resources/cluster/own_endpoint.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import * as label from "../../resources/labels.ts";
import { MachineInstallDiskConfig } from "../../resources/machine/installation.ts";
import { ExtensionsConfiguration } from "../../resources/talos/extensions.ts";
import { KernelArgs } from "../../resources/talos/kernel_args.ts";
import { put, remove } from "../../server/changes/testing.ts";
import type { Chance } from "../simulation/chance.ts";
import { CLUSTER } from "../support/emulated_cluster.ts";
import { listResources } from "../support/server_process.ts";
import type { Site } from "../support/site.ts";

/** What a change is drawn from. */
export interface Draw {
  readonly site: Site;
  readonly chance: Chance;
  /** Differs in each step, so that each change is one. */
  readonly serial: number;
}

/** A new value of the secret `token`, or the changes of a change set. */
export type Drawn = string | readonly Change[];

const OF_CLUSTER = { [label.LABEL_CLUSTER]: CLUSTER };
const WORKERS = { ...OF_CLUSTER, [label.LABEL_WORKER_ROLE]: "" };

async function drawNode({ site, chance }: Draw, role?: string): Promise<string> {
  const ids = (await listResources(site.state, MachineSetNode))
    .filter(({ metadata }) => role === undefined || role in metadata.labels)
    .map(({ metadata }) => metadata.id);
  return ids[chance.below(ids.length)] ?? "";
}

async function drawScope(draw: Draw): Promise<Record<string, string>> {
  const scope = draw.chance.pick([
    {},
    { [label.LABEL_MACHINE_SET]: `${CLUSTER}-workers` },
    { [label.LABEL_MACHINE_SET]: `${CLUSTER}-control-planes` },
    { [label.LABEL_CLUSTER_MACHINE]: await drawNode(draw) },
  ]);
  return { ...OF_CLUSTER, ...scope };
}

async function patch(draw: Draw, machine: string): Promise<Change[]> {
  const content = { spec: { data: `machine: {${machine}}` }, labels: await drawScope(draw) };
  return [put(ConfigPatch, `patch-${draw.serial}`, content)];
}

interface Edit {
  readonly spec?: Partial<Pick<ClusterSpec, "talosVersion" | "kubernetesVersion" | "features">>;
  readonly annotations?: Readonly<Record<string, string>>;
}

async function editCluster({ site }: Draw, { annotations, spec }: Edit): Promise<Change[]> {
  const stored = await findResource(site.state, Cluster, CLUSTER);
  ok(stored);
  return [put(Cluster, CLUSTER, {
    spec: { ...stored.spec, ...spec },
    annotations: { ...stored.metadata.annotations, ...annotations },
  })];
}

/** The patch that gives the secret an effect; it must exist before the first change. */
export const SECRET_PATCH = put(ConfigPatch, "secret", {
  spec: { data: "machine: {nodeAnnotations: {token: $(secret:token)}}" },
  labels: { ...OF_CLUSTER, [label.LABEL_MACHINE_SET]: `${CLUSTER}-workers` },
  annotations: { [label.ANNOTATION_SECRETS]: "token" },
});

/** The inputs by name. Each may be drawn once, in any order. */
export const INPUTS: Readonly<Record<string, (draw: Draw) => Drawn | Promise<Drawn>>> = {
  "a patch": (draw) => patch(draw, `nodeLabels: {step: "${draw.serial}"}`),
  "a patch that reboots": (draw) => patch(draw, `env: {STEP: "${draw.serial}"}`),
  "a patch without effect": (draw) => patch(draw, "certSANs: []"),
  "a deleted patch": async ({ site, chance }) => {
    const patches = await listResources(site.state, ConfigPatch);
    return [remove(ConfigPatch, patches[chance.below(patches.length)]?.metadata.id ?? "none")];
  },
  "a secret": ({ serial }) => `value-${serial}`,
  "the endpoint": async (draw) => {
    const { state, machines: [plane] } = draw.site;
    const { annotations = {} } = (await findResource(state, Cluster, CLUSTER))?.metadata ?? {};
    const balancer = (await findResource(state, LoadBalancerConfig, CLUSTER))?.spec;
    const url = `https://${plane?.hardware.address}:6443`;
    const moved = withEndpoint(annotations, balancer?.siderolinkEndpoint ?? "", url);
    return editCluster(draw, { annotations: moved });
  },
  "a feature": (draw) =>
    editCluster(draw, {
      spec: { features: create(FeaturesSchema, { disablePublicDiscoveryService: true }) },
    }),
  "the contract": async (draw) => {
    const { talosVersion = "" } = (await findResource(draw.site.state, Cluster, CLUSTER))?.spec ??
      {};
    const contract = `v${talosVersion.replace(/\.\d+$/, "")}`;
    return editCluster(draw, { annotations: { [SETTINGS.contract.key]: contract } });
  },
  "a setting of the server only": (draw) =>
    editCluster(draw, { annotations: { [SETTINGS.drainTimeoutMs.key]: "7m" } }),
  "a machine set": ({ serial }) => [
    put(MachineSet, `${CLUSTER}-workers`, { spec: {}, labels: { ...WORKERS, step: `${serial}` } }),
  ],
  "the install disk": async (draw) => [
    put(MachineInstallDiskConfig, await drawNode(draw), {
      spec: { diskSelector: "disk.size > 0u" },
    }),
  ],
  "kernel arguments": async (draw) => [
    put(KernelArgs, await drawNode(draw), { spec: { args: [`step=${draw.serial}`] } }),
  ],
  "extensions": async (draw) => [
    put(ExtensionsConfiguration, "extensions", {
      spec: { extensions: ["siderolabs/iscsi-tools"] },
      labels: await drawScope(draw),
    }),
  ],
  "the Talos version": (draw) => editCluster(draw, { spec: { talosVersion: "1.13.9" } }),
  "the Kubernetes version": (draw) => editCluster(draw, { spec: { kubernetesVersion: "1.35.0" } }),
  "a new worker": ({ site }) => [
    put(MachineSetNode, site.machines.at(-1)?.uuid ?? "", {
      spec: {},
      labels: { ...WORKERS, [label.LABEL_MACHINE_SET]: `${CLUSTER}-workers` },
    }),
  ],
  "a moved worker": async (draw) => [
    put(MachineSet, `${CLUSTER}-others`, { spec: {}, labels: WORKERS }),
    put(MachineSetNode, await drawNode(draw, label.LABEL_WORKER_ROLE), {
      spec: {},
      labels: { ...WORKERS, [label.LABEL_MACHINE_SET]: `${CLUSTER}-others` },
    }),
  ],
  "a removed worker": async (draw) => [
    remove(MachineSetNode, await drawNode(draw, label.LABEL_WORKER_ROLE)),
  ],
};
