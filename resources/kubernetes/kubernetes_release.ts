// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Kubernetes releases that the server offers besides those of its configuration. @module */

import { sh } from "../../lib/base/shell.ts";
import { defineResource } from "../../lib/cosi/resource.ts";
import {
  KubernetesReleaseListSpecSchema,
  KubernetesReleaseSpecSchema,
} from "../../proto/gen/batuta/release_pb.ts";
import { writableFor } from "../access.ts";
import { OF_SERVER } from "../permissions.ts";

/** A release that an Admin has added or withdrawn; the ID is the version. */
export const KubernetesRelease = defineResource({
  type: "KubernetesReleases.batuta.altlinux.org",
  namespace: "default",
  schema: KubernetesReleaseSpecSchema,
  writer: "clients",
  permissions: { ...OF_SERVER, write: "Admin" },
  access: writableFor(KubernetesReleaseSpecSchema, "server/seed/versions.ts"),
  display: { printColumns: [{ name: "Withdrawn", jsonPath: "{.withdrawn}" }] },
});

/** The ID of the only {@linkcode KubernetesReleaseList}. */
export const RELEASE_LIST_ID = "registry";

/** The releases that the registry last listed, and the error of the last attempt. */
export const KubernetesReleaseList = defineResource({
  type: "KubernetesReleaseLists.batuta.altlinux.org",
  namespace: "default",
  schema: KubernetesReleaseListSpecSchema,
  writer: "server/seed/kubernetes_releases.ts",
  permissions: OF_SERVER,
  access: "readOnly",
  display: {
    printColumns: [{ name: "Source", jsonPath: "{.source}" }, {
      name: "Error",
      jsonPath: "{.error}",
    }],
  },
});

/** Whether a text is a full Kubernetes version without the leading `v`. */
export function isReleaseVersion(text: string): boolean {
  return /^1\.[1-9]\d?\.(?:0|[1-9]\d{0,2})(?:-(?:alpha|beta|rc)\.\d{1,2})?$/.test(text);
}

/** Ends a message about a version that is not offered. A minor version stands for its first release. */
export function howToOffer(version: string): string {
  const shown = [version, `${version}.0`].find(isReleaseVersion) ?? "VERSION";
  return `an Admin can offer it with "${sh`batuta ctl kubernetes-release offer ${shown}`}"`;
}
