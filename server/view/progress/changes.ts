// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the writes that an operation rolls out, and their authors, in the change history. @module */

import { create, fromBinary } from "@bufbuild/protobuf";
import { type Metadata, type ResourceType, writtenMs } from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import type { PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import {
  type Operation_Change as Change,
  Operation_ChangeSchema as ChangeSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import { ChangePage, LABEL_EVENTS } from "../../../resources/system/server.ts";
import type { ProgressFacts } from "./operation.ts";

/** A rollout follows its write soon, so an answer reads only the end of the history. */
const MAX_PAGES = 500;
const MAX_BYTES = 4 << 20;

/** The latest changes of all clusters, newest first. */
export function readRecentChanges(state: StateView): PastChange[] {
  const changes: PastChange[] = [];
  let bytes = 0;
  const pages = state.snapshot(ChangePage)
    .filter(({ metadata }) => !(LABEL_EVENTS in metadata.labels));
  for (const page of pages.slice(-MAX_PAGES).reverse()) {
    if ((bytes += page.protoSpec.length) > MAX_BYTES) break;
    changes.push(...page.decode(ChangePage.schema).changes);
  }
  return changes.sort((a, b) => b.timeMs - a.timeMs || Number(b.number - a.number));
}

/** The change as the caller may read it; none if it is hidden or not in the history. */
export function describeChange({ history }: ProgressFacts, past: PastChange | undefined): Change[] {
  return history.readable(past ? [past] : []).map((change) => {
    const { type, id, verb, number, actor: author, timeMs, before, after = before } = change;
    const { annotations = {} } = after ?? {};
    const own = { name: annotations.name || id, manager: managerOf({ annotations }) ?? "" };
    return create(ChangeSchema, { type, id, verb, number, author, timeMs, ...own });
  });
}

/** The last write of a resource that the history does not have, or does not have yet. */
export function describeWrite(metadata: Metadata): Change {
  const { type, id, annotations, created } = metadata;
  const timeMs = writtenMs(metadata);
  return create(ChangeSchema, {
    type,
    id,
    name: annotations.name || id,
    verb: timeMs === writtenMs({ ...metadata, updated: created }) ? "created" : "updated",
    timeMs,
    manager: managerOf(metadata) ?? "",
  });
}

/** The cluster's last change of one of these types. */
export function findClusterChange(
  { history, cluster }: ProgressFacts,
  types: readonly ResourceType[],
  isWanted: (change: PastChange) => boolean = () => true,
): PastChange | undefined {
  return history.recent().find((change) =>
    change.cluster === cluster.metadata.id && types.some(({ type }) => type === change.type) &&
    isWanted(change)
  );
}

/** The change that has set the cluster's present Talos or Kubernetes version. */
export function describeVersionChange(
  facts: ProgressFacts,
  field: "talosVersion" | "kubernetesVersion",
): Change[] {
  const isWanted = (content: PastChange["after"]): boolean | undefined =>
    content && fromBinary(Cluster.schema, content.protoSpec)[field] === facts.cluster.spec[field];
  return describeChange(
    facts,
    findClusterChange(
      facts,
      [Cluster],
      ({ before, after }) => isWanted(after) === true && isWanted(before) === false,
    ),
  );
}
