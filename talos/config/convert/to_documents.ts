// SPDX-License-Identifier: AGPL-3.0-or-later

/** Moves settings from the v1alpha1 document into the documents that replace them. @module */

import { MAIN_KIND } from "../schema/schema.ts";
import { pick, pickList, pickText } from "../validate/checks.ts";
import { type Draft, isControlPlane, put, read, removeKind, take, takeAt } from "./draft.ts";
import { ADMISSION, ADMISSION_KIND, CONTROL_PLANE_ROLE, MOVES } from "./moves.ts";

/** The kinds that fields are converted to. */
export type Targets = ReadonlySet<string>;

/** The kinds whose presence turns a feature on, and the sections that have `enabled` instead. */
export const SWITCHED: ReadonlyMap<string, string> = new Map([
  ["KubePrismConfig", "machine.features.kubePrism"],
  ["KubeTalosAPIAccessConfig", "machine.features.kubernetesTalosAPIAccess"],
]);

/** What Talos uses if the v1alpha1 form says nothing. */
export const DEFAULT_DISCOVERY = "https://discovery.talos.dev/";
export const DEFAULT_FLANNEL = { backendType: "vxlan", backendPort: 4789 };

/** Converts a whole configuration, including the defaults that only its v1alpha1 form implies. */
export function toDocuments(draft: Draft, targets: Targets): void {
  const present = new Set(draft.values().map(({ kind }) => kind));
  const isNew = (kind: string) => targets.has(kind) && !present.has(kind);
  for (const [kind, section] of SWITCHED) {
    if (isNew(kind) && read(draft, `${section}.enabled`) !== true) take(draft, section);
  }
  if (isNew("KubePrismConfig") && read(draft, "machine.features.kubePrism")) {
    put(draft, "KubePrismConfig", "port", take(draft, "machine.features.kubePrism.port") || 7445);
  }
  if (isNew("KubeNodeConfig") && isControlPlane(draft)) {
    put(draft, "KubeNodeConfig", "labels", new Map([[CONTROL_PLANE_ROLE, ""]]));
    if (!takeScheduling(draft)) {
      put(draft, "KubeNodeConfig", "taints", new Map([[CONTROL_PLANE_ROLE, "NoSchedule"]]));
    }
  }
  if (isNew("KubeFlannelCNIConfig") && isControlPlane(draft) && read(draft, "cluster.network")) {
    for (const [field, value] of Object.entries(DEFAULT_FLANNEL)) {
      put(draft, "KubeFlannelCNIConfig", field, value);
    }
  }
  if (isNew("DiscoveryServiceConfig")) {
    if (read(draft, "cluster.discovery.enabled") !== true) take(draft, "cluster.discovery");
    else put(draft, "DiscoveryServiceConfig", "endpoint", DEFAULT_DISCOVERY, "default");
  }
  if (isNew("HostnameConfig") && take(draft, "machine.features.stableHostname")) {
    put(draft, "HostnameConfig", "auto", "stable");
  }
  moveFields(draft, targets);
  convertSwitches(draft, targets);
}

function takeScheduling(draft: Draft): unknown {
  const [allowed, formerName] = ["ControlPlanes", "Masters"].map((name) =>
    take(draft, `cluster.allowSchedulingOn${name}`)
  );
  return allowed ?? formerName;
}

/** Moves the fields that are converted one to one. */
export function moveFields(draft: Draft, targets: Targets): void {
  // A field can have two moves.
  const before = new Map(draft);
  for (const { from, kind, to, codec } of MOVES) {
    if (!targets.has(kind)) continue;
    const field = take(draft, from) ?? read(before, from) ?? "";
    const value = field === "" ? undefined : codec.toDocument(field);
    if (value === undefined) continue;
    // The older form appends search domains, and the document replaces them.
    const earlier = to === "searchDomains.domains" ? read(draft, to, kind) : undefined;
    put(draft, kind, to, earlier === undefined ? value : [earlier, value].flat());
    if (kind === "HostnameConfig") put(draft, kind, "auto", "off");
  }
  if (!targets.has(ADMISSION_KIND)) return;
  for (const plugin of [take(draft, ADMISSION) ?? []].flat()) {
    const configuration = pick(plugin, "configuration") ?? new Map();
    put(draft, ADMISSION_KIND, "configuration", configuration, pickText(plugin, "name"));
  }
}

/** Converts the fields that remove a document or a part of one, once their last value is known. */
export function convertSwitches(draft: Draft, targets: Targets): void {
  if (targets.has("KubeNodeConfig") && takeScheduling(draft)) {
    takeAt(draft, ["taints", CONTROL_PLANE_ROLE], "KubeNodeConfig");
  }
  for (const [kind, section] of SWITCHED) {
    if (targets.has(kind) && take(draft, `${section}.enabled`) === false) removeKind(draft, kind);
  }
  if (targets.has("HostnameConfig") && read(draft, "machine.features.stableHostname") === true) {
    take(draft, "machine.features.stableHostname");
  }
  if (read(draft, "machine.kubelet.disableManifestsDirectory") && targets.has("KubeletConfig")) {
    take(draft, "machine.kubelet.disableManifestsDirectory");
  }
  // No Kubernetes version that Talos 1.14 runs has PodSecurityPolicy.
  if (targets.has("KubeAPIServerConfig")) take(draft, "cluster.apiServer.disablePodSecurityPolicy");
  if (targets.has("KubeNetworkConfig")) convertCni(draft);
  if (targets.has("DiscoveryServiceConfig")) convertDiscovery(draft);
}

function convertCni(draft: Draft): void {
  const cni = read(draft, "cluster.network.cni");
  const [name, urls] = [pickText(cni, "name"), pickList(cni, "urls")];
  const isValid = name === "custom" || ["", "flannel", "none"].includes(name) && urls.length === 0;
  if (!isValid) return;
  take(draft, "cluster.network.cni");
  if (name === "none" || name === "custom") removeKind(draft, "KubeFlannelCNIConfig");
  if (urls.length > 0) put(draft, MAIN_KIND, "cluster.extraManifests", urls);
}

function convertDiscovery(draft: Draft): void {
  const discovery = read(draft, "cluster.discovery");
  const isOff = pick(discovery, "enabled") === false;
  // The Kubernetes registry has no document.
  if (!isOff && pick(discovery, "registries.kubernetes.disabled") === false) return;
  take(draft, "cluster.discovery");
  const endpoint = pickText(discovery, "registries.service.endpoint");
  const hasService = !isOff && pick(discovery, "registries.service.disabled") !== true;
  if (!hasService) removeKind(draft, "DiscoveryServiceConfig");
  else if (endpoint !== "") {
    draft.delete("DiscoveryServiceConfig/embedded");
    take(draft, "endpoint", "DiscoveryServiceConfig/default");
    put(draft, "DiscoveryServiceConfig", "endpoint", endpoint, "default");
  }
}
