// SPDX-License-Identifier: AGPL-3.0-or-later

/** The interface through which controllers apply manifests and check their rollout. @module */

import type { Clock } from "../../../lib/base/clock.ts";
import type { Manifest } from "../../../lib/lang/yaml/manifests.ts";
import type { KubernetesCaller } from "../caller.ts";
import { type Tree, valueAt } from "../objects.ts";
import type { KubernetesTarget } from "../target.ts";
import { ObjectClient, type ObjectRef } from "./object_client.ts";
import { type Release, syncRelease } from "./release.ts";
import { type ObjectOutcome, syncManifests, type SyncOptions } from "./sync.ts";

/** Applies manifests to clusters. */
export interface ManifestApi {
  /** With `release`, Helm hooks run at their events. Without it, they are ordinary objects. */
  sync(
    target: KubernetesTarget,
    manifests: readonly Manifest[],
    options: SyncOptions & { readonly release?: Release | undefined },
    signal: AbortSignal,
  ): AsyncIterable<ObjectOutcome>;
  /** Whether all pods of a Deployment or a DaemonSet are new and available. */
  isRolledOut(target: KubernetesTarget, ref: ObjectRef, signal: AbortSignal): Promise<boolean>;
  /** When this process last changed an object in a cluster; 0 if it never did. */
  changedMs(cluster: string): number;
}

/** Creates the manifest client. */
export function createManifestApi(caller: KubernetesCaller, clock: Clock): ManifestApi {
  const changed = new Map<string, number>();
  return {
    async *sync(target, manifests, options, signal) {
      const client = new ObjectClient(caller, target, signal);
      const outcomes = options.release === undefined
        ? syncManifests(client, manifests, options)
        : syncRelease(client, manifests, options, options.release);
      for await (const outcome of outcomes) {
        const hasChanged = !options.isDryRun && outcome.change !== "none" && !outcome.error;
        if (hasChanged) changed.set(target.cluster, clock.nowMs());
        yield outcome;
      }
    },
    isRolledOut: async (target, ref, signal) =>
      isRolledOut(await new ObjectClient(caller, target, signal).find(ref) ?? {}),
    changedMs: (cluster) => changed.get(cluster) ?? 0,
  };
}

function isRolledOut(object: Tree): boolean {
  const count = (...path: string[]): number => Number(valueAt(object, ...path) ?? 0);
  if (count("status", "observedGeneration") < count("metadata", "generation")) return false;
  const [wanted, fields] = object.kind === "DaemonSet"
    ? [count("status", "desiredNumberScheduled"), ["updatedNumberScheduled", "numberAvailable"]]
    : [count("spec", "replicas"), ["replicas", "updatedReplicas", "availableReplicas"]];
  return fields.every((field) => count("status", field) === wanted);
}
