// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the config patches of a machine, in the order of their scopes. @module */

import type { Resource } from "../../lib/cosi/resource.ts";
import { LABEL_CLUSTER_MACHINE, LABEL_DISABLED, LABEL_MACHINE_SET } from "../labels.ts";
import type { ConfigPatch } from "./config_patch.ts";

type Patch = Resource<typeof ConfigPatch>;

/** The patches that apply to a machine, first to last. */
export function patchesOf(
  { metadata: { id, labels } }: { readonly metadata: Pick<Patch["metadata"], "id" | "labels"> },
  { ofMachine, ofCluster }: Readonly<Record<"ofMachine" | "ofCluster", readonly Patch[]>>,
): readonly Patch[] {
  const isWhole = ({ metadata }: Patch): boolean =>
    metadata.labels[LABEL_MACHINE_SET] === undefined &&
    metadata.labels[LABEL_CLUSTER_MACHINE] === undefined;
  const scopes = [
    ofMachine,
    ofCluster.filter(isWhole),
    ofCluster.filter(({ metadata }) =>
      metadata.labels[LABEL_CLUSTER_MACHINE] === undefined &&
      metadata.labels[LABEL_MACHINE_SET] === labels[LABEL_MACHINE_SET]
    ),
    ofCluster.filter(({ metadata }) => metadata.labels[LABEL_CLUSTER_MACHINE] === id),
  ];
  return scopes.flat().filter(({ metadata }) =>
    metadata.phase === "running" && metadata.labels[LABEL_DISABLED] === undefined
  );
}
