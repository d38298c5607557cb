// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the move of a cluster to the server's image sources. @module */

import { sh } from "../../lib/base/shell.ts";
import type { ClusterSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { ANNOTATION_IMAGE_SOURCES } from "../labels.ts";
import { annotationField, type Rule } from "../rules.ts";
import { FeaturesConfig } from "../system/server.ts";
import { OfferedTalosVersion, TalosUpgradeStatus } from "../talos/talos_version.ts";
import { ClusterConfigVersion } from "./cluster_identity.ts";
import { sourcesOf } from "./image_sources.ts";

/** Refuses a move to unknown sources, and a version from a factory that the cluster does not use. */
export const checkImageSources: Rule<typeof ClusterSpecSchema> = (change, refuse, context) => {
  const { metadata: { id, annotations }, spec: { talosVersion }, stored } = change;
  if (stored === undefined) return;
  const move = `run "${sh`batuta ctl cluster set ${id} --update-images`}"`;
  const hasNewTalos = stored.spec.talosVersion !== talosVersion;
  const requested = annotations[ANNOTATION_IMAGE_SOURCES];
  if (requested && requested !== stored.metadata.annotations[ANNOTATION_IMAGE_SOURCES]) {
    const field = annotationField(ANNOTATION_IMAGE_SOURCES);
    const [features] = context.list(FeaturesConfig);
    if (requested !== features?.metadata.annotations[ANNOTATION_IMAGE_SOURCES]) {
      refuse(field, `must equal the server's image sources: remove it, or ${move}`);
    } else if (hasNewTalos) {
      refuse(field, "must not change together with spec.talosVersion: upgrade afterwards");
    }
    return;
  }
  const isBack = context.find(TalosUpgradeStatus, id)?.spec.lastUpgradeVersion === talosVersion;
  if (!hasNewTalos || isBack) return;
  const own = sourcesOf(context.find(ClusterConfigVersion, id))?.factory;
  const needed = context.find(OfferedTalosVersion, talosVersion)?.spec.imageFactoryUrl;
  if (!own || !needed || own === needed) return;
  const rule = `is a release of ${needed}, but the cluster uses ${own}: ${move} first, ` +
    "or list a release of the cluster's factory in talosVersions of the server configuration";
  refuse("spec.talosVersion", rule, talosVersion);
};
