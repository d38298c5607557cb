// SPDX-License-Identifier: AGPL-3.0-or-later

/** Chooses between the emulated Kubernetes API and real Kubernetes programs. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { keepPermissions, permissionsOf } from "../permissions.ts";

/** The binaries of a real Kubernetes control plane. */
export type KubernetesPrograms = NonNullable<Awaited<ReturnType<typeof chooseKubernetes>>>;

/**
 * Finds the real Kubernetes binaries. If none are used, revokes the permission to run programs.
 * With `--once` the lab exits as soon as its cluster is running, so it uses the binaries only if
 * `--kubernetes` or `--real-nodes` is given.
 */
export async function chooseKubernetes(
  { kubernetes, once, realNodes }: {
    readonly realNodes?: true;
    readonly kubernetes?: string | false;
    readonly once?: true;
  },
) {
  const { findKubernetesPrograms } = await import("../../lab/kubernetes/real/programs.ts");
  const mayRun = Deno.permissions.querySync({ name: "run" }).state === "granted";
  if (typeof kubernetes === "string") {
    if (mayRun) return findKubernetesPrograms(kubernetes);
    throw new CodedError(
      "permissionDenied",
      "Cannot run Kubernetes: give Deno --allow-run, so that the lab can start the real Kubernetes binaries",
    );
  }
  const found = mayRun && kubernetes !== false && (!once || realNodes)
    ? findKubernetesPrograms()
    : undefined;
  if (found === undefined && realNodes) {
    throw new CodedError(
      "failedPrecondition",
      "Cannot run real nodes without a real control plane: put etcd, kube-apiserver, " +
        "kube-controller-manager and kube-scheduler on PATH, and leave out --no-kubernetes",
    );
  }
  if (found === undefined) keepPermissions(permissionsOf(["lab"]).filter((name) => name !== "run"));
  return found;
}
