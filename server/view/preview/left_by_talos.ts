// SPDX-License-Identifier: AGPL-3.0-or-later

/** Names the parts of a configuration change that Talos does not carry out itself. @module */

import { summarizeRedacted } from "../../../controllers/safety/config_risk/summary.ts";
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

function describeNodeMetadata(before: string, after: string): string[] {
  const [old, wanted] = [listRestricted(before), listRestricted(after)];
  return Object.entries({ sets: wanted.difference(old), removes: old.difference(wanted) })
    .filter(([, items]) => items.size > 0)
    .map(([verb, items]) =>
      `the server ${verb} ${[...items].join(", ")}, which Kubernetes forbids a worker to do`
    );
}

/** Compares two redacted configurations. */
export function listLeftByTalos(before: string, after: string): string[] {
  const { addons } = summarizeRedacted(after);
  return [
    ...describeNodeMetadata(before, after),
    ...summarizeRedacted(before).addons.filter((name) => !addons.includes(name))
      .map((name) =>
        `the DaemonSet ${name} keeps running until you delete it: see "batuta ctl cluster manifests"`
      ),
  ];
}
