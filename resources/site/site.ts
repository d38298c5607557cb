// SPDX-License-Identifier: AGPL-3.0-or-later

/** The site settings: their revisions, and the revision that each cluster uses. @module */

import { defineResource, type Resource } from "../../lib/cosi/resource.ts";
import { ConfigSecretSpecSchema } from "../../proto/gen/batuta/secret_pb.ts";
import {
  ClusterSiteSpecSchema,
  SiteRevisionSpecSchema,
  SiteSpecSchema,
} from "../../proto/gen/batuta/site_pb.ts";
import { writable } from "../access.ts";
import { isImporting } from "../cluster/adoption.ts";
import type { Cluster } from "../cluster/cluster.ts";
import type { ClusterConfigVersion } from "../cluster/cluster_identity.ts";
import { readBy } from "../field_policy.ts";
import { ANNOTATION_SITE_REVISION } from "../labels.ts";
import { OF_CLUSTER, OF_SERVER } from "../permissions.ts";

/** The ID of the only Site. */
export const SITE_ID = "current";

/** The revision of a cluster that uses no site settings. */
export const NO_REVISION = "none";

/** The start of the ID of a revision that a cluster has brought from another server. */
export const MOVED_REVISION_PREFIX = "moved-";

/** The current site revision and the network boot address; one resource. */
export const Site = defineResource({
  type: "Sites.batuta.altlinux.org",
  namespace: "default",
  schema: SiteSpecSchema,
  writer: "server/seed/site.ts",
  // An account whose only role is on a cluster needs the current revision to apply it there.
  permissions: { ...OF_SERVER, read: "None" },
  access: "readOnly",
});

/** The site settings that the server had at one time; the ID is a number that starts at 1. */
export const SiteRevision = defineResource({
  type: "SiteRevisions.batuta.altlinux.org",
  namespace: "default",
  schema: SiteRevisionSpecSchema,
  writer: "server/seed/site.ts",
  permissions: OF_SERVER,
  access: "readOnly",
});

/** The ID of the SiteSecret with a revision of the image factory's credentials. */
export function factorySecretId(revision: number): string {
  return `factory-${revision}`;
}

/**
 * The URL-encoded password of the site's proxy; the ID is the revision in which it was set. An ID
 * such as `factory-1` has the image factory's `username:password`.
 */
export const SiteSecret = defineResource({
  type: "SiteSecrets.batuta.altlinux.org",
  namespace: "default",
  schema: ConfigSecretSpecSchema,
  writer: "server/seed/site.ts",
  access: "hidden",
  display: { sensitive: true },
});

/**
 * The site revision that a cluster uses; the ID is the cluster's name. Without it, a cluster keeps
 * the revision that was current when it was created.
 */
export const ClusterSite = defineResource({
  type: "ClusterSites.batuta.altlinux.org",
  namespace: "default",
  schema: ClusterSiteSpecSchema,
  writer: "clients",
  permissions: OF_CLUSTER,
  access: writable(ClusterSiteSpecSchema, {
    reader: readBy("config.ClusterMachineConfigController"),
    fields: { revision: readBy("config.ClusterMachineConfigController") },
  }),
  display: { printColumns: [{ name: "Revision", jsonPath: "{.revision}" }] },
});

/**
 * The annotation that keeps a cluster at the revision of its creation. The machines of an imported
 * cluster already run, so it starts without one.
 */
export function pinSiteRevision(
  cluster: Resource<typeof Cluster>,
  contract: Resource<typeof ClusterConfigVersion> | undefined,
  site: Resource<typeof Site> | undefined,
): Record<string, string> {
  const isImported = isImporting(cluster.metadata);
  const revision = contract !== undefined || isImported
    ? contract?.metadata.annotations[ANNOTATION_SITE_REVISION]
    : site?.spec.revision;
  return revision ? { [ANNOTATION_SITE_REVISION]: revision } : {};
}

/** The ID of the SiteRevision that a cluster uses; `undefined` if it uses none. */
export function siteRevisionOf(
  chosen: Resource<typeof ClusterSite> | undefined,
  contract: Resource<typeof ClusterConfigVersion> | undefined,
): string | undefined {
  const revision = chosen?.metadata.phase === "running"
    ? chosen.spec.revision
    : contract?.metadata.annotations[ANNOTATION_SITE_REVISION];
  return revision === NO_REVISION ? undefined : revision;
}
