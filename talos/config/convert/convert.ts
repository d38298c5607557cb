// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies patches in the v1alpha1 form to a configuration of Talos 1.14, which has a document for
 * most settings and refuses both forms together.
 *
 * Nothing is converted unless Talos would refuse the plain result, so a valid configuration never
 * changes. A field without an equivalent stays, and validation then reports its conflict.
 *
 * @module
 */

import { codeOf } from "../../../base/errors.ts";
import { type ConfigModel, encodeConfig, loadConfig } from "../config_load.ts";
import type { DeleteSelector } from "../patch/delete.ts";
import { mergePatch, parsePatch, patchConfig, type StrategicPart } from "../patch/patch.ts";
import { MAIN_KIND } from "../schema/schema.ts";
import { pick, pickList, pickText } from "../validate/checks.ts";
import { findConflicts } from "../validate/conflicts.ts";
import { type Draft, draftOf, put, read, removeKind, take, takeAt } from "./draft.ts";
import { KUBELET_MOVES, MOVES } from "./moves.ts";

/** The kinds that fields are converted to. */
type Targets = ReadonlySet<string>;

const ADMISSION = "cluster.apiServer.admissionControl";
const ADMISSION_KIND = "KubeAdmissionControlConfig";
const CONTROL_PLANE_ROLE = "node-role.kubernetes.io/control-plane";

/**
 * Applies patches in their order; the last one wins, whichever form it has.
 *
 * @param isRaised The patches may be written for an older contract, so they are converted to the
 *   documents of any contract, and may delete a default that no longer exists.
 * @throws CodedError `invalidArgument` for a patch that cannot be read or applied.
 */
export function applyConvertedPatches(
  config: string,
  texts: readonly string[],
  isRaised = false,
): string {
  const patches = texts.map(parsePatch);
  const lists = patches.flatMap((patch) => patch.form === "strategic" ? [patch.parts] : []);
  const hasDocuments = isRaised || /^kind: Kube(?:Cluster|let)Config$/m.test(config);
  if (!hasDocuments || lists.length === 0 || lists.length < patches.length) {
    return patchConfig(config, patches);
  }
  const base = loadConfig(config);
  const encode = (model: ConfigModel) => encodeConfig(isRaised ? withStaticHostname(model) : model);
  try {
    const plain = lists.reduce(mergePatch, base);
    if (findConflicts(plain).length === 0) return encode(plain);
  } catch (error) {
    // A patch may delete a field that is in a document now.
    if (codeOf(error) !== "invalidArgument") throw error;
  }
  return encode(convert(base, lists.flat(), isRaised));
}

/** Before contract 1.12, a patch with a host name had no default to turn off. */
function withStaticHostname(model: ConfigModel): ConfigModel {
  const draft = draftOf(model);
  if (read(draft, "hostname", "HostnameConfig")) put(draft, "HostnameConfig", "auto", "off");
  return [...draft.values()];
}

function convert(
  base: ConfigModel,
  parts: readonly StrategicPart[],
  isRaised: boolean,
): ConfigModel {
  const targets = new Set(base.map(({ kind }) => kind));
  // A patch that deletes a document asks for the v1alpha1 form.
  for (const part of parts) {
    if (part.kind !== "delete" || part.selector.path.length > 0 || part.selector.name) continue;
    targets.delete(part.selector.kind);
  }
  if (targets.has("KubeletConfig")) targets.add("KubeCredentialProviderConfig");
  let draft = draftOf(base);
  for (const part of parts) {
    const steps = part.kind === "delete" && part.selector.kind === MAIN_KIND
      ? convertDelete(draft, part.selector, targets)
      : [part];
    try {
      draft = draftOf(mergePatch([...draft.values()], steps));
    } catch (error) {
      if (!isRaised || part.kind !== "delete" || codeOf(error) !== "invalidArgument") throw error;
    }
    moveFields(draft, targets);
  }
  convertSwitches(draft, targets);
  if (targets.has("KubeletConfig") && read(draft, "machine.kubelet") !== undefined) {
    restoreKubelet(draft);
  }
  return [...draft.values()];
}

