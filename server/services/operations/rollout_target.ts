// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the clusters, rollouts, machine or risk that a rollout verb names. @module */

import { CodedError, type ErrorCode } from "../../../lib/base/errors.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseNewSelector } from "../../../lib/cosi/state/label_selector.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import type { PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import {
  MachineRollout_Phase,
  RolloutChange_Kind,
  type RolloutSpec,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import type { RolloutOperation } from "../../../proto/gen/batuta/change_set_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { LABEL_CLUSTER, LABEL_NODE_NAME } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { clusterOfRisk } from "../../../resources/risk/risk.ts";
import {
  isFailing,
  isRolledBack,
  isUnfinished,
  operationOf,
} from "../../../resources/rollout/machine_rollouts.ts";
import {
  describeRollout,
  kindOfChange,
  readRollouts,
  type RecordedRollout,
} from "../../../controllers/shared/recorded_rollouts.ts";
import { goesAlong } from "../../../controllers/shared/inseparable.ts";

/** The request of one caller. */
export interface VerbContext {
  readonly request: RolloutOperation;
  readonly state: StateView;
  /** The resources that the caller may read. */
  readonly view: StateView;
  readonly nowMs: number;
  /** Empty on a server without accounts. */
  readonly author: string;
  readonly requireOperator: (cluster?: string) => void;
  readonly readChange: (number: bigint) => PastChange;
}

/** A rollout that has its ID. */
export interface NamedRollout extends RecordedRollout {
  readonly stored: RolloutSpec;
}

/** The subject of a verb within one cluster. */
export type Target =
  & { readonly cluster: Resource<typeof Cluster> }
  & (
    | { readonly kind: "cluster" }
    | {
      readonly kind: "rollouts";
      readonly rollouts: readonly NamedRollout[];
      readonly namedBy: "id" | "kind" | "patch";
    }
    | {
      readonly kind: "machine";
      readonly node: Resource<typeof MachineSetNode>;
      readonly name: string;
    }
    | { readonly kind: "risk"; readonly id: string }
  );

const MAX_LISTED = 10;
const MAX_QUOTED_LENGTH = 100;

/** The error of a verb that cannot be carried out. */
export function refuse(
  { request: { verb, target, selector } }: VerbContext,
  cause: string,
  code: ErrorCode = "failedPrecondition",
): CodedError {
  const subject = (target || selector).slice(0, MAX_QUOTED_LENGTH);
  return new CodedError(
    code,
    `Cannot ${verb}${subject && ` ${JSON.stringify(subject)}`}: ${cause}`,
  );
}

/** The rollouts of a cluster whose changes are still desired, oldest first. */
export function listRollouts(state: StateView, cluster: string): NamedRollout[] {
  return readRollouts(state, cluster).flatMap(({ stored, ...rest }) =>
    stored ? { ...rest, stored } : []
  );
}

/** Whether a machine lacks the change, or fails with it. */
export function isUnended({ records }: RecordedRollout): boolean {
  return records.values().some(isUnfinished);
}

/** Whether a machine has refused the change, fails with it, or was rolled back. */
export function hasFailed({ records }: RecordedRollout): boolean {
  return records.values().some((record) =>
    isFailing(record) || isRolledBack(record) || record.phase === MachineRollout_Phase.REJECTED
  );
}

/** Offers the verb's command for each of several rollouts. */
export function listChoices(
  { request }: VerbContext,
  cluster: string,
  rollouts: readonly NamedRollout[],
): string {
  return rollouts.slice(-MAX_LISTED).map((each) => {
    const command = ctl(
      "rollout",
      request.verb,
      `${cluster}/${each.stored.id}`,
      ...request.now ? ["--now"] : [],
    );
    return `\n  ${describeRollout(each)}: ${command}`;
  }).join("");
}

/** The clusters that the caller may read, without those that are being deleted. */
export function listClusters({ view }: VerbContext): Resource<typeof Cluster>[] {
  return listResources(view, Cluster).filter(({ metadata }) => metadata.phase === "running");
}

/** The targets of a request. The caller is an Operator of each one's cluster. */
export function findTargets(context: VerbContext): Target[] {
  const targets = context.request.selector === "" ? [findNamed(context)] : findSelected(context);
  for (const { cluster } of targets) context.requireOperator(cluster.metadata.id);
  return targets;
}

function findSelected(context: VerbContext): Target[] {
  const queries = [parseNewSelector(context.request.selector)];
  const clusters = listClusters(context).filter(({ metadata }) =>
    labelsMatch(queries, metadata.labels)
  );
  if (clusters.length === 0) throw refuse(context, "no cluster matches the selector", "notFound");
  return clusters.map((cluster) => ({ kind: "cluster", cluster }));
}

function findNamed(context: VerbContext): Target {
  const { target } = context.request;
  const clusters = new Map(listClusters(context).map((each) => [each.metadata.id, each]));
  const existing = `existing clusters: ${listedNames([...clusters.keys()], MAX_LISTED) || "none"}`;
  if (target === "") {
    const [only, other] = clusters.values();
    if (only && !other) return { kind: "cluster", cluster: only };
    throw refuse(context, `name a cluster; ${existing}`, "invalidArgument");
  }
  const [name = "", ...rest] = target.split("/");
  const cluster = clusters.get(name) ?? clusters.get(name.toLowerCase());
  if (cluster !== undefined) {
    return rest.length === 0
      ? { kind: "cluster", cluster }
      : findRollouts(context, cluster, rest.join("/"));
  }
  const node = findNode(context, target);
  const home = clusters.get(node?.metadata.labels[LABEL_CLUSTER] ?? "");
  if (node && home) {
    return { kind: "machine", cluster: home, node, name: nodeNameOf(context, node.metadata.id) };
  }
  const id = target.replace(/-\w+$/, (hash) => hash.toLowerCase());
  const ofRisk = clusters.get(clusterOfRisk(id) ?? "");
  if (ofRisk !== undefined) return { kind: "risk", cluster: ofRisk, id };
  throw refuse(
    context,
    `there is no such cluster, cluster machine or risk; ${existing}. Name a rollout as CLUSTER/ROLLOUT, ` +
      "a staged upgrade as fleet/NAME, and a git source as source/NAME",
    "notFound",
  );
}

function hostnameOf({ view }: VerbContext, id: string): string | undefined {
  return peekResource(view, MachineStatus, id)?.spec.network?.hostname || undefined;
}

function nodeNameOf(context: VerbContext, id: string): string {
  return context.view.peek(refOf(ClusterMachineStatus, id))?.metadata.labels[LABEL_NODE_NAME] ||
    hostnameOf(context, id) || id;
}

/** The member with this UUID, node name or host name, in one cluster or in any. */
export function findNode(
  context: VerbContext,
  word: string,
  cluster?: string,
): Resource<typeof MachineSetNode> | undefined {
  const wanted = word.toLowerCase();
  const found = listResources(
    context.view,
    MachineSetNode,
    cluster ? { [LABEL_CLUSTER]: cluster } : {},
  )
    .filter(({ metadata: { id } }) =>
      [id, nodeNameOf(context, id), hostnameOf(context, id)].some((name) =>
        name?.toLowerCase() === wanted
      )
    );
  if (found.length <= 1) return found[0];
  const choices = found.map(({ metadata: { id, labels } }) => `${id} in ${labels[LABEL_CLUSTER]}`);
  throw refuse(
    context,
    `several machines have this name; use a UUID: ${listedNames(choices, MAX_LISTED)}`,
    "invalidArgument",
  );
}

/** The name of a kind wins over that of a patch, so that a printed command always means the same. */
function findRollouts(
  context: VerbContext,
  cluster: Resource<typeof Cluster>,
  word: string,
): Target {
  const [{ id }, wanted] = [cluster.metadata, word.trim().toLowerCase()];
  // Only Operators may learn the names of patches.
  context.requireOperator(id);
  const all = listRollouts(context.state, id);
  const isWanted = ({ change, stored }: NamedRollout): boolean => {
    if (isRollout(wanted)) return kindOfChange(change) === wanted;
    const names = change.kind === RolloutChange_Kind.PATCH
      ? [change.subject, stored.cause?.name]
      : [];
    return [stored.id, ...names].some((name) => name?.toLowerCase() === wanted);
  };
  const rollouts = all.filter(isWanted);
  if (rollouts.length > 0) {
    const isId = rollouts[0]?.stored.id === wanted;
    const namedBy = isRollout(wanted) ? "kind" : isId ? "id" : "patch";
    return { kind: "rollouts", cluster, rollouts, namedBy };
  }
  const choices = listChoices(context, id, all);
  const history = `"${ctl("history", "--cluster", id)}" lists earlier changes`;
  throw refuse(
    context,
    `cluster "${id}" has no such rollout, or its change was replaced; ${history}${
      choices && `. Its rollouts are:${choices}`
    }`,
    "notFound",
  );
}

/** The other waiting changes that a machine gets in the same configuration as the chosen ones. */
export function listInseparable(
  state: StateView,
  cluster: string,
  chosen: readonly NamedRollout[],
): NamedRollout[] {
  const machines = new Set(
    chosen.flatMap(({ records }) => [...records]).flatMap(([id, record]) =>
      operationOf(record) === "config" ? id : []
    ),
  );
  const others = listRollouts(state, cluster)
    .filter(({ stored }) => !chosen.some((each) => each.stored.id === stored.id));
  return others.filter((each) => goesAlong(state, each, machines));
}
