// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies patches of either form to a configuration of any contract. Talos 1.14 has a document for
 * most settings and refuses the v1alpha1 form next to it; older versions lack the documents.
 *
 * The settings in question are moved into their documents and patched there. Documents that the
 * configuration did not have then move back. Nothing is converted if Talos accepts the plain result
 * and does what the patches say. A setting without an equivalent stays, and validation reports it.
 *
 * @module
 */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { type ConfigModel, encodeConfig, loadConfig } from "../config_load.ts";
import type { DeleteSelector } from "../patch/delete.ts";
import { mergePatch, parsePatch, patchConfig, type StrategicPart } from "../patch/patch.ts";
import { documentType, MAIN_KIND } from "../schema/schema.ts";
import { CONTROL_PLANE_KINDS, findConflicts } from "../validate/conflicts.ts";
import { correct } from "./corrections.ts";
import { type Draft, draftOf, isControlPlane, put, read, removeKind, take } from "./draft.ts";
import { ADMISSION, ADMISSION_KIND, CONTROL_PLANE_ROLE, MOVES } from "./moves.ts";
import { convertSwitches, moveFields, type Targets, toDocuments } from "./to_documents.ts";
import { DISCOVERY, EXCLUSIVE_KINDS, hasFields, toFields } from "./to_fields.ts";
import { listUnknownFields, type UnknownField } from "../schema/unknown_fields.ts";

/** What the patches are applied for. */
export interface ConvertOptions {
  /** The contract was raised, so a patch may delete a default that no longer exists. */
  readonly isRaised?: boolean;
  /** The minor version of the Talos that reads the result. By default the newest. */
  readonly minor?: number;
}

/** Deleting one of these documents turns off what the v1alpha1 form has on by default. */
const DEFAULT_FEATURES: ReadonlySet<string> = new Set([
  DISCOVERY,
  "KubeFlannelCNIConfig",
  "KubePrismConfig",
  ADMISSION_KIND,
]);

/** Both replace `cluster.network`. */
const NETWORK_KINDS = ["KubeNetworkConfig", "KubeFlannelCNIConfig"];

/**
 * Applies patches in their order; the last one wins, whichever form it has.
 *
 * @throws CodedError `invalidArgument` for a patch that cannot be read or applied.
 */
export function applyConvertedPatches(
  config: string,
  texts: readonly string[],
  { isRaised = false, minor = Infinity }: ConvertOptions = {},
): string {
  const patches = texts.map(parsePatch);
  const lists = patches.flatMap((patch) => patch.form === "strategic" ? [patch.parts] : []);
  if (lists.length === 0 || lists.length < patches.length) return patchConfig(config, patches);
  const base = loadConfig(config);
  const isWorker = !isControlPlane(draftOf(base));
  const parts = lists.flat().filter((part) => !isWorker || !isOfControlPlane(part));
  const foreign = listForeignKinds(base, parts, minor);
  const draft = mergePlainly(base, parts, foreign, minor) ??
    convert(base, parts, foreign, isRaised);
  correct(draft, draftOf(base), minor);
  return encodeConfig([...draft.values()]);
}

function kindOf(part: StrategicPart): string {
  return part.kind === "merge" ? part.document.kind : part.selector.kind;
}

/** A worker ignores the control plane's v1alpha1 fields, but would refuse these. */
function isOfControlPlane(part: StrategicPart): boolean {
  return CONTROL_PLANE_KINDS.has(kindOf(part)) ||
    part.kind === "delete" && part.selector.kind === "KubeNodeConfig" &&
      part.selector.path[1] === CONTROL_PLANE_ROLE;
}

function sinceOf(kind: string): number {
  return documentType(kind)?.since ?? 0;
}

/** The kinds in the patches whose settings this configuration or its Talos has in the other form. */
function listForeignKinds(
  base: ConfigModel,
  parts: readonly StrategicPart[],
  minor: number,
): Set<string> {
  const present = new Set(base.map(({ kind }) => kind));
  const documents = [...base, ...parts.flatMap((part) => "document" in part ? part.document : [])];
  const others = documents.filter(({ kind }) => kind !== MAIN_KIND);
  const conflicting = documents.filter(({ kind }) => kind === MAIN_KIND)
    .flatMap((main) => findConflicts([main, ...others])).map(({ kind }) => kind);
  const isOld = !present.has("KubeletConfig");
  const kinds = new Set(
    parts.map(kindOf).filter((kind) =>
      !present.has(kind) && hasFields(kind) &&
      (sinceOf(kind) > minor || conflicting.includes(kind) ||
        kind === "EtcdMemberConfig" || isOld && sinceOf(kind) >= 14 && EXCLUSIVE_KINDS.has(kind))
    ),
  );
  for (const kind of listDeletedKinds(parts)) if (!DEFAULT_FEATURES.has(kind)) kinds.delete(kind);
  if (!isOld) return kinds.difference(DEFAULT_FEATURES);
  return NETWORK_KINDS.some((kind) => kinds.has(kind))
    ? kinds.union(new Set(NETWORK_KINDS))
    : kinds;
}

