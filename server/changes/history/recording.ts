// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records the changes that clients make in the change history, and selects the types that are
 * recorded.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import { hasContent, type StateView } from "../../../lib/cosi/typed.ts";
import { PastChangeSchema } from "../../../proto/gen/batuta/history_pb.ts";
import { AccessPolicy as Policy } from "../../../resources/auth/access_policy.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { cancelsRemoval } from "../../../resources/cluster/node_removal.ts";
import { GitSource } from "../../../resources/git_sources/git_source.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import { DeferredChangeSet } from "../../../resources/cluster/deferred_changes.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ChangeHistory } from "./change_history.ts";
import {
  NotificationSilence,
  NotificationTarget,
} from "../../../resources/notifications/notifications.ts";

/** The types that only Admins may read although they have no credentials. */
const KEPT_ADMIN_TYPES: readonly ResourceType[] = [
  GitSource,
  NotificationSilence,
  NotificationTarget,
  Policy,
];

/** Join tokens and credentials are not recorded, so that deleting them removes them completely. */
function isKept(type: ResourceType): boolean {
  if (KEPT_ADMIN_TYPES.includes(type)) return true;
  // Its changes are recorded when they are applied.
  if (type === DeferredChangeSet) return false;
  const { read, requiresAuthIfPublic, cluster, provider } = permissionsOf(
    type,
  );
  const isCredential = read === "Admin" ||
    (read === "Operator" && (requiresAuthIfPublic || !cluster));
  return type.writer.startsWith("clients") && !type.ephemeral && !isCredential &&
    provider?.may !== "write";
}

/** The types whose changes are kept, by name. */
export const KEPT_TYPES: ReadonlyMap<string, ResourceType> = new Map(
  CATALOGUE.filter(isKept).map((type) => [type.type, type]),
);

/** Copies the spec bytes, because a view would keep its larger buffer alive. */
function contentOf({ metadata: { labels, annotations }, protoSpec }: ResourceDraft) {
  return { labels, annotations, protoSpec: new Uint8Array(protoSpec) };
}

/** A policy that also records changes in the history. */
export function withRecording(
  policy: AccessPolicy,
  { authorizer, state, book }: {
    readonly authorizer: Authorizer;
    readonly state: StateView;
    readonly book: ChangeHistory;
  },
): AccessPolicy {
  // A deletion is reported twice, as teardown and as destroy, but recorded once.
  const removed = new WeakSet<object>();
  return {
    ...policy,
    record(verb, ref, caller, draft) {
      const audit = policy.record?.(verb, ref, caller, draft);
      const type = KEPT_TYPES.get(ref.type);
      if (type?.namespace !== ref.namespace) return audit;
      const current = state.peek(ref);
      // A canceled removal is recorded as an update without a difference, so its revert wipes nothing.
      const isCancellation = draft !== undefined &&
        cancelsRemoval(current?.metadata, draft.metadata);
      const stored = isCancellation ? draft : current;
      if (stored === undefined ? draft === undefined : stored.metadata.phase !== "running") {
        return audit;
      }
      // Older clients tear down by an update.
      const next = draft?.metadata.phase === "running" ? draft : undefined;
      if (current && next && !isCancellation && hasContent(type, current, next)) return audit;
      const [from, to] = [stored ?? next, next ?? stored].map((each) =>
        each && authorizer.clusterOf(each.metadata)
      );
      const change = create(PastChangeSchema, {
        actor: authorizer.principalOf(caller).identity,
        verb: next === undefined ? "deleted" : stored === undefined ? "created" : "updated",
        type: ref.type,
        id: ref.id,
        cluster: from === to ? from ?? "" : "",
        before: stored && contentOf(stored),
        after: next && contentOf(next),
      });
      return () => {
        audit?.();
        if (stored !== undefined && next === undefined) {
          if (removed.has(stored)) return;
          removed.add(stored);
        }
        book.add(change);
      };
    },
  };
}
