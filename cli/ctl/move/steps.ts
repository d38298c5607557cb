// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Carries out or aborts a move. Each step starts from the records of both servers, so a repeated
 * command continues. The source's record is deleted last.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { findResource } from "../../../lib/cosi/typed.ts";
import {
  AdvanceMoveRequest_Step as Step,
  ClusterMoveService,
  ClusterMoveSpec_Phase as Phase,
  type MovedCluster,
  type MoveReport,
} from "../../../proto/gen/batuta/move_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMove } from "../../../resources/cluster/handover.ts";
import { Link } from "../../../resources/link/link.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { type AdoptingServer, waitForRemoval, waitUntil } from "../adoption/server.ts";
import { checkBalancer, usesBalancer } from "../adoption/steps.ts";
import { verifyImport } from "../adoption/verify.ts";
import { deleteAdoptionToken } from "../export/join_token.ts";
import { groupsOf, type Move, returningGroupsOf, switchMachines } from "./machines.ts";

/** The two servers of a move. */
export interface Servers {
  readonly source: AdoptingServer;
  readonly target: AdoptingServer;
  /** The machine API URL of the target, by which the source knows it. */
  readonly targetUrl: string;
}

function refusal(cluster: string, report: MoveReport | undefined): CodedError {
  const lines = report?.blockers.map((line) => `\n  - ${oneLine(line)}`) ?? [];
  return new CodedError("failedPrecondition", `Cannot move cluster "${cluster}":${lines.join("")}`);
}

/** Copies the cluster to the target, or only checks that it can. Throws with the blockers. */
export async function transfer(
  { source, target, targetUrl }: Servers,
  name: string,
  dryRun: boolean,
): Promise<{ cluster: MovedCluster; notes: string[] }> {
  const { report, cluster } = await createClient(ClusterMoveService, source.channel).send({
    cluster: name,
    target: targetUrl,
    dryRun,
  });
  if (cluster === undefined) throw refusal(name, report);
  const received = await createClient(ClusterMoveService, target.channel).receive({
    cluster,
    dryRun,
  });
  if (received.blockers.length > 0) throw refusal(name, received);
  return { cluster, notes: [...report?.notes ?? [], ...received.notes] };
}

/** The server's record of a cluster's move, if it has one. */
export async function findMove(
  { state }: AdoptingServer,
  cluster: string,
): Promise<Move | undefined> {
  const record = (await findResource(state, ClusterMove, cluster))?.spec;
  return record && { cluster, record };
}

/** Takes a step on one server. */
export async function advance(
  { channel }: AdoptingServer,
  { cluster, record: { moveId } }: Move,
  step: Step,
): Promise<void> {
  await createClient(ClusterMoveService, channel).advance({ cluster, moveId, step });
}

async function takesPart(server: AdoptingServer, { cluster, record }: Move): Promise<boolean> {
  return (await findMove(server, cluster))?.record.moveId === record.moveId;
}

async function release(server: AdoptingServer, move: Move): Promise<void> {
  const machines = [...move.record.controlPlanes, ...move.record.workers];
  await advance(server, move, Step.RELEASE);
  await waitForRemoval(server, move.cluster);
  for (const id of machines) {
    await waitUntil(
      server,
      async (state) =>
        (await findResource(state, Link, id))?.metadata.phase === "tearingDown"
          ? `the server is unregistering machine ${id}`
          : undefined,
    );
  }
  await deleteAdoptionToken(server, move.cluster, machines);
}

async function handOver(servers: Servers, name: string): Promise<Move> {
  const { source, target } = servers;
  const { cluster } = await transfer(servers, name, false);
  if (cluster.move === undefined) throw refusal(name, undefined);
  const move = { cluster: name, record: cluster.move };
  source.say("the cluster is stored on both servers, and locked");
  if (usesBalancer(cluster)) await checkBalancer(target, cluster);
  const groups = groupsOf(move.record);
  await switchMachines(source, target, move, groups);
  // A write that was in flight on either server may have overtaken the first copy.
  await transfer(servers, name, false);
  const machines = groups.flat().map((id) => ({ id, name: `machine ${id}` }));
  await verifyImport(target, { name, machines }, "abort the move, and remove the difference");
  source.say("the target generates the configurations that the machines run");
  return move;
}

/** Begins or continues a move. */
export async function executeMove(servers: Servers, name: string): Promise<void> {
  const { source, target } = servers;
  const begun = await findMove(source, name);
  const move = begun?.record.phase === Phase.SENT ? begun : await handOver(servers, name);
  if (await findResource(target.state, Cluster, name) === undefined) {
    throw new CodedError("failedPrecondition", `The target no longer has cluster "${name}"`);
  }
  await release(source, move);
  source.say("the source has released the cluster");
  if (await takesPart(target, move)) {
    await advance(target, move, Step.ACTIVATE);
    source.say("the target has unlocked the cluster");
  }
  await advance(source, move, Step.FORGET);
}

/** Returns the machines to the source, and removes the cluster from the target. */
export async function abortMove({ source, target }: Servers, move: Move): Promise<void> {
  await advance(source, move, Step.ABORT);
  const isCopied = await takesPart(target, move);
  await switchMachines(
    isCopied ? target : undefined,
    source,
    move,
    await returningGroupsOf(move.record, [source.state, target.state]),
  );
  if (isCopied) {
    await release(target, move);
    await advance(target, move, Step.FORGET);
    source.say("the target has released the cluster");
  }
  await advance(source, move, Step.ACTIVATE);
}
