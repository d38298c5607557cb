// SPDX-License-Identifier: AGPL-3.0-or-later

/** Inputs that read the site settings. Revisions and their secrets never change. @module */

import { derived, every, first, follow, type Input, one, parent } from "../../lib/cosi/inputs.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import {
  ClusterSite,
  Site,
  SiteRevision,
  siteRevisionOf,
  SiteSecret,
} from "../../resources/site/site.ts";
import type { SecretValue } from "../../talos/config/secret_values.ts";
import { PROXY_SECRET, type SiteSettings } from "../../talos/config/site.ts";

/** A site revision with its secrets by name. */
export interface SiteFacts {
  readonly revision: string;
  readonly settings: SiteSettings;
  readonly secrets: ReadonlyMap<string, SecretValue>;
}

function siteAt<T extends ResourceType>(id: Input<T, string | undefined>) {
  const revision = follow(id, SiteRevision, (id) => id);
  return derived({
    revision,
    secret: follow(revision, SiteSecret, (found) => found?.spec.proxy?.passwordRevision),
  }, ({ revision, secret }): SiteFacts | undefined =>
    revision && {
      revision: revision.metadata.id,
      settings: revision.spec,
      secrets: new Map(
        secret &&
          [[PROXY_SECRET, { value: secret.spec.value, version: Number(secret.metadata.id) }]],
      ),
    });
}

/** The revision that the server's configuration describes. */
export const CURRENT_SITE = siteAt(
  derived({ site: first(every(Site)) }, ({ site }) => site?.spec.revision),
);

/** The revision of the cluster that the primary's label names. */
export const CLUSTER_SITE = siteAt(derived({
  chosen: parent(ClusterSite, LABEL_CLUSTER),
  contract: parent(ClusterConfigVersion, LABEL_CLUSTER),
}, ({ chosen, contract }) => siteRevisionOf(chosen, contract)));

const CLUSTER_NAME = derived(
  { member: one(ClusterMachine) },
  ({ member }) => member?.metadata.labels[LABEL_CLUSTER],
);

/** The revision of the cluster that the machine with the primary's ID belongs to. */
export const MEMBER_SITE = siteAt(derived({
  chosen: follow(CLUSTER_NAME, ClusterSite, (name) => name),
  contract: follow(CLUSTER_NAME, ClusterConfigVersion, (name) => name),
}, ({ chosen, contract }) => siteRevisionOf(chosen, contract)));
