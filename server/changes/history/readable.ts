// SPDX-License-Identifier: AGPL-3.0-or-later

/** Filters the change history to the changes that a caller may read. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { instantMs, refOf } from "../../../lib/cosi/resource.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import type { PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { type Role, satisfies } from "../../../resources/auth/roles.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ChangeHistory } from "./change_history.ts";
import { KEPT_TYPES } from "./recording.ts";

/** The history, if the server records one, and what decides who may read it. */
export interface HistorySources {
  readonly authorizer: Authorizer;
  readonly state: StateView;
  readonly book: Pick<ChangeHistory, "list"> | undefined;
}

/** A change or an event. */
type Dated = Pick<PastChange, "cluster" | "timeMs">;

/**
 * Empty if the change predates the current cluster of that name, whose roles may belong to other
 * users.
 */
function presentClusterOf(state: StateView, { cluster, timeMs }: Dated): string {
  const present = state.peek(refOf(Cluster, cluster));
  return present !== undefined && instantMs(present.metadata.created) <= timeMs ? cluster : "";
}

function roleToRead(change: PastChange): Role | undefined {
  if (change.type === ConfigSecret.type) return change.cluster ? "Operator" : "Admin";
  const type = KEPT_TYPES.get(change.type);
  return type && permissionsOf(type).read;
}

/** Creates the lookup of a caller's role on the cluster of a change or an event. */
export function rolesOf(
  { authorizer, state }: Pick<HistorySources, "authorizer" | "state">,
  call: Caller,
): (entry: Dated) => Role {
  const roles = new Map<string, Role>();
  return (entry) => {
    const cluster = presentClusterOf(state, entry);
    const role = roles.get(cluster) ??
      authorizer.permissionsOn(authorizer.principalOf(call), cluster).role;
    roles.set(cluster, role);
    return role;
  };
}

/** The changes that a caller may read. */
export function readableChanges(
  sources: Pick<HistorySources, "authorizer" | "state">,
  call: Caller,
  all: readonly PastChange[],
): PastChange[] {
  const roleOn = rolesOf(sources, call);
  return all.flatMap((change) => {
    const role = roleOn(change);
    const needed = roleToRead(change);
    if (needed === undefined || !satisfies(role, needed)) return [];
    return role === "Reader" || role === "None" ? { ...change, actor: "" } : change;
  });
}

/** The wanted changes that a caller may read, newest first. Throws if there is no history. */
export function listReadable(
  sources: HistorySources,
  call: Caller,
  isWanted: (change: PastChange) => boolean,
): PastChange[] {
  if (sources.book === undefined) {
    throw new CodedError(
      "failedPrecondition",
      "Cannot show changes: audit.enabled is false in the server configuration, so no change history is recorded",
    );
  }
  return readableChanges(sources, call, sources.book.list().filter(isWanted));
}

/** Finds a change by its number. */
export function getReadable(sources: HistorySources, call: Caller, number: bigint): PastChange {
  const [change] = listReadable(sources, call, (each) => each.number === number);
  if (change !== undefined) return change;
  throw new CodedError(
    "notFound",
    `Cannot show change ${number}: it has expired from the change history, or your role may not read it`,
  );
}
