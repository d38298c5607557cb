// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The image sources of a cluster. They are pinned when the cluster is created, so that a changed
 * server setting reconfigures no machine.
 *
 * @module
 */

import { isImporting } from "./adoption.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import type { ImageSources } from "../../lib/lang/distribution.ts";
import { ANNOTATION_IMAGE_SOURCES, ANNOTATION_UNPINNED_IMAGE_SOURCES } from "../labels.ts";

/** The image sources of a cluster, or those that the server gives to new clusters. */
export interface ClusterSources extends ImageSources {
  /** Empty if the server had no `distribution` setting. */
  readonly distribution: string;
  /** The revision of the factory's credentials that machines receive; 0 for none. */
  readonly credentialsRevision: number;
  /** The factory before a move. It may be the only one that knows a machine's schematic. */
  readonly formerFactory?: string;
  /** The cluster came from a server with another factory or installer, and keeps those. */
  readonly isFromOtherServer?: true;
  /** The machines load the kernel module `bridge`, which pod networks on ALT Orchestra need. */
  readonly loadsBridge?: true;
}

type Annotated = { readonly metadata: Pick<Metadata, "annotations"> } | undefined;

/** The value of the annotation. Equal sources give equal text. */
export function formatSources(sources: ClusterSources): string {
  return JSON.stringify(sources, Object.keys(sources).sort());
}

/** The sources on a ClusterConfigVersion or on the FeaturesConfig. */
export function sourcesOf(
  resource: Annotated,
  annotation: string = ANNOTATION_IMAGE_SOURCES,
): ClusterSources | undefined {
  const text = resource?.metadata.annotations[annotation];
  return text === undefined ? undefined : JSON.parse(text);
}

/** Whether a cluster already uses the server's sources. */
export function isSameSources(pinned: ClusterSources, offered: ClusterSources): boolean {
  const { formerFactory: _, isFromOtherServer: __, loadsBridge: ___, ...own } = pinned;
  return formatSources(own) === formatSources(offered);
}

/**
 * Decides the sources of a cluster; `undefined` if the server publishes none.
 *
 * @param version The stored ClusterConfigVersion; absent for a new cluster.
 */
export function decideSources(
  { metadata: { annotations } }: NonNullable<Annotated>,
  version: Annotated,
  features: Annotated,
): ClusterSources | undefined {
  const offered = sourcesOf(features);
  if (offered === undefined) return sourcesOf(version);
  const bridge = offered.distribution === "alt" && { loadsBridge: true as const };
  if (version === undefined) {
    // The patches of an imported cluster are differences from upstream's configuration.
    const upstream = { kubernetesRegistry: "", discoveryEndpoint: "", credentialsRevision: 0 };
    return isImporting({ annotations }) ? { ...offered, ...upstream } : { ...offered, ...bridge };
  }
  const pinned = sourcesOf(version) ?? sourcesOf(features, ANNOTATION_UNPINNED_IMAGE_SOURCES) ??
    offered;
  // The request repeats the sources, so it does not extend to a later change of the server.
  if (annotations[ANNOTATION_IMAGE_SOURCES] === formatSources(offered)) {
    const formerFactory = pinned.factory === offered.factory
      ? pinned.formerFactory
      : pinned.factory;
    // A cluster that used ALT Orchestra without the module keeps its configuration.
    const gains = pinned.loadsBridge || pinned.distribution !== "alt";
    return { ...offered, ...formerFactory !== undefined && { formerFactory }, ...gains && bridge };
  }
  // Without `distribution`, the two `imageFactory` keys apply to all clusters. Credentials must not
  // follow to another factory.
  return pinned.distribution === "" && offered.distribution === "" && !pinned.credentialsRevision &&
      !pinned.isFromOtherServer
    ? { ...pinned, factory: offered.factory, installerImage: offered.installerImage }
    : pinned;
}
