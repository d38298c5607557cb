// SPDX-License-Identifier: AGPL-3.0-or-later

/** Computes what a staged patch, site revision or revert writes to each cluster. Pure. @module */

import { create, toBinary } from "@bufbuild/protobuf";
import { isSameBytes } from "../../../lib/base/bytes.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { type Metadata, refOf } from "../../../lib/cosi/resource.ts";
import {
  listResources,
  newMetadata,
  peekResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import { referredSecrets } from "../../../lib/lang/secret_references.ts";
import {
  type StagedChange,
  type StagedWritesSpec,
  StagedWritesSpec_WriteSchema,
  StagedWritesSpecSchema,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { describeOwner, resourceOwnerOf } from "../../../resources/cluster/field_owner.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { lookUpSet } from "../../../resources/cluster/set_names.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ANNOTATION_SECRETS, LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { ClusterSite, NO_REVISION, siteRevisionOf } from "../../../resources/site/site.ts";
import {
  progressOfWrite,
  type StagedWrite,
} from "../../../controllers/fleet/staged_upgrades/writes.ts";
import { ClusterTemplateRecord } from "../../../resources/cluster/handover.ts";
import { hasGeneratedId, targetOf } from "../../../resources/templates/ids.ts";
import { isHandMade, recordOf } from "../../../resources/templates/record.ts";

/** The new patch of a staged change, and the different ones that it replaces. @limit Rollouts */
const MAX_SPECS_BYTES = 4 << 20;

interface Content extends Pick<Metadata, "labels" | "annotations"> {
  readonly protoSpec: Uint8Array;
}

/** A write, or why a cluster gets none. */
type Wanted = string | {
  readonly id: string;
  readonly before: Content | undefined;
  readonly after: Content | undefined;
};

function storedOf(state: StateView, type: StagedWrite["type"], id: string) {
  const found = state.peek(refOf(type, id));
  if (found?.metadata.phase !== "running") return undefined;
  return { ...found.metadata, protoSpec: found.protoSpec };
}

/** The patch has the ID that `ctl patch create` gives it, so that the other patch commands find it. */
function patchOf(state: StateView, cluster: string, change: StagedChange, data: string): Wanted {
  const sets = listResources(state, MachineSet, { [LABEL_CLUSTER]: cluster });
  const set = change.set && lookUpSet(sets, cluster, change.set)?.metadata.id;
  if (set === undefined) return `it has no machine set "${change.set}"`;
  const labels = { [LABEL_CLUSTER]: cluster, ...set && { [LABEL_MACHINE_SET]: set } };
  const id = `${String(change.weight).padStart(3, "0")}-${change.patch}-${set || cluster}`;
  const before = storedOf(state, ConfigPatch, id);
  const { [ANNOTATION_SECRETS]: _, ...kept } = before?.annotations ?? {};
  const secrets = referredSecrets(data).join(",");
  const annotations = {
    name: change.patch,
    ...kept,
    ...secrets && { [ANNOTATION_SECRETS]: secrets },
  };
  const isOwn = before === undefined
    ? !hasGeneratedId({ ...newMetadata(ConfigPatch, id), labels, annotations })
    : before.labels[LABEL_CLUSTER] === cluster && targetOf(before.labels) === targetOf(labels);
  if (!isOwn) {
    const text = `Cannot use the ID "${id}" for the patch of cluster "${cluster}"`;
    throw new CodedError(
      "alreadyExists",
      `${text}: it belongs to another patch; choose another name`,
    );
  }
  const owner = before && resourceOwnerOf(before);
  if (owner) return `${describeOwner(owner)} manages its patch: change it there`;
  const record = recordOf(peekResource(state, ClusterTemplateRecord, cluster)?.spec.entries ?? []);
  if (before && !isHandMade(before, record)) return "its patch is from a template: change it there";
  const protoSpec = toBinary(ConfigPatch.schema, create(ConfigPatch.schema, { data }));
  return { id, before, after: { labels: before?.labels ?? labels, annotations, protoSpec } };
}

function siteOf(state: StateView, id: string, revision: string): Wanted {
  const before = storedOf(state, ClusterSite, id);
  const contract = peekResource(state, ClusterConfigVersion, id);
  const used = siteRevisionOf(peekResource(state, ClusterSite, id), contract) ?? NO_REVISION;
  if (used === revision) return { id, before, after: before };
  const owner = before && resourceOwnerOf(before);
  if (owner) return `${describeOwner(owner)} manages its site revision: change it there`;
  const { labels = {}, annotations = {} } = before ?? {};
  const protoSpec = toBinary(ClusterSite.schema, create(ClusterSite.schema, { revision }));
  return { id, before, after: { labels, annotations, protoSpec } };
}

function revertOf(state: StateView, staged: StagedWrite | undefined): Wanted {
  const progress = staged && progressOfWrite(state, staged);
  if (staged === undefined || progress === "unwritten") return "it does not have the change";
  if (progress === "edited") return "someone else has edited the change since";
  const { type, specs, write: { id, before } } = staged;
  const after = before && { ...before, protoSpec: specs[before.spec] ?? new Uint8Array() };
  return { id, before: storedOf(state, type, id), after };
}

/**
 * @param text The Talos patch of a change with a patch.
 * @param reverted For a revert, the writes that were made, by cluster.
 */
export function computeWrites(
  state: StateView,
  clusters: readonly string[],
  { change, text, reverted }: {
    readonly change: StagedChange;
    readonly text: string;
    readonly reverted: ReadonlyMap<string, StagedWrite>;
  },
): StagedWritesSpec {
  const specs: Uint8Array[] = [];
  const store = (content: Content | undefined) => {
    if (content === undefined) return undefined;
    const { labels, annotations, protoSpec } = content;
    const known = specs.findIndex((each) => isSameBytes(each, protoSpec));
    return { labels, annotations, spec: known >= 0 ? known : specs.push(protoSpec) - 1 };
  };
  const writes = clusters.map((cluster) => {
    const wanted = change.reverts
      ? revertOf(state, reverted.get(cluster))
      : change.patch
      ? patchOf(state, cluster, change, text)
      : siteOf(state, cluster, change.siteRevision);
    if (typeof wanted === "string") {
      return create(StagedWritesSpec_WriteSchema, { cluster, skipReason: wanted });
    }
    const [before, after] = [store(wanted.before), store(wanted.after)];
    return create(StagedWritesSpec_WriteSchema, {
      ...{ cluster, id: wanted.id },
      ...before && { before },
      ...after && { after },
    });
  });
  if (specs.reduce((sum, { length }) => sum + length, 0) > MAX_SPECS_BYTES) {
    throw new CodedError(
      "invalidArgument",
      "Cannot stage the patch: together with the patches that it replaces, it is larger than " +
        `${MAX_SPECS_BYTES >> 20} MiB; select fewer clusters`,
    );
  }
  return create(StagedWritesSpecSchema, { specs, writes });
}
