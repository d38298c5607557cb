// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives released clients an annotation that they read, whose content is now in a spec field. @module */

import { instantMs } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { ANNOTATION_LAST_CHANGE } from "../../resources/labels.ts";

/** `ctl explain` of 0.2.0 finds the patch behind a failed health gate in the last change's diff. */
export function withReleasedAnnotations(resource: RawResource): RawResource {
  const { metadata, protoSpec } = resource;
  if (metadata.type !== ClusterMachineConfigStatus.type) return resource;
  const { lastChange } = resource.decode(ClusterMachineConfigStatus.schema);
  if (lastChange === undefined) return resource;
  const { sha256, time, diff } = lastChange;
  const text = `${sha256} ${new Date(instantMs(time)).toISOString()}\n${diff}`;
  const annotations = { ...metadata.annotations, [ANNOTATION_LAST_CHANGE]: text };
  return new RawResource({ ...metadata, annotations }, protoSpec);
}
