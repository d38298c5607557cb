// SPDX-License-Identifier: AGPL-3.0-or-later

/** The admission plugins and APIs that each Kubernetes minor version removes. @module */

/** The names that one version removes. Each field is a space-separated list. */
interface Removals {
  readonly admissionPlugins?: string;
  /** Paths under `/apis`. */
  readonly resources?: string;
}

/** The removals by Kubernetes minor version. */
export const REMOVALS: Readonly<Record<number, Removals>> = {
  30: {
    admissionPlugins: "SecurityContextDeny",
  },
  32: {
    resources: "resource.k8s.io/v1alpha3/podschedulingcontexts",
  },
  37: {
    resources: "scheduling.k8s.io/v1alpha2/workloads scheduling.k8s.io/v1alpha2/podgroups",
  },
};
