// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells whether an emulated cluster has a CNI. @module */

import type { ObjectTable } from "./objects.ts";

interface Cluster {
  readonly hasTalosCni?: boolean | undefined;
  readonly objects: ObjectTable;
  readonly real?: object | undefined;
}

/** The names of DaemonSets and manifests that install a pod network. */
export const CNI = /antrea|calico|canal|cilium|cni|flannel|kube-router/;

/** No Node is Ready until Talos or the user has installed a pod network. */
export function hasPodNetwork({ hasTalosCni, objects, real }: Cluster): boolean {
  return hasTalosCni || real !== undefined ||
    objects.all.keys().some((key) => key.startsWith("DaemonSet/") && CNI.test(key));
}
