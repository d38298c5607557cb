// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Talos's update of its Node's labels and taints. A worker sends it with the kubelet's credentials,
 * so NodeRestriction refuses all of it if it changes a taint or a restricted label.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { asText, asTrees, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import {
  isRestrictedLabel,
  type NodeMetadata,
  type Taint,
} from "../../talos/config/node_metadata.ts";

/** The labels and taints of a Node, and the keys that Talos owns. */
export interface AppliedMetadata extends NodeMetadata {
  readonly ownedLabels?: readonly string[] | undefined;
  readonly ownedTaints?: readonly string[] | undefined;
}

/** The taints of a Node object. */
export function readTaints(node: Tree): Taint[] {
  return asTrees(valueAt(node, "spec", "taints")).map(({ key, value, effect }) => (
    { key: asText(key), value: asText(value), effect: asText(effect) }
  ));
}

/** Talos takes over a key that is absent or has the wanted value. */
function merge<V>(present: [string, V][], wanted: [string, V][], owned: readonly string[] = []) {
  const values = new Map(present);
  const own = new Map(
    wanted.filter(([key, value]) =>
      owned.includes(key) || isDeepStrictEqual(values.get(key) ?? value, value)
    ),
  );
  const entries = [
    ...present.filter(([key]) => own.has(key) || !owned.includes(key)),
    ...[...own].filter(([key]) => !values.has(key)),
  ].map(([key, value]) => [key, own.get(key) ?? value] as const);
  return { entries, owned: [...own.keys()] };
}

/** The Node after the update; the same object if the update is refused. */
export function applyNodeMetadata(
  node: AppliedMetadata,
  wanted: NodeMetadata,
  isControlPlane: boolean,
): AppliedMetadata {
  const byKey = ({ taints }: NodeMetadata) =>
    taints.map((taint): [string, Taint] => [taint.key, taint]);
  const labels = merge(
    Object.entries(node.labels),
    Object.entries(wanted.labels),
    node.ownedLabels,
  );
  const taints = merge(byKey(node), byKey(wanted), node.ownedTaints);
  const next = {
    labels: Object.fromEntries(labels.entries),
    taints: taints.entries.map(([, taint]) => taint),
    ownedLabels: labels.owned,
    ownedTaints: taints.owned,
  };
  const isForbidden = !isDeepStrictEqual(next.taints, node.taints) ||
    Object.keys({ ...node.labels, ...next.labels })
      .some((key) => isRestrictedLabel(key) && node.labels[key] !== next.labels[key]);
  return isForbidden && !isControlPlane ? node : next;
}
