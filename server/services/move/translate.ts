// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adapts the resources and the pinned settings of an arriving cluster to this server. @module */

import { create, equals, fromBinary, toBinary } from "@bufbuild/protobuf";
import { createHash } from "node:crypto";
import { CodedError } from "../../../lib/base/errors.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { RawResource } from "../../../lib/cosi/state/raw_resource.ts";
import { listResources, newMetadata, type StateView } from "../../../lib/cosi/typed.ts";
import {
  type MovedCluster,
  type MovedResource,
  type PinnedSettings,
  PinnedSettingsSchema,
} from "../../../proto/gen/batuta/move_pb.ts";
import type { SiteRevisionSpec } from "../../../proto/gen/batuta/site_pb.ts";
import { REMOVED_BY_UNLOCK } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { formatSources, sourcesOf } from "../../../resources/cluster/image_sources.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { withoutManager } from "../../../resources/git_sources/managed.ts";
import {
  ANNOTATION_ACCEPT_IMPORT_CHANGES,
  ANNOTATION_CLUSTER_LOCK_GUARD,
  ANNOTATION_IMAGE_SOURCES,
  ANNOTATION_JOINED_AT,
  ANNOTATION_RESTORE_FROM,
  ANNOTATION_SITE_REVISION,
  ANNOTATION_VERSION_CONTRACT,
} from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { MachineClass } from "../../../resources/machine/machine.ts";
import { MOVED_REVISION_PREFIX, SiteRevision, SiteSecret } from "../../../resources/site/site.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { hashOfSiteSecret, MOVED_TYPES } from "./contents.ts";

/** A resource as this server stores it. */
export interface Arrival {
  readonly type: ResourceType;
  readonly resource: RawResource;
}

/** Requests that the source has carried out, and that must not take effect again. */
const DROPPED: readonly string[] = [
  ...REMOVED_BY_UNLOCK,
  ANNOTATION_CLUSTER_LOCK_GUARD,
  ANNOTATION_ACCEPT_IMPORT_CHANGES,
  ANNOTATION_IMAGE_SOURCES,
  ANNOTATION_RESTORE_FROM,
  ANNOTATION_VERSION_CONTRACT,
];

function specOf(type: ResourceType, bytes: Uint8Array): Uint8Array {
  if (type === Link) {
    const link = fromBinary(Link.schema, bytes);
    return toBinary(Link.schema, { ...link, connected: false, lastEndpoint: "" });
  }
  if (type !== MachineSet) return toBinary(type.schema, fromBinary(type.schema, bytes));
  const { bootstrapSpec: _, ...set } = fromBinary(MachineSet.schema, bytes);
  return toBinary(MachineSet.schema, set);
}

function arrivalOf({ id, labels, spec, ...moved }: MovedResource): Arrival {
  const what = `Cannot receive ${moved.type} "${id}"`;
  const type = MOVED_TYPES.find((each) => each.type === moved.type);
  if (type === undefined) {
    throw new CodedError("invalidArgument", `${what}: this type does not move`);
  }
  const annotations = { ...moved.annotations };
  // It would reboot the machines into images with the join URL of this server.
  delete annotations[SETTINGS.imageJoinUrl.key];
  if (type === Link) delete annotations[ANNOTATION_JOINED_AT];
  if (type === Cluster) {
    for (const key of DROPPED) delete annotations[key];
    // During an import, "remove" means that the pods still have the role.
    if (annotations[SETTINGS.podAdmin.key] === "remove") delete annotations[SETTINGS.podAdmin.key];
  }
  const metadata = { ...newMetadata(type, id), labels, annotations };
  try {
    return {
      type,
      resource: new RawResource(
        type === MachineClass ? withoutManager(metadata) : metadata,
        specOf(type, spec),
      ),
    };
  } catch (cause) {
    throw new CodedError("invalidArgument", `${what}: its spec is malformed`, { cause });
  }
}

/** The resources in the order in which they are written. */
export function arrivalsOf({ resources }: MovedCluster): Arrival[] {
  return resources.map(arrivalOf).sort((a, b) =>
    MOVED_TYPES.indexOf(a.type) - MOVED_TYPES.indexOf(b.type)
  );
}

/** The pinned settings with this server's revision numbers. */
export interface LocalSettings {
  readonly pinned: PinnedSettings;
  /** The revision to store, if this server never had equal site settings. */
  readonly site?: { readonly id: string; readonly spec: SiteRevisionSpec };
  readonly blockers: readonly string[];
}

/** Finds the revisions with which this server generates the configurations that the machines run. */
export function localSettingsOf(state: StateView, cluster: MovedCluster): LocalSettings {
  const blockers: string[] = [];
  const revisionOf = (hash: string, pattern: RegExp, setting: string): string => {
    if (hash === "") return "";
    const id = state.snapshot(SiteSecret).map(({ metadata }) => metadata.id)
      .findLast((id) => pattern.test(id) && hashOfSiteSecret(state, id) === hash);
    if (id === undefined) {
      blockers.push(`the machines have the source's ${setting}: configure the same on the target`);
    }
    return id?.replace(/^\D+/, "") ?? "";
  };
  const annotations: Record<string, string> = {};
  const sent = cluster.move?.pinned ?? create(PinnedSettingsSchema);
  const pinned = { ...sent, annotations };
  const sources = sourcesOf({ metadata: sent });
  if (sources !== undefined) {
    const { formerFactory: _, isFromOtherServer: __, ...kept } = sources;
    const { factory, installerImage } = sourcesOf(listResources(state, FeaturesConfig)[0]) ?? kept;
    const differs = factory !== kept.factory || installerImage !== kept.installerImage;
    const revision = revisionOf(
      cluster.factoryCredentialsSha256,
      /^factory-/,
      "image factory credentials",
    );
    annotations[ANNOTATION_IMAGE_SOURCES] = formatSources({
      ...kept,
      ...differs && { isFromOtherServer: true },
      credentialsRevision: Number(revision),
    });
  }
  if (cluster.site.length === 0) return { pinned, blockers };
  const spec = fromBinary(SiteRevision.schema, cluster.site);
  if (spec.proxy !== undefined) {
    spec.proxy.passwordRevision = revisionOf(
      cluster.proxyPasswordSha256,
      /^\d+$/,
      "site.proxy.password",
    );
  }
  const same = listResources(state, SiteRevision).findLast((each) =>
    equals(SiteRevision.schema, each.spec, spec)
  );
  const hash = createHash("sha256").update(toBinary(SiteRevision.schema, spec)).digest("hex");
  const id = same?.metadata.id ?? MOVED_REVISION_PREFIX + hash.slice(0, 12);
  annotations[ANNOTATION_SITE_REVISION] = id;
  return { pinned, blockers, ...same === undefined && { site: { id, spec } } };
}
