// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes the image sources of the server configuration, for clusters to pin. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource, putResource, type StateView } from "../../lib/cosi/typed.ts";
import type { Distribution } from "../../lib/lang/distribution.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { formatSources, sourcesOf } from "../../resources/cluster/image_sources.ts";
import {
  ANNOTATION_IMAGE_SOURCES,
  ANNOTATION_UNPINNED_IMAGE_SOURCES,
} from "../../resources/labels.ts";
import { factorySecretId, SiteSecret } from "../../resources/site/site.ts";
import { FeaturesConfig } from "../../resources/system/server.ts";
import type { Config } from "../config/parse_config.ts";

function format(images: Distribution, distribution: string, credentialsRevision: number): string {
  const { name: _name, filePrefix: _prefix, ...sources } = images;
  return formatSources({ ...sources, distribution, credentialsRevision });
}

/** The annotations of the FeaturesConfig. */
export function imageSourceAnnotations(
  { images, unpinnedImages, distribution }: Config,
  credentialsRevision: number,
): Record<string, string> {
  return {
    [ANNOTATION_IMAGE_SOURCES]: format(images, distribution ?? "", credentialsRevision),
    [ANNOTATION_UNPINNED_IMAGE_SOURCES]: format(unpinnedImages, "", 0),
  };
}

/** Stores the credentials for machines if they have changed. Returns their revision, or 0. */
export async function seedFactoryCredentials(state: StateCore, config: Config): Promise<number> {
  const { username, password, sendCredentials } = config.imageFactory;
  if (!sendCredentials || !password) return 0;
  const value = [username, password.reveal()].map(encodeURIComponent).join(":");
  const stored = (revision: number) => peekResource(state, SiteSecret, factorySecretId(revision));
  let latest = 0;
  while (stored(latest + 1) !== undefined) latest++;
  if (stored(latest)?.spec.value === value) return latest;
  await putResource(state, SiteSecret, { id: factorySecretId(latest + 1), spec: { value } });
  return latest + 1;
}

/**
 * Clusters of an earlier release pin the factory of `imageFactory.baseUrl`. A user who replaces that
 * key with `distribution` during the upgrade does not mean to reconfigure them.
 *
 * @throws CodedError `failedPrecondition` if such clusters would get another factory.
 */
export function refuseFactoryChange(state: StateView, config: Config): void {
  const [features] = listResources(state, FeaturesConfig);
  const before = sourcesOf(features, ANNOTATION_UNPINNED_IMAGE_SOURCES)?.factory ??
    features?.spec.imageFactoryBaseUrl;
  if (config.distribution === undefined || !before) return;
  if (before === config.unpinnedImages.factory) return;
  const cluster = listResources(state, ClusterConfigVersion).find((each) => !sourcesOf(each));
  if (cluster === undefined) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot start: cluster "${cluster.metadata.id}" is from an earlier release, and would move ` +
      `from the image factory ${before} to ${config.unpinnedImages.factory} without a preview; ` +
      `start once with imageFactory.baseUrl set to ${before}, and change it afterwards`,
  );
}
