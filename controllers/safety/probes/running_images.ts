// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the images that a canary resolves after a change of registries or mirrors. @module */

import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import { valueAt } from "../../../adapters/kubernetes/objects.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import type { ConfigDocument } from "../../../talos/config/documents.ts";
import type { ProbeRun } from "./subject.ts";

/** The call that tells which images run. */
export type PodListing = Pick<KubernetesApi, "listPods">;

/** After a change of registries, the canary resolves at most this many images that it has. @limit Rollouts */
const MAX_OWN_IMAGES = 24;

/** After a change of registries, the canary pulls at most this many images of other nodes, the smallest first. @limit Rollouts */
const MAX_OTHER_IMAGES = 8;

/** Whether two configurations differ in their mirrors, or in the credentials or CAs of registries. */
export function changesRegistries(
  ...both: [readonly ConfigDocument[], readonly ConfigDocument[]]
): boolean {
  const [before, after] = both.map((documents) =>
    JSON.stringify(
      documents.flatMap(({ kind, value }) =>
        kind.startsWith("Registry") ? [value] : [valueAt(value, "machine", "registries")]
      ).filter(Boolean),
    )
  );
  return before !== after;
}

/**
 * Those of the stored images that a pod runs. A mirror need not have any other.
 *
 * @param own The canary's images, as `NAME@DIGEST`, the smallest first.
 * @param others Those of each peer.
 */
export async function listRunningImages(
  kubernetes: PodListing,
  own: readonly string[],
  others: readonly (readonly string[])[],
  { cluster, node, peers, signal }: Pick<ProbeRun, "cluster" | "node" | "peers" | "signal">,
): Promise<string[]> {
  if (cluster === undefined) return [];
  const pods = await Promise.all(
    [node, ...peers].filter(({ name }) => name !== "").map(({ name }) =>
      kubernetes.listPods(cluster, name, { signal }).catch((error): never[] => {
        if (signal.aborted || codeOf(error) === undefined) throw error;
        return [];
      })
    ),
  );
  const running = new Set(
    pods.flat().flatMap(({ phase, images }) => phase === "Running" ? images.map(normalize) : []),
  );
  const isRunning = (image: string): boolean => image.split("@").some((part) => running.has(part));
  // The smallest of each peer come first.
  const foreign = others.flatMap((images) =>
    images.filter(isRunning).map((image, at) => ({ image, at }))
  )
    .sort((left, right) => left.at - right.at).map(({ image }) => image)
    .filter((image) => !own.includes(image));
  return [
    ...own.filter(isRunning).slice(0, MAX_OWN_IMAGES),
    ...[...new Set(foreign)].slice(0, MAX_OTHER_IMAGES),
  ];
}

/** The digest that a pod names, or else the name under which the container runtime stores the image. */
function normalize(image: string): string {
  const [name = "", digest] = image.split("@");
  if (digest !== undefined) return digest;
  const hasRegistry = /^(?:[^/]*[.:][^/]*|localhost)\//.test(name);
  const full = (hasRegistry ? name : `docker.io/${name}`).replace(
    /^docker\.io\/(?=[^/]+$)/,
    "$&library/",
  );
  return /:[^/]+$/.test(full) ? full : `${full}:latest`;
}
