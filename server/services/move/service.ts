// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that moves a running cluster to or from another server. @module */

import { create } from "@bufbuild/protobuf";
import { refuseBearer } from "../../../access/permissions/bearer_limits.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { createKeyedLock } from "../../../lib/base/keyed_lock.ts";
import {
  listResources,
  peekResource,
  putResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import {
  AdvanceMoveRequest_Step as Step,
  ClusterMoveService,
  type ClusterMoveSpec,
  ClusterMoveSpec_Phase as Phase,
  ClusterMoveSpecSchema,
  type MoveMachineRequest,
  type ReceiveClusterRequest,
  type SendClusterRequest,
} from "../../../proto/gen/batuta/move_pb.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMove } from "../../../resources/cluster/handover.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { SiderolinkAPIConfig } from "../../../resources/link/join_config.ts";
import { SiteRevision } from "../../../resources/site/site.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import { implementStrictService, type Service } from "../../../lib/rpc/grpc/service.ts";
import { bundleToYaml } from "../../../talos/config/secrets/bundle.ts";
import { admitExport, type ExportOptions } from "../export/service.ts";
import { taintCluster } from "../management/break_glass.ts";
import { describeCluster } from "./contents.ts";
import { claimMachine, redirectMachine, type SwitchPorts } from "./machines.ts";
import { advanceMove, beginMove, requireMove, wrongPhase } from "./phases.ts";
import { requireOwnResources, storeCluster } from "./receive.ts";
import { compareDefaults } from "./server_defaults.ts";
import { reportSending } from "./source_report.ts";
import { findTargetBlockers, type TargetFacts } from "./target_report.ts";
import { arrivalsOf, localSettingsOf } from "./translate.ts";

export interface MoveOptions
  extends ExportOptions, Pick<SwitchPorts, "talos">, Pick<TargetFacts, "decompressor"> {}

function admit({ authorizer }: MoveOptions, call: Caller, cluster: string): void {
  authorizer.require(authorizer.principalOf(call), "Admin", cluster);
  refuseBearer(authorizer.principalOf(call), "move a cluster");
}

function audit(
  { authorizer }: MoveOptions,
  call: Caller,
  cluster: string,
  details: Record<string, string>,
): void {
  authorizer.audit(call, authorizer.principalOf(call), {
    type: "management_access",
    cluster,
    details: { cluster_move: { full_method_name: call.path, ...details } },
  });
}

function newMove(state: StateView, { cluster, target }: SendClusterRequest): ClusterMoveSpec {
  const nodes = listResources(state, MachineSetNode, { [LABEL_CLUSTER]: cluster }).map((
    { metadata },
  ) => metadata);
  return create(ClusterMoveSpecSchema, {
    moveId: crypto.randomUUID(),
    phase: Phase.SENDING,
    peer: target,
    controlPlanes: nodes.filter(isControlPlane).map(({ id }) => id),
    workers: nodes.filter((node) => !isControlPlane(node)).map(({ id }) => id),
  });
}

async function send(options: MoveOptions, request: SendClusterRequest, call: Caller) {
  const { state } = options;
  const { cluster: name, target, dryRun } = request;
  const cluster = admitExport(options, call, name);
  const what = `Cannot move cluster "${name}"`;
  const peer = listResources(state, SiderolinkAPIConfig)[0]?.spec.machineApiAdvertisedUrl ?? "";
  const stored = peekResource(state, ClusterMove, name)?.spec;
  if (stored && stored.phase !== Phase.SENDING) throw wrongPhase(name, stored.phase);
  if (stored && stored.peer !== target) {
    throw new CodedError(
      "failedPrecondition",
      `${what}: it is already moving to the server at ${stored.peer}`,
    );
  }
  if (target === peer) {
    throw new CodedError("invalidArgument", `${what}: both contexts are the server at ${peer}`);
  }
  if (cluster.metadata.phase !== "running") {
    throw new CodedError("failedPrecondition", `${what}: it is being removed`);
  }
  const hasBegun = stored !== undefined && isDetaching(cluster.metadata);
  const report = hasBegun
    ? { blockers: [] }
    : await reportSending(state, cluster, { isDryRun: dryRun });
  if (report.blockers.length > 0) return { report };
  const move = stored ?? newMove(state, request);
  if (dryRun) return { report, cluster: describeCluster(state, name, { ...move, peer }) };
  audit(options, call, name, { target });
  const secrets = bundleToYaml(await taintCluster(state, name, what));
  if (!hasBegun) await beginMove(state, name, move);
  return { report, cluster: describeCluster(state, name, { ...move, peer }, secrets) };
}

async function receive(
  options: MoveOptions,
  { cluster, dryRun }: ReceiveClusterRequest,
  call: Caller & { readonly signal: AbortSignal },
) {
  const { state, config: { loadBalancer: { portRange } } } = options;
  admit(options, call, cluster?.name ?? "");
  if (cluster?.move === undefined || !dryRun && cluster.secrets === "") {
    throw new CodedError(
      "invalidArgument",
      "Cannot receive a cluster: pass the one that the source's Send returned",
    );
  }
  const { name, move } = cluster;
  const arrivals = arrivalsOf(cluster);
  requireOwnResources(name, arrivals);
  const { pinned, site, blockers: ofSettings } = localSettingsOf(state, cluster);
  const stored = peekResource(state, ClusterMove, name)?.spec;
  const hasBegun = stored?.moveId === move.moveId && stored.phase === Phase.RECEIVING &&
    peekResource(state, Cluster, name)?.metadata.phase !== "tearingDown";
  const blockers = hasBegun
    ? []
    : [...findTargetBlockers({ ...options, portRange }, cluster, arrivals), ...ofSettings];
  if (dryRun || blockers.length > 0) {
    return { blockers, notes: [...compareDefaults(state, cluster, pinned)] };
  }
  audit(options, call, name, { source: move.peer });
  if (!hasBegun) {
    if (site !== undefined) await putResource(state, SiteRevision, site);
    await beginMove(state, name, { ...move, phase: Phase.RECEIVING, pinned });
  }
  await storeCluster(state, cluster, arrivals, call.signal);
  return {};
}

/** Admits a call for one machine on the target, or on the source in this phase. */
function admitSwitch(
  options: MoveOptions,
  { cluster, moveId, machine }: MoveMachineRequest,
  call: Caller,
  onSource: Phase,
): void {
  admit(options, call, cluster);
  const { phase, controlPlanes, workers } = requireMove(options.state, cluster, moveId);
  if (phase !== Phase.RECEIVING && phase !== onSource) throw wrongPhase(cluster, phase);
  if (controlPlanes.includes(machine) || workers.includes(machine)) return;
  throw new CodedError(
    "notFound",
    `Cannot move machine "${machine}": it is not in cluster "${cluster}"`,
  );
}

/** Creates `batuta.ClusterMoveService`. */
export function createMoveService(options: MoveOptions): Service {
  const inTurn = createKeyedLock();
  return implementStrictService(ClusterMoveService, {
    send: (request, call) => inTurn(request.cluster, () => send(options, request, call)),
    receive: (request, call) =>
      inTurn(request.cluster?.name ?? "", () => receive(options, request, call)),
    redirect: (request, call) =>
      inTurn(`machine/${request.machine}`, async () => {
        admitSwitch(options, request, call, Phase.SENDING);
        const reply = await redirectMachine(options, request);
        if (!reply.problem) audit(options, call, request.cluster, { machine: request.machine });
        return reply;
      }),
    claim: (request, call) =>
      inTurn(`machine/${request.machine}`, async () => {
        admitSwitch(options, request, call, Phase.ABORTING);
        const reply = await claimMachine(options, request);
        if (!reply.problem) audit(options, call, request.cluster, { machine: request.machine });
        return reply;
      }),
    advance: ({ cluster, moveId, step }, call) =>
      inTurn(cluster, async () => {
        admit(options, call, cluster);
        audit(options, call, cluster, { step: Step[step] ?? "" });
        await advanceMove(options.state, cluster, moveId, step);
        return {};
      }),
  });
}
