// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Authorizes callers who have a role only on specific clusters, through the access policy: decides
 * which resources belong to those clusters and which changes are allowed.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { type Instant, type Metadata, refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { nameOf } from "../../resources/auth/names.ts";
import { satisfies } from "../../resources/auth/roles.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { TALOS_CACHE_NAMESPACE } from "../../resources/namespaces.ts";
import { permissionsOf, type TypePermissions } from "../../resources/permissions.ts";
import { LABEL_ITEM_ID, LABEL_ITEM_TYPE } from "../../resources/system/controller_wait.ts";
import { grantsOf, lacksRole, permissionsOn } from "./cluster_permissions.ts";
import type { Principal } from "./principal.ts";
import { changedFinalizers, type Scope, type ScopeRequest } from "./scope.ts";

/** Returns the cluster that a resource belongs to, using the rule that its type declares. */
export function clusterOf(
  state: StateView,
  types: ReadonlyMap<string, ResourceType>,
  { cluster }: TypePermissions,
  metadata: Metadata,
): string | undefined {
  const { id, labels } = metadata;
  switch (cluster?.by) {
    case "id":
      return id;
    case "label":
      return labels[LABEL_CLUSTER];
    case "machine": {
      // The cluster label is trusted only on types that controllers write.
      const isTrue = types.get(metadata.type)?.writer === "controller";
      return (isTrue ? labels[LABEL_CLUSTER] : undefined) ??
        clusterOfParent(state, ClusterMachine, metadata);
    }
    case "set":
      return clusterOfParent(state, MachineSet, metadata);
    case "item": {
      const type = types.get(labels[LABEL_ITEM_TYPE] ?? "");
      const item = type && state.peek(refOf(type, labels[LABEL_ITEM_ID] ?? ""));
      if (type === undefined || item === undefined) return undefined;
      if (isFromBefore(state, metadata, item.metadata)) return undefined;
      return clusterOf(
        state,
        types,
        { cluster: { by: "label", may: "read" }, ...permissionsOf(type) },
        item.metadata,
      );
    }
    default:
      return undefined;
  }
}

function clusterOfParent(
  state: StateView,
  type: ResourceType,
  metadata: Metadata,
): string | undefined {
  // The ID of a cached Talos resource is `<machine>/<ID on the machine>`.
  const id = metadata.namespace === TALOS_CACHE_NAMESPACE ? metadata.id.split("/")[0] : metadata.id;
  const parent = state.peek(refOf(type, id ?? ""))?.metadata;
  if (parent === undefined || isFromBefore(state, metadata, parent)) return undefined;
  return parent.labels[LABEL_CLUSTER];
}

/**
 * Whether a version predates its parent. Watches replay old versions, which may describe the
 * machine's previous cluster.
 */
function isFromBefore(state: StateView, metadata: Metadata, { created }: Metadata): boolean {
  const ms = (time?: Instant): number =>
    Number(time?.seconds ?? 0) * 1000 + (time?.nanos ?? 0) / 1e6;
  // A draft has no earlier versions.
  if (metadata.version === 0) return false;
  const current = state.peek(metadata)?.metadata;
  if (current?.version === metadata.version && ms(current.created) === ms(metadata.created)) {
    return false;
  }
  return Math.max(ms(metadata.created), ms(metadata.updated)) < ms(created);
}

/**
 * The scope of a principal that lacks the role on the whole server. Throws when the scope is empty.
 */
export function clusterScope(
  state: StateView,
  principal: Principal,
  { rights, isWrite, action }: ScopeRequest,
  homeOf: (metadata: Metadata) => string | undefined,
): Scope {
  const wanted = isWrite ? rights.write : rights.read;
  const grants = grantsOf(state, principal).filter(({ role }) => satisfies(role, wanted));
  const isShared = rights.cluster !== undefined && (!isWrite || rights.cluster.may === "write");
  if (!isShared && grants.length > 0 && satisfies(principal.keyRole ?? "Admin", wanted)) {
    throw new CodedError(
      "permissionDenied",
      `${
        lacksRole(action, wanted, principal).message
      } on the whole server; a role on single clusters does not count for this type of resource`,
    );
  }
  if (!isShared || grants.length === 0 || !satisfies(principal.keyRole ?? "Admin", wanted)) {
    throw lacksRole(action, wanted, principal);
  }
  const isById = rights.cluster?.by === "id";
  const known = new Map<string, boolean>();
  const isOwn = (name: string | undefined): boolean => {
    if (!name) return false;
    const verdict = known.get(name) ?? grants.some(({ hasCluster }) => hasCluster({ name }));
    known.set(name, verdict);
    return verdict;
  };
  return {
    basis: grants.map(({ clusters }) => clusters).toSorted().join(),
    mayName: (id) => !isById || isOwn(id),
    has: (metadata) => isOwn(homeOf(metadata)),
    refusal: (id) =>
      isById
        ? lacksRole(action, wanted, {
          ...principal,
          ...permissionsOn(state, principal, id),
          cluster: id,
        })
        : new CodedError(
          "permissionDenied",
          `Cannot ${action}: the resource belongs to no cluster on which "${
            nameOf(principal.identity)
          }" has the role ${wanted}`,
        ),
    whyForbidden(stored, draft) {
      if ([stored, draft].some((each) => each?.metadata.labels[LABEL_MACHINE] !== undefined)) {
        return `the label ${LABEL_MACHINE} applies to the machine in any cluster, so it needs the role ` +
          `${wanted} on the whole server; use ${LABEL_CLUSTER_MACHINE}`;
      }
      if (draft === undefined) return undefined;
      // Finalizers ensure that a machine is wiped before another cluster gets it.
      if (changedFinalizers(stored, draft).length > 0) {
        return `changing finalizers needs the role ${wanted} on the whole server`;
      }
      return findForeignName(state, draft.metadata, isOwn) ??
        (stored === undefined ? findForeignId(state, draft.metadata, isOwn) : undefined);
    },
  };
}

function isForeign(
  state: StateView,
  type: ResourceType,
  id: string | undefined,
  isOwn: (cluster: string | undefined) => boolean,
): boolean {
  const named = id === undefined ? undefined : state.peek(refOf(type, id));
  return named !== undefined && !isOwn(named.metadata.labels[LABEL_CLUSTER]);
}

function findForeignName(
  state: StateView,
  { labels }: Metadata,
  isOwn: (cluster: string | undefined) => boolean,
): string | undefined {
  const foreign = {
    [LABEL_CLUSTER]: labels[LABEL_CLUSTER] !== undefined && !isOwn(labels[LABEL_CLUSTER]),
    [LABEL_MACHINE_SET]: isForeign(state, MachineSet, labels[LABEL_MACHINE_SET], isOwn),
    [LABEL_CLUSTER_MACHINE]: isForeign(state, ClusterMachine, labels[LABEL_CLUSTER_MACHINE], isOwn),
  };
  const [label] = Object.entries(foreign).find(([, isSo]) => isSo) ?? [];
  return label && `the label ${label} refers to a cluster that you may not change`;
}

function findForeignId(
  state: StateView,
  { type, id, labels }: Metadata,
  isOwn: (cluster: string | undefined) => boolean,
): string | undefined {
  if (type === MachineSetNode.type && isForeign(state, ClusterMachine, id, isOwn)) {
    return "the machine is still in a cluster that you may not change";
  }
  if (type !== MachineSet.type) return undefined;
  // Templates name a set `<cluster>-<name>`, so taking such an ID would block the other cluster.
  const prefix = `${labels[LABEL_CLUSTER]}-`;
  if (!id.startsWith(prefix)) return `its ID must begin with "${prefix}"`;
  for (let at = id.indexOf("-", prefix.length); at > 0; at = id.indexOf("-", at + 1)) {
    const name = id.slice(0, at);
    if (isOwn(name) || state.peek(refOf(Cluster, name)) === undefined) continue;
    return "its ID begins with the name of a cluster that you may not change";
  }
  return undefined;
}
