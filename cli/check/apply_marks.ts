// SPDX-License-Identifier: AGPL-3.0-or-later

/** The names of all that `batuta apply` stores in a cluster. @module */

/** The Lease that admits one run at a time. */
export const APPLY_LEASE = {
  collection: "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases",
  namespace: "kube-system",
  name: "batuta-apply",
} as const;

/** The annotations of the Lease. A run that succeeds removes them all. */
export const LEASE_NOTES = {
  /** The hash of the files. */
  files: "batuta.altlinux.org/apply-files",
  /** Why the run with those files has stopped. */
  stop: "batuta.altlinux.org/apply-stop",
  /** A Talos upgrade has begun, so earlier installers undo it. */
  talos: "batuta.altlinux.org/apply-talos-upgrade",
  /** A Kubernetes upgrade has begun, so the bootstrap manifests are due. */
  kubernetes: "batuta.altlinux.org/apply-kubernetes-upgrade",
  /** The hooks whose `after` Job is due. */
  hooks: "batuta.altlinux.org/apply-hooks",
} as const;

/** On a Node: `batuta apply` has cordoned it. It is written in the same request as the cordon. */
export const CORDONED = "batuta.altlinux.org/apply-cordoned";

/** On a Node: it may have got a change, and has not passed since. It is written before the call. */
export const UNVERIFIED = "batuta.altlinux.org/apply-unverified";
