// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The steps of a move that concern the whole cluster.
 *
 * While both servers have the cluster, it is locked on both and marked so that no deletion resets a
 * machine. The source's record decides once which server releases it, so concurrent commands cannot
 * remove it from both. The other server unlocks it after that removal.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  putResource,
  removeResource,
  replaceResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import {
  AdvanceMoveRequest_Step as Step,
  type ClusterMoveSpec,
  ClusterMoveSpec_Phase as Phase,
} from "../../../proto/gen/batuta/move_pb.ts";
import { REMOVED_BY_UNLOCK } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMove } from "../../../resources/cluster/handover.ts";
import { ImportedClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  ANNOTATION_CLUSTER_DETACH,
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_IMPORT_IN_PROGRESS,
  LABEL_CLUSTER,
} from "../../../resources/labels.ts";
import { guardedAnnotations } from "../../api/cluster_lock.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";

const DETACHING = { [ANNOTATION_CLUSTER_LOCKED]: "", [ANNOTATION_CLUSTER_DETACH]: "" };

const ALLOWED: Readonly<Record<Phase, readonly Step[]>> = {
  [Phase.UNKNOWN]: [Step.FORGET],
  [Phase.SENDING]: [Step.ABORT, Step.RELEASE, Step.FORGET],
  [Phase.SENT]: [Step.RELEASE, Step.FORGET],
  [Phase.ABORTING]: [Step.ABORT, Step.ACTIVATE, Step.FORGET],
  [Phase.RECEIVING]: [Step.RELEASE, Step.ACTIVATE, Step.FORGET],
};

/** The error for a call that the phase of a move rules out. */
export function wrongPhase(name: string, phase: Phase): CodedError {
  const why = phase === Phase.ABORTING
    ? "it is being aborted; repeat the command with --abort"
    : phase === Phase.SENT
    ? "the source has released the cluster; finish the move, and then move the cluster back"
    : `this server is its ${
      phase === Phase.RECEIVING ? "target" : "source"
    }; check --context and --to`;
  return new CodedError(
    "failedPrecondition",
    `Cannot take this step in the move of cluster "${name}": ${why}`,
  );
}

/** The record of a move; throws `failedPrecondition` if it has ended or is another one. */
export function requireMove(state: StateView, name: string, moveId: string): ClusterMoveSpec {
  const move = peekResource(state, ClusterMove, name)?.spec;
  if (move?.moveId === moveId) return move;
  throw new CodedError(
    "failedPrecondition",
    `Cannot continue the move of cluster "${name}": another command has ended it`,
  );
}

function annotate(
  state: StateCore,
  name: string,
  added: Readonly<Record<string, string>>,
  removed: readonly string[] = [],
  phase: Metadata["phase"] = "running",
): Promise<void> {
  return retryOnConflict(async () => {
    const stored = peekResource(state, Cluster, name);
    if (stored?.metadata.phase !== "running") return;
    const metadata = {
      ...stored.metadata,
      phase,
      annotations: { ...stored.metadata.annotations, ...added },
    };
    for (const key of removed) delete metadata.annotations[key];
    await replaceResource(state, Cluster, { ...stored, metadata }, {
      spec: stored.spec,
      annotations: guardedAnnotations(metadata),
    });
  });
}

/** Records a move, which stops the writes of clients. On the source, it also locks the cluster. */
export async function beginMove(
  state: StateCore,
  name: string,
  spec: ClusterMoveSpec,
): Promise<void> {
  await putResource(state, ClusterMove, { id: name, spec });
  if (spec.phase === Phase.SENDING) await annotate(state, name, DETACHING);
}

async function activate(state: StateCore, name: string): Promise<void> {
  const { phase, annotations = {} } = peekResource(state, Cluster, name)?.metadata ?? {};
  if (
    phase !== "running" || !peekResource(state, ClusterBootstrapStatus, name)?.spec.bootstrapped
  ) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot unlock cluster "${name}": this server does not have all of it`,
    );
  }
  const { key } = SETTINGS.endpoint;
  const isDefault =
    annotations[key] === peekResource(state, LoadBalancerConfig, name)?.spec.siderolinkEndpoint;
  await annotate(state, name, {}, [...REMOVED_BY_UNLOCK, ...isDefault ? [key] : []]);
}

/** Takes a step. The caller serializes the steps of one cluster. */
export async function advanceMove(
  state: StateCore,
  name: string,
  moveId: string,
  step: Step,
): Promise<void> {
  const move = requireMove(state, name, moveId);
  if (!ALLOWED[move.phase]?.includes(step)) throw wrongPhase(name, move.phase);
  const enter = (phase: Phase) =>
    putResource(state, ClusterMove, { id: name, spec: { ...move, phase } });
  if (step === Step.ABORT) return await enter(Phase.ABORTING);
  if (step === Step.RELEASE) {
    if (move.phase === Phase.SENDING) await enter(Phase.SENT);
    await removeResource(state, ImportedClusterSecret, name);
    // Unlike an aborted import, a detach also unregisters the machines.
    return await annotate(state, name, DETACHING, [ANNOTATION_IMPORT_IN_PROGRESS], "tearingDown");
  }
  if (step === Step.ACTIVATE) await activate(state, name);
  if (peekResource(state, Cluster, name) === undefined) {
    // Secrets may be kept for a restore, but these belong to the other server now.
    for (const { metadata } of listResources(state, ConfigSecret, { [LABEL_CLUSTER]: name })) {
      await removeResource(state, ConfigSecret, metadata.id);
    }
  }
  await removeResource(state, ClusterMove, name);
}
