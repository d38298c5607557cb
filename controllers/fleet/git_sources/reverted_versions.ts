// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the rollouts that must stop, because a commit takes them back and is itself held. @module */

import { create, fromBinary } from "@bufbuild/protobuf";
import { instantMs, type Metadata } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { isLowerVersion } from "../../../lib/lang/version.ts";
import {
  type GitClusterPatches,
  type GitRevertedVersions,
  GitRevertedVersionsSchema,
} from "../../../proto/gen/batuta/git_source_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import { KernelArgs } from "../../../resources/talos/kernel_args.ts";
import { keyOf } from "../../../resources/templates/existing.ts";
import type { Difference } from "./differences.ts";
import { hasEffect } from "./patch_changes.ts";

/**
 * What the held changes would replace. A higher version stops nothing, because it may be refused
 * only until the running upgrade has finished.
 *
 * @param differences With the patches that wait for their turn in a staged upgrade.
 * @param reviewed The same differences, with their holds.
 * @param records A repair waits for its turn only briefly, but long enough for another machine.
 */
export function findRevertedVersions(
  state: StateView,
  differences: readonly Difference[],
  reviewed: readonly Difference[],
  records: readonly GitClusterPatches[],
): GitRevertedVersions[] {
  const repairs = new Set(records.flatMap(({ cluster, isRepair }) => isRepair ? cluster : []));
  const held = new Set(reviewed.filter(({ hold }) => hold).map(keyOf));
  const waiting = new Set(
    reviewed.filter(({ id, isStaged }) => repairs.has(id) && !isStaged).map(keyOf),
  );
  return differences.flatMap(({ type, id, changes, isRemoved }) => {
    const stored = peekResource(state, Cluster, id)?.spec;
    // A file that was deleted by mistake must not stop a repair.
    if (type !== Cluster.type || !stored || isRemoved) return [];
    const isHeld = held.has(keyOf({ type, id }));
    if (!isHeld && !waiting.has(keyOf({ type, id }))) return [];
    const changed = (...types: readonly { readonly type: string }[]) =>
      changes.filter((each) =>
        types.some(({ type }) => type === each.resource.metadata.type) && hasEffect(state, each)
      ).map(({ resource }) => resource);
    const patches = changed(ConfigPatch).map(({ metadata }) => metadata.id);
    if (!isHeld) return create(GitRevertedVersionsSchema, { cluster: id, patches });
    const [update] = changed(Cluster);
    const wanted = update ? fromBinary(Cluster.schema, update.protoSpec) : stored;
    const revertedOf = (field: "talosVersion" | "kubernetesVersion"): string =>
      isLowerVersion(wanted[field], stored[field]) ? stored[field] : "";
    const [talos, kubernetes] = [revertedOf("talosVersion"), revertedOf("kubernetesVersion")];
    const hasImage = changed(ExtensionsConfiguration, KernelArgs).length > 0;
    if (!talos && !kubernetes && patches.length === 0 && !hasImage) return [];
    return create(GitRevertedVersionsSchema, { cluster: id, talos, kubernetes, patches, hasImage });
  });
}

/**
 * The stops of a paused source, all of whose changes are held. A pause starts no rollout, so the
 * earlier stops stay. Users pause a source to make changes by hand, so it stops none of those.
 */
export function keepEarlierStops(
  state: StateView,
  found: readonly GitRevertedVersions[],
  earlier: readonly GitRevertedVersions[],
  pausedMs: number,
): GitRevertedVersions[] {
  const isUntouched = (stored: { readonly metadata: Metadata } | undefined): boolean =>
    stored === undefined || instantMs(stored.metadata.updated) <= pausedMs;
  return found.flatMap((now) => {
    const { cluster } = now;
    const before = earlier.find((each) => each.cluster === cluster);
    if (before === undefined) return [];
    const images = [
      ...listResources(state, ExtensionsConfiguration, { [LABEL_CLUSTER]: cluster }),
      ...listResources(state, KernelArgs),
    ];
    return create(GitRevertedVersionsSchema, {
      cluster,
      talos: now.talos === before.talos ? now.talos : "",
      kubernetes: now.kubernetes === before.kubernetes ? now.kubernetes : "",
      patches: now.patches.filter((id) =>
        before.patches.includes(id) && isUntouched(peekResource(state, ConfigPatch, id))
      ),
      hasImage: now.hasImage && before.hasImage && images.every(isUntouched),
    });
  });
}
