// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the versions that a sync keeps for a release channel, and that a git source would not. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { Cluster } from "../cluster/cluster.ts";
import { SETTINGS } from "../cluster/settings.ts";
import { planSync } from "./change_set.ts";
import { type Existing, ofType } from "./existing.ts";
import type { RenderedTemplate } from "./load.ts";

const PRODUCTS = [["talosVersion", "Talos"], ["kubernetesVersion", "Kubernetes"]] as const;

/** A warning for each version that a git source with this template would downgrade. */
export function findChannelVersions(template: RenderedTemplate, existing: Existing): string[] {
  const [stored] = ofType(existing, Cluster);
  if (stored === undefined) return [];
  const [kept = stored.spec, pinned = stored.spec] = [false, true].map((pinsVersions) => {
    const change = planSync(template, existing, { pinsVersions }).changes
      .find(({ verb, resource }) => verb === "update" && resource.metadata.type === Cluster.type);
    return change && fromBinary(Cluster.schema, change.resource.protoSpec);
  });
  return PRODUCTS.filter(([field]) => kept[field] !== pinned[field]).map(([field, name]) =>
    `The release channel has upgraded ${name} to ${
      kept[field]
    }. A sync keeps that version, but a ` +
    `git source would downgrade it to ${pinned[field]}: update the template, or add the ` +
    `annotation "${SETTINGS.patchReleases.key}: channel".`
  );
}