function listDeletedKinds(parts: readonly StrategicPart[]): string[] {
  return parts.flatMap((part) =>
    part.kind === "delete" && part.selector.path.length === 0 && !part.selector.name
      ? part.selector.kind
      : []
  );
}

/** The result of Talos's own merge, if it needs no conversion. */
function mergePlainly(
  base: ConfigModel,
  parts: readonly StrategicPart[],
  foreign: Targets,
  minor: number,
): Draft | undefined {
  const isLost = (part: StrategicPart) => part.kind === "delete" && foreign.has(kindOf(part));
  if (parts.some(isLost) || foreign.values().some((kind) => sinceOf(kind) > minor)) return;
  try {
    const plain = mergePatch(base, parts);
    const draft = draftOf(plain);
    // Only in the v1alpha1 form does Talos add the label and the taint of a control plane.
    const labels = read(draft, "labels", "KubeNodeConfig");
    const losesRole = foreign.has("KubeNodeConfig") && isControlPlane(draft) &&
      !(labels instanceof Map && labels.has(CONTROL_PLANE_ROLE));
    return losesRole || findConflicts(plain).length > 0 ? undefined : draft;
  } catch (error) {
    // A patch may delete a field that is in a document now.
    if (codeOf(error) !== "invalidArgument") throw error;
  }
}

function convert(
  base: ConfigModel,
  parts: readonly StrategicPart[],
  foreign: Targets,
  isRaised: boolean,
): Draft {
  // A patch that deletes a document asks for the v1alpha1 form.
  const targets = new Set(base.map(({ kind }) => kind))
    .difference(new Set(listDeletedKinds(parts))).union(foreign);
  if (draftOf(base).has("KubeletConfig") && targets.has("KubeletConfig")) {
    targets.add("KubeCredentialProviderConfig");
  }
  let draft = draftOf(base);
  toDocuments(draft, foreign);
  for (const part of parts) {
    const steps = part.kind === "delete" && part.selector.kind === MAIN_KIND
      ? convertDelete(draft, part.selector, targets)
      : [part];
    try {
      draft = draftOf(mergePatch([...draft.values()], steps));
    } catch (error) {
      if (!isRaised || part.kind !== "delete" || codeOf(error) !== "invalidArgument") throw error;
    }
    const merged = listUnknownFields(draft.values());
    moveFields(draft, targets);
    refuseLostFields(merged, draft);
  }
  const unknown = listUnknownFields(draft.values());
  // Without the public service, only a patch adds this kind, such as that of the embedded service.
  if (draft.values().some(({ kind }) => kind === DISCOVERY)) targets.add(DISCOVERY);
  convertSwitches(draft, targets);
  // Only the v1alpha1 form has `extraMounts`, so all kubelet settings move there.
  const kubelet = targets.has("KubeletConfig") && read(draft, "machine.kubelet") !== undefined
    ? ["KubeletConfig", "KubeCredentialProviderConfig"]
    : [];
  const hasNetwork = foreign.has("KubeNetworkConfig");
  const single = [...foreign].filter((kind) => !hasNetwork || !NETWORK_KINDS.includes(kind));
  const groups = [kubelet, hasNetwork ? NETWORK_KINDS : [], ...single.map((kind) => [kind])];
  draft = groups.reduce((done, kinds) => toFields(done, kinds, draftOf(base)) ?? done, draft);
  refuseLostFields(unknown, draft);
  return draft;
}

/** Some sections are converted as a whole, which would silently drop an unknown field. */
function refuseLostFields(before: readonly UnknownField[], draft: Draft): void {
  if (before.length === 0) return;
  const after = listUnknownFields(draft.values());
  const lost = before.find(({ name, value }) =>
    !after.some((kept) => kept.name === name && kept.value === value)
  );
  if (lost === undefined) return;
  throw new CodedError(
    "invalidArgument",
    `Cannot convert the unknown field ${lost.id} to the form of this cluster's configuration: ` +
      'correct its name, or write it in the form that "batuta ctl machine config" shows',
  );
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
