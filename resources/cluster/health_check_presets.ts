// SPDX-License-Identifier: AGPL-3.0-or-later

/** The health checks for well-known operators, as conditions on their custom resources. @module */

/** A CEL condition that every selected Kubernetes object must meet. */
export interface ObjectCheck {
  readonly name: string;
  readonly apiVersion: string;
  /** The plural name in the API's paths, such as `statefulsets`. */
  readonly resource: string;
  /** All namespaces if absent. */
  readonly namespace?: string | undefined;
  readonly selector?: string | undefined;
  readonly condition: string;
}

/** The presets. */
export const HEALTH_CHECK_PRESETS: readonly ObjectCheck[] = [
  {
    name: "rook-ceph",
    apiVersion: "ceph.rook.io/v1",
    resource: "cephclusters",
    condition: 'object.status.ceph.health == "HEALTH_OK"',
  },
  {
    name: "longhorn",
    apiVersion: "longhorn.io/v1beta2",
    resource: "volumes",
    // Longhorn does not know the robustness of a detached volume, unless it is faulted.
    condition: 'object.status.robustness == "healthy" || ' +
      'object.status.state == "detached" && object.status.robustness != "faulted"',
  },
  {
    name: "cloudnative-pg",
    apiVersion: "postgresql.cnpg.io/v1",
    resource: "clusters",
    condition: 'object.status.phase == "Cluster in healthy state" && ' +
      "object.status.readyInstances == object.spec.instances",
  },
];

/** The API path of the objects that a check reads. */
export function pathOfCheck({ apiVersion, resource, namespace }: ObjectCheck): string {
  const root = apiVersion.includes("/") ? "apis" : "api";
  return `/${root}/${apiVersion}/${namespace ? `namespaces/${namespace}/` : ""}${resource}`;
}
