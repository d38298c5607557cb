// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says which labels and taints the server sets or removes for workers. @module */

import { summarizeRedacted } from "../../../controllers/risk/config/summary.ts";
import { formatTaint, restrictedOf } from "../../../talos/config/node_metadata.ts";

function listRestricted(redacted: string): Set<string> {
  const { isControlPlane, node } = summarizeRedacted(redacted);
  const { labels, taints } = restrictedOf(node);
  return new Set(
    isControlPlane ? [] : [
      ...Object.entries(labels).map(([key, value]) => `the label ${key}=${value}`),
      ...taints.map((taint) => `the taint ${formatTaint(taint)}`),
    ],
  );
}

/** Compares two redacted configurations. */
export function describeNodeMetadata(before: string, after: string): string[] {
  const [old, wanted] = [listRestricted(before), listRestricted(after)];
  return Object.entries({ sets: wanted.difference(old), removes: old.difference(wanted) })
    .filter(([, items]) => items.size > 0)
    .map(([verb, items]) =>
      `the server ${verb} ${[...items].join(", ")}, which Kubernetes forbids a worker to do`
    );
}
