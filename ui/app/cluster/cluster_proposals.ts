// SPDX-License-Identifier: AGPL-3.0-or-later

/** Cluster-wide actions for the preview dialog: delete, protect, lock, and rotate a CA. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { type Metadata, refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { sameRecord } from "../../../lib/cosi/state/same_record.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { ANNOTATION_CLUSTER_LOCKED } from "../../../resources/labels.ts";
import { lockNoteOf } from "../../../resources/maintenance/skips.ts";
import { PATCH_CHANNEL } from "../../../resources/release/channel.ts";
import { RotateKubernetesCA, RotateTalosCA } from "../../../resources/rotation/rotation.ts";
import type { Api } from "../../core/connection/api.ts";
import { forEachConcurrently } from "../../core/preview/apply.ts";
import type { Plan, Proposal } from "../../core/preview/proposal.ts";
import { put, removal, update, type Write } from "../../core/preview/steps.ts";
import { count } from "../../core/text/format.ts";
import { ctl } from "../../core/text/safe.ts";

/** Whether the cluster has the lock annotation. */
export function isLockedCluster({ metadata }: Resource<typeof Cluster>): boolean {
  return ANNOTATION_CLUSTER_LOCKED in metadata.annotations;
}

/** Reads the current cluster resource. Throws `notFound` if it was deleted. */
export async function getCluster(api: Api, id: string): Promise<Resource<typeof Cluster>> {
  const cluster = await api.find(Cluster, id);
  if (cluster !== undefined) return cluster;
  throw new CodedError("notFound", `Cannot find cluster "${id}": it was deleted`);
}

/** Deletes clusters and the resources that they own. */
export function clusterDeletion(ids: readonly string[]): Proposal {
  const name = ids.length === 1 ? ids.join() : `${ids.length} clusters`;
  return {
    title: `Delete ${name}`,
    verb: "Delete",
    plan: async (api) => ({
      steps: await Promise.all(ids.map(async (id) => removal(Cluster, await getCluster(api, id)))),
      weight: "dataLoss",
      name,
      independent: true,
    }),
  };
}

function idsOf(clusters: readonly Metadata[]): string[] {
  return clusters.map(({ id }) => id);
}

/** Names one cluster, or counts several. */
export function nameOfClusters(ids: readonly string[]): string {
  return ids.length === 1 ? ids.join() : count(ids.length, "cluster");
}

/**
 * Removes and sets labels or annotations of the clusters as a form has `opened` them, so that the
 * preview finds the changes of others. Clusters that have the result already are skipped.
 */
export async function planMetadata(
  api: Api,
  opened: readonly Metadata[],
  field: "labels" | "annotations",
  set: Readonly<Record<string, string>>,
  dropped: readonly string[],
): Promise<Plan> {
  const writes = new Map<string, Write>();
  const ids = idsOf(opened);
  await forEachConcurrently(opened, async (metadata) => {
    const { id } = metadata;
    const stored = { ...await getCluster(api, id), metadata };
    const kept = Object.entries(stored.metadata[field]).filter(([key]) => !dropped.includes(key));
    const next = { ...Object.fromEntries(kept), ...set };
    if (sameRecord(next, stored.metadata[field])) return;
    writes.set(id, update(Cluster, stored, { [field]: next }));
  });
  return {
    steps: ids.flatMap((id) => writes.get(id) ?? []),
    skipped: ids.filter((id) => !writes.has(id)).map((id) => `${id}: it already has these values`),
    follow: [],
    independent: true,
  };
}

/** Sets and removes labels of clusters. Other labels are kept. */
export function clusterLabelling(
  clusters: readonly Metadata[],
  set: Readonly<Record<string, string>>,
  dropped: readonly string[],
): Proposal {
  const ids = idsOf(clusters);
  const pairs = Object.entries(set).map(([key, value]) => `${key}=${value}`);
  const words = [
    ...dropped.filter((key) => !Object.hasOwn(set, key)).map((key) => `${key}-`),
    ...pairs,
  ];
  // The command splits its arguments at separators. Other labels need `ctl apply`.
  const isPlain = words.every((word) => /^\w[\w./-]*(?:-|=(?:[\w./-]*\w)?)$/.test(word));
  return {
    title: `Label ${nameOfClusters(ids)}`,
    plan: async (api) => ({
      ...await planMetadata(api, clusters, "labels", set, dropped),
      notes: ["Notification targets and new staged upgrades select clusters by their labels."],
      command: isPlain
        ? ids.map((id) => ctl("cluster", "label", id, ...words)).join("\n")
        : undefined,
    }),
  };
}

