// SPDX-License-Identifier: AGPL-3.0-or-later

/** Moves documents into the v1alpha1 document, for a contract or a Talos that lacks them. @module */

import { MAIN_KIND } from "../schema/schema.ts";
import { type Draft, isBlank, isControlPlane, put, read, take, takeAt } from "./draft.ts";
import { ADDITIVE_MOVES, ADMISSION_KIND, CONTROL_PLANE_ROLE, LISTS, MOVES } from "./moves.ts";
import { DEFAULT_DISCOVERY, DEFAULT_FLANNEL, SWITCHED } from "./to_documents.ts";

/** The kind of a discovery service's document. */
export const DISCOVERY = "DiscoveryServiceConfig";

/** The kinds that Talos refuses next to their v1alpha1 fields, and that are converted both ways. */
export const EXCLUSIVE_KINDS: ReadonlySet<string> = new Set([
  ...MOVES.map(({ kind }) => kind),
  ADMISSION_KIND,
  DISCOVERY,
]);

/** Whether a kind has a v1alpha1 form. */
export function hasFields(kind: string): boolean {
  return EXCLUSIVE_KINDS.has(kind) || Object.hasOwn(LISTS, kind) ||
    ADDITIVE_MOVES.some((move) => move.kind === kind);
}

/**
 * Converts all documents of some kinds, or none: returns `undefined` if one has a setting that the
 * v1alpha1 form lacks.
 *
 * @param base The configuration before its patches.
 */
export function toFields(given: Draft, kinds: readonly string[], base: Draft): Draft | undefined {
  const draft = new Map(given);
  for (const kind of kinds) {
    if (!convertDefaults(draft, kind, base)) return undefined;
    for (const [id, document] of draft) {
      if (document.kind !== kind) continue;
      if (!moveDocument(draft, id, kind)) return undefined;
      draft.delete(id);
    }
  }
  return draft;
}

function moveDocument(draft: Draft, id: string, kind: string): boolean {
  for (const move of [...MOVES, ...ADDITIVE_MOVES]) {
    const value = move.kind === kind ? take(draft, move.to, id) : undefined;
    if (isBlank(value)) continue;
    const field = move.codec.toField(value);
    if (field === undefined) return false;
    put(draft, MAIN_KIND, move.from, field);
  }
  const [list, fields = {}] = LISTS[kind] ?? [];
  const item = Object.entries(fields).map(([own, old]) => [old, take(draft, own, id)]);
  if (list) put(draft, MAIN_KIND, list, [Object.fromEntries(item)]);
  const { apiVersion: _version, kind: _kind, name: _name, ...rest } = draft.get(id)?.value ?? {};
  return isBlank(rest);
}

/** Converts what a document says by its presence, or what the v1alpha1 form says by default. */
function convertDefaults(draft: Draft, kind: string, base: Draft): boolean {
  const set = (path: string, value: unknown) => put(draft, MAIN_KIND, path, value);
  const section = SWITCHED.get(kind);
  if (section && (draft.has(kind) || read(base, section))) {
    set(`${section}.enabled`, draft.has(kind));
  }
  if (kind === "HostnameConfig") {
    const isStable = take(draft, "auto", kind) === "stable";
    if (isStable) set("machine.features.stableHostname", true);
  } else if (kind === "KubeletConfig") {
    const path = "machine.kubelet.disableManifestsDirectory";
    if (read(draft, path) === undefined) set(path, true);
  } else if (kind === "KubeFlannelCNIConfig" && isControlPlane(draft)) {
    if (!draft.has(kind)) set("cluster.network.cni.name", "none");
    for (const [field, value] of Object.entries(DEFAULT_FLANNEL)) {
      if ((take(draft, field, kind) ?? value) !== value) return false;
    }
  } else if (kind === "KubeNodeConfig" && isControlPlane(draft)) {
    const taints = read(draft, "taints", kind);
    const isTainted = taints instanceof Map && taints.get(CONTROL_PLANE_ROLE) === "NoSchedule";
    if (isTainted) takeAt(draft, ["taints", CONTROL_PLANE_ROLE], kind);
    else set("cluster.allowSchedulingOnControlPlanes", true);
    return takeAt(draft, ["labels", CONTROL_PLANE_ROLE], kind) !== undefined;
  } else if (kind === "KubeAPIServerConfig") {
    const path = "cluster.apiServer.disablePodSecurityPolicy";
    if (read(base, path)) set(path, true);
  }
  return kind !== DISCOVERY || convertDiscovery(draft, base);
}

/** The v1alpha1 form has one service. */
function convertDiscovery(draft: Draft, base: Draft): boolean {
  const [id, ...others] = draft.keys().filter((id) => id.startsWith(`${DISCOVERY}/`));
  const endpoint = id && take(draft, "endpoint", id);
  const kubernetes = "cluster.discovery.registries.kubernetes";
  const registry = read(draft, kubernetes) ?? read(base, kubernetes);
  if (registry !== undefined) put(draft, MAIN_KIND, kubernetes, registry);
  put(draft, MAIN_KIND, "cluster.discovery.enabled", id !== undefined);
  if (endpoint && endpoint !== DEFAULT_DISCOVERY) {
    put(draft, MAIN_KIND, "cluster.discovery.registries.service.endpoint", endpoint);
  }
  return others.length === 0;
}
