// SPDX-License-Identifier: AGPL-3.0-or-later

/** Replaces Flannel with another CNI, such as Cilium. @module */

import { existsSync } from "node:fs";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { draftOf } from "../../../lib/cosi/typed.ts";
import type { Change } from "../../../proto/gen/batuta/preview_pb.ts";
import { KubernetesManifestGroupSpec_Mode as Mode } from "../../../proto/gen/omni/specs_pb.ts";
import { cniGroupIdOf, KubernetesManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { readText } from "../../input_file.ts";
import { usageError } from "../../usage.ts";
import { CILIUM_EXAMPLE } from "../everyday.ts";
import { applyChange, deleteChange } from "../plan/change_set.ts";
import { creationOf } from "../plan/review.ts";
import {
  hasSetting,
  otherPatches,
  type Scope,
  setElsewhere,
  type Setting,
  writePatch,
} from "./scope.ts";

/** The value of `--cni`. */
export interface CniChoice {
  readonly hasFlannel: boolean;
  readonly manifests?: string;
}

/** The name of the patch and of the manifest group. */
export const CNI_NAME = "cni";

/** The patch that turns Flannel off. */
export const WITHOUT_FLANNEL = "cluster:\n  network:\n    cni:\n      name: none\n";

const CNI: Setting[] = [["v1alpha1", "cluster", "network", "cni"], ["KubeFlannelCNIConfig"]];

/** Reads the option `--cni`, and its file. */
export function readCni(value: string): CniChoice {
  const word = value.trim().toLowerCase();
  if (word === "flannel" || word === "none") return { hasFlannel: word === "flannel" };
  if (/^\w+$/.test(word) && !existsSync(value)) {
    throw usageError(`--cni takes the file with the manifests of ${value}.\n${CILIUM_EXAMPLE}`);
  }
  const manifests = readText(value.replace(/^@/, ""));
  if (manifests.trim() === "") throw usageError(`the manifests of --cni are empty: "${value}"`);
  return { hasFlannel: false, manifests };
}

/** The changes of a cluster's patches and manifests. `groups` are its manifest groups. */
export function cniChanges(
  scope: Scope,
  groups: readonly Metadata[],
  { hasFlannel, manifests }: CniChoice,
): Change[] {
  const id = cniGroupIdOf(scope.labels[LABEL_CLUSTER] ?? "");
  const stored = groups.find((group) => group.id === id);
  if (hasFlannel) {
    const other = otherPatches(scope, CNI_NAME).find((patch) => hasSetting(patch, CNI));
    if (other !== undefined) throw setElsewhere("return to Flannel", other);
    return [...writePatch(scope, CNI_NAME, undefined), ...stored ? [deleteChange(stored)] : []];
  }
  const patch = writePatch(scope, CNI_NAME, WITHOUT_FLANNEL);
  if (manifests === undefined) return patch;
  const spec = { data: manifests, mode: Mode.FULL };
  const content = { spec, labels: scope.labels, annotations: { name: CNI_NAME } };
  return [
    ...patch,
    stored === undefined
      ? creationOf(KubernetesManifestGroup, id, content)
      : applyChange(draftOf(KubernetesManifestGroup, stored, { spec })),
  ];
}