/** Makes clusters follow patch releases after a delay; without a delay, no channel. */
export function clusterChannel(clusters: readonly Metadata[], delay: string | undefined): Proposal {
  const ids = idsOf(clusters);
  const [channelKey, delayKey] = [SETTINGS.releaseChannel.key, SETTINGS.releaseDelayMs.key];
  const set = delay === undefined ? {} : { [channelKey]: PATCH_CHANNEL, [delayKey]: delay };
  const words = delay === undefined ? ["none"] : [PATCH_CHANNEL, "--channel-delay", delay];
  const note = delay === undefined
    ? "No upgrade starts automatically. An upgrade that has started continues."
    : `Each patch release is installed ${delay} after the server first offers it, which ` +
      "reboots the machines. Without maintenance windows, an upgrade can start at once.";
  return {
    title: `Set the release channel of ${nameOfClusters(ids)}`,
    plan: async (api) => ({
      ...await planMetadata(api, clusters, "annotations", set, [channelKey, delayKey]),
      notes: [note],
      command: ids.map((id) => ctl("cluster", "set", id, "--channel", ...words)).join("\n"),
    }),
  };
}

/** Turns deletion protection on or off. */
export function clusterProtection(id: string, isProtected: boolean): Proposal {
  const verb = isProtected ? "Turn on" : "Turn off";
  return {
    title: `${verb} deletion protection of ${id}`,
    verb,
    plan: async (api) => {
      const stored = await getCluster(api, id);
      const annotations = {
        ...stored.metadata.annotations,
        [SETTINGS.deletionProtection.key]: String(isProtected),
      };
      return {
        steps: [update(Cluster, stored, { annotations })],
        command: ctl("cluster", "set", id, "--deletion-protection", isProtected ? "on" : "off"),
        notes: [
          isProtected
            ? "No client can delete the cluster or its last control plane."
            : "Any Operator of the cluster can delete it, which wipes its machines.",
        ],
      };
    },
  };
}

/** Locks or unlocks a cluster. */
export function clusterLock(id: string, isLocked: boolean, identity = "anonymous"): Proposal {
  const author = identity === "anonymous" ? "" : identity;
  const verb = isLocked ? "Lock" : "Unlock";
  return {
    title: `${verb} ${id}`,
    verb,
    plan: async (api) => {
      const stored = await getCluster(api, id);
      if (!isLocked && isImporting(stored.metadata)) {
        return await (await import("../adoption/import_unlock.ts")).importUnlock(id).plan(api);
      }
      const { [ANNOTATION_CLUSTER_LOCKED]: _, ...others } = stored.metadata.annotations;
      const annotations = isLocked
        ? { ...others, [ANNOTATION_CLUSTER_LOCKED]: lockNoteOf(author, "") }
        : others;
      const note = isLocked
        ? "No changes are applied to the cluster's machines. The cluster and its machines cannot be removed."
        : "Changes made while the cluster was locked are now applied to its machines.";
      return { steps: [update(Cluster, stored, { annotations })], notes: [note] };
    },
  };
}

const CA_TYPES = {
  Talos: {
    type: RotateTalosCA,
    after: "Afterwards, earlier break-glass talosconfigs no longer work.",
  },
  Kubernetes: {
    type: RotateKubernetesCA,
    after:
      "The rotation restarts kube-proxy, the CNI and CoreDNS. Restart your own pods that call the Kubernetes API afterwards.",
  },
};

/** Rotates the Talos CA or the Kubernetes CA. */
export function caRotation(id: string, which: keyof typeof CA_TYPES): Proposal {
  const { type, after } = CA_TYPES[which];
  const annotations = { timestamp: new Date().toISOString() };
  return {
    title: `Rotate the ${which} CA of ${id}`,
    verb: "Rotate",
    plan: async (api) => ({
      steps: [await put(api, type, id, { spec: {}, annotations })],
      command: ctl("cluster", "rotate", id, `${which.toLowerCase()}-ca`),
      notes: ["A rotation cannot be cancelled or rolled back after it starts.", after],
      weight: "restart",
      follow: [refOf(Cluster, id)],
    }),
  };
}
