// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts the network settings of the "Create cluster" form to config patches, and back. @module */

import { defaultNetworks } from "../../../talos/config/generate/input.ts";
import { findSubnetProblems } from "../../../talos/config/validate/subnets.ts";
import type { PatchItem } from "../../../resources/templates/model.ts";

/** The settings that Kubernetes needs at bootstrap. Subnets are the text that the user typed. */
export interface NetworkSettings {
  readonly hasOwnCni: boolean;
  readonly disablesProxy: boolean;
  readonly schedulesOnControlPlanes: boolean;
  readonly podSubnets: string;
  readonly serviceSubnets: string;
}

/** The patches for all machines and for the control planes. Each list has at most one. */
export interface NetworkPatches {
  readonly cluster: readonly PatchItem[];
  readonly controlPlane: readonly PatchItem[];
}

/** The defaults of Talos, which need no patch. */
export const DEFAULT_NETWORK: NetworkSettings = {
  hasOwnCni: false,
  disablesProxy: false,
  schedulesOnControlPlanes: false,
  podSubnets: "",
  serviceSubnets: "",
};

/** The subnets that apply while a field is empty. */
export const DEFAULT_SUBNETS = defaultNetworks("");

/** From this Talos version, the settings are documents of their own, and the old fields conflict. */
const FIRST_MINOR_WITH_DOCUMENTS = 14;

const FIELDS = ["podSubnets", "serviceSubnets"] as const;

function listOf(text: string): string[] {
  return text.toLowerCase().split(/[\s,;]+/).filter(Boolean);
}

/** The errors of the two subnet fields. */
export function subnetProblemsOf(settings: NetworkSettings): ReturnType<typeof findSubnetProblems> {
  const [pods = [], services = []] = FIELDS.map((field) => {
    const given = listOf(settings[field]);
    return given.length > 0 ? given : DEFAULT_SUBNETS[field];
  });
  return findSubnetProblems(pods, services);
}

function subnetLines(settings: NetworkSettings): string[] {
  return FIELDS.filter((field) => listOf(settings[field]).length > 0)
    .map((field) => `${field}: ${JSON.stringify(listOf(settings[field]))}`);
}

/** The lines of a YAML mapping; none if it is empty. */
function below(key: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : [`${key}:`, ...lines.map((line) => `  ${line}`)];
}

function documentOf(kind: string, lines: readonly string[]): string[] {
  return lines.length === 0 ? [] : ["apiVersion: v1alpha1", `kind: ${kind}`, ...lines];
}

function when(isOn: boolean, line: string): string[] {
  return isOn ? [line] : [];
}

function patchOf(name: string, ...documents: readonly string[][]): PatchItem[] {
  const texts = documents.filter(({ length }) => length > 0).map((lines) => lines.join("\n"));
  return texts.length === 0 ? [] : [{ name, inline: `${texts.join("\n---\n")}\n` }];
}

/** Builds the patches for a minor version of Talos. */
export function networkPatchesOf(settings: NetworkSettings, minor: number): NetworkPatches {
  const { hasOwnCni, disablesProxy, schedulesOnControlPlanes: schedules } = settings;
  if (minor < FIRST_MINOR_WITH_DOCUMENTS) {
    const cni = below("cni", when(hasOwnCni, "name: none"));
    const network = below("network", [...cni, ...subnetLines(settings)]);
    const proxy = below("proxy", when(disablesProxy, "disabled: true"));
    const scheduling = when(schedules, "allowSchedulingOnControlPlanes: true");
    return {
      cluster: patchOf("network", below("cluster", [...network, ...proxy])),
      controlPlane: patchOf("control-plane", below("cluster", scheduling)),
    };
  }
  return {
    cluster: patchOf("network", documentOf("KubeNetworkConfig", subnetLines(settings))),
    controlPlane: patchOf(
      "control-plane",
      documentOf("KubeFlannelCNIConfig", when(hasOwnCni, "$patch: delete")),
      documentOf("KubeProxyConfig", when(disablesProxy, "enabled: false")),
      documentOf("KubeNodeConfig", below("taints", when(schedules, "$patch: delete"))),
    ),
  };
}

function startsWith([first]: readonly PatchItem[], [built]: readonly PatchItem[]): boolean {
  if (built === undefined) return true;
  const { name, inline, ...others } = first ?? {};
  return name === built.name && inline === built.inline && Object.keys(others).length === 0;
}

/**
 * Finds the settings that build exactly the first patches of a template. Any other patch stays a
 * patch, so the template's resources do not change.
 */
export function networkSettingsOf(patches: NetworkPatches, minor: number): NetworkSettings {
  const [cluster = "", controlPlane = ""] = [patches.cluster, patches.controlPlane]
    .map(([first]) => first?.inline);
  const subnetsOf = (field: string) =>
    new RegExp(`${field}: \\[(.*)\\]`).exec(cluster)?.[1]?.replaceAll('"', "").replaceAll(
      ",",
      ", ",
    );
  const settings: NetworkSettings = {
    hasOwnCni: cluster.includes("cni:") || controlPlane.includes("KubeFlannelCNIConfig"),
    disablesProxy: cluster.includes("proxy:") || controlPlane.includes("KubeProxyConfig"),
    schedulesOnControlPlanes: /allowSchedulingOnControlPlanes|taints:/.test(controlPlane),
    podSubnets: subnetsOf("podSubnets") ?? "",
    serviceSubnets: subnetsOf("serviceSubnets") ?? "",
  };
  const built = networkPatchesOf(settings, minor);
  const isSame = startsWith(patches.cluster, built.cluster) &&
    startsWith(patches.controlPlane, built.controlPlane);
  return isSame ? settings : DEFAULT_NETWORK;
}