function moveFields(draft: Draft, targets: Targets): void {
  for (const { from, kind, to, convert = (same: unknown) => same } of MOVES) {
    const value = targets.has(kind) ? take(draft, from) : undefined;
    if (value === undefined || value === "") continue;
    // The older form appends search domains, and the document replaces them.
    const earlier = to === "searchDomains.domains" ? read(draft, to, kind) : undefined;
    put(draft, kind, to, earlier === undefined ? convert(value) : [earlier, value].flat());
    if (kind === "HostnameConfig") put(draft, kind, "auto", "off");
  }
  if (!targets.has(ADMISSION_KIND)) return;
  for (const plugin of [take(draft, ADMISSION) ?? []].flat()) {
    const configuration = pick(plugin, "configuration") ?? new Map();
    put(draft, ADMISSION_KIND, "configuration", configuration, pickText(plugin, "name"));
  }
}

/** Deletes the converted fields at or below a path. Returns the deletions that remain to be made. */
function convertDelete(draft: Draft, selector: DeleteSelector, targets: Targets): StrategicPart[] {
  const path = selector.path.join(".");
  const isBelow = (inner: string, outer: string) => `${inner}.`.startsWith(`${outer}.`);
  const moves = MOVES.filter(({ kind }) => targets.has(kind));
  const outer = moves.find(({ from }) => from !== path && isBelow(path, from));
  if (outer !== undefined) {
    const inner = [...outer.to.split("."), ...selector.path.slice(outer.from.split(".").length)];
    return [{ kind: "delete", selector: { ...selector, kind: outer.kind, path: inner } }];
  }
  const hasAdmission = targets.has(ADMISSION_KIND);
  if (hasAdmission && path.startsWith(`${ADMISSION}.[`) && selector.key === "name") {
    if (draft.delete(`${ADMISSION_KIND}/${selector.value}`)) return [];
  }
  const deletesAdmission = hasAdmission && isBelow(ADMISSION, path);
  if (deletesAdmission) removeKind(draft, ADMISSION_KIND);
  const inner = moves.filter(({ from }) => isBelow(from, path));
  for (const { kind, to } of inner) {
    const value = take(draft, to, kind);
    // In the v1alpha1 form, Talos adds the label and the taint of a control plane by itself.
    const role = value instanceof Map ? value.get(CONTROL_PLANE_ROLE) : undefined;
    if (role !== undefined) put(draft, kind, to, new Map([[CONTROL_PLANE_ROLE, role]]));
  }
  const isDone = (deletesAdmission || inner.length > 0) && read(draft, path) === undefined;
  return isDone ? [] : [{ kind: "delete", selector }];
}

/** Converts the fields that remove a document or a part of one, once their last value is known. */
function convertSwitches(draft: Draft, targets: Targets): void {
  if (targets.has("KubeNodeConfig")) {
    const [allowed, formerName] = ["ControlPlanes", "Masters"].map((name) =>
      take(draft, `cluster.allowSchedulingOn${name}`)
    );
    if (allowed ?? formerName) takeAt(draft, ["taints", CONTROL_PLANE_ROLE], "KubeNodeConfig");
  }
  if (targets.has("KubePrismConfig")) {
    if (take(draft, "machine.features.kubePrism.enabled") === false) {
      removeKind(draft, "KubePrismConfig");
    }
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
  if (!hasService || endpoint !== "") removeKind(draft, "DiscoveryServiceConfig");
  if (hasService && endpoint !== "") {
    put(draft, "DiscoveryServiceConfig", "endpoint", endpoint, "default");
  }
}

/** Only the v1alpha1 form has `extraMounts`, so all kubelet settings move there. */
function restoreKubelet(draft: Draft): void {
  for (const { from, kind, to } of KUBELET_MOVES) {
    const value = read(draft, to, kind);
    if (value !== undefined) put(draft, MAIN_KIND, from, value);
  }
  for (const { kind } of KUBELET_MOVES) removeKind(draft, kind);
  if (read(draft, "machine.kubelet.disableManifestsDirectory") === undefined) {
    put(draft, MAIN_KIND, "machine.kubelet.disableManifestsDirectory", true);
  }
}
