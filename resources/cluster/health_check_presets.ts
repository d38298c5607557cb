// SPDX-License-Identifier: AGPL-3.0-or-later

/** The health checks for well-known operators, and the custom resources that they read. @module */

/** A check that every selected Kubernetes object must pass. */
export interface ObjectCheck {
  readonly name: string;
  readonly apiVersion: string;
  /** The plural name in the API's paths, such as `statefulsets`. */
  readonly resource: string;
  /** All namespaces if absent. */
  readonly namespace?: string | undefined;
  readonly selector?: string | undefined;
  /** Decides where the check has no CEL condition. */
  readonly preset?: PresetName | undefined;
  /** The server has added this preset, which therefore passes once its operator is removed. */
  readonly isAutomatic?: true;
  readonly condition?: string | undefined;
  /** Replaces `condition` right before a wipe, when the node is drained or down. */
  readonly wipeCondition?: string | undefined;
}

/** The presets. */
export const HEALTH_CHECK_PRESETS = [
  { name: "rook-ceph", apiVersion: "ceph.rook.io/v1", resource: "cephclusters" },
  { name: "longhorn", apiVersion: "longhorn.io/v1beta2", resource: "volumes" },
  { name: "cloudnative-pg", apiVersion: "postgresql.cnpg.io/v1", resource: "clusters" },
] as const;

/** The name of a preset. */
export type PresetName = typeof HEALTH_CHECK_PRESETS[number]["name"];

/** The API path of the objects that a check reads. */
export function pathOfCheck({ apiVersion, resource, namespace }: ObjectCheck): string {
  const root = apiVersion.includes("/") ? "apis" : "api";
  return `/${root}/${apiVersion}/${namespace ? `namespaces/${namespace}/` : ""}${resource}`;
}
