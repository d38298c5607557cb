// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Cordons and drains nodes, and stores the other requests that wait for a cluster's disruption
 * budget. Controllers do the rest.
 *
 * @module
 */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { codeOf } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { forgetCordon } from "../../restore/check_store.ts";
import { findKubernetesTarget } from "../../../controllers/shared/kubernetes_target.ts";
import type { NodeReference } from "../../../controllers/rollout/disruption/drain.ts";
import {
  identifyDataDisks,
  isDataDisk,
} from "../../../controllers/lifecycle/removal/data_disks.ts";
import { targetOf } from "../../../controllers/shared/talos_target.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { draftOf, newMetadata, peekResource } from "../../../lib/cosi/typed.ts";
import {
  DataDiskSchema,
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { findHold, listInactivePauses } from "../../../resources/maintenance/hold.ts";
import { TalosConfig } from "../../../resources/talos/talos_session.ts";
import { advised, holdsOf, type Operation, refusal, withOverride, writeFor } from "./operation.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { describeLeaving, hasRemovalStarted } from "../../../resources/cluster/node_removal.ts";
import { describeDisk } from "../../../resources/machine/disks.ts";

type RequestFields = Pick<
  MessageInitShape<typeof DisruptionRequest.schema>,
  "powerCycle" | "now" | "dataDisks" | "overridesLock" | "outOfService" | "acceptedWorkloads"
>;

/** The machine's request that has not been deleted. */
export function findRequest(
  { state, id }: Operation,
): Resource<typeof DisruptionRequest> | undefined {
  const request = peekResource(state, DisruptionRequest, id);
  return request?.metadata.phase === "running" ? request : undefined;
}

/** Refuses a machine that is in no cluster, or whose removal is final. */
function requireMember(operation: Operation): void {
  const phase = peekResource(operation.state, ClusterMachine, operation.id)?.metadata.phase;
  if (phase === undefined) throw refusal(operation, "it is in no cluster");
  if (phase !== "running") throw refusal(operation, "it is leaving its cluster");
}

/** Also refuses a machine whose removal has started. */
function requireStaying(operation: Operation): void {
  requireMember(operation);
  const node = peekResource(operation.state, MachineSetNode, operation.id)?.metadata;
  if (hasRemovalStarted(node)) {
    throw refusal(operation, describeLeaving(node, advised(operation, "Cancel removal")));
  }
}

/** Stores a request. A repeated reboot keeps its ID, and a repeated drain drains again. */
export async function putRequest(
  operation: Operation,
  purpose: Purpose,
  fields: RequestFields,
): Promise<void> {
  const { state, id, cluster = "" } = operation;
  requireStaying(operation);
  const stored = findRequest(operation);
  const isSame = stored?.spec.purpose === purpose;
  if (stored?.spec.outOfService && !fields.outOfService) {
    if (purpose === Purpose.REMOVAL) return await setDataDisks(operation, stored, fields.dataDisks);
    const command = advised(operation, "Return to service");
    throw refusal(operation, `it is out of service; run ${command} first`);
  }
  if (stored && !isSame && purpose !== Purpose.REMOVAL && stored.spec.purpose !== Purpose.REMOVAL) {
    throw refusal(
      operation,
      stored.spec.purpose === Purpose.DRAIN
        ? `it is drained on request; run ${advised(operation, "Uncordon")} first`
        : `its reboot is not finished; "${sh`batuta ctl rollout undo ${cluster}/reboot`}" withdraws it`,
    );
  }
  const { ticket, boot } = stored && isSame && purpose !== Purpose.DRAIN ? stored.spec : {
    ticket: crypto.randomUUID(),
    boot: peekResource(state, Link, id)?.spec.nodePublicKey ?? "",
  };
  const node = peekResource(state, MachineSetNode, id)?.metadata;
  const overridesLock = findHold(holdsOf(operation), "modify", { node }) !== undefined;
  const isRemovalQueued = node?.phase === "tearingDown";
  const dataDisks = isRemovalQueued && fields.outOfService ? stored?.spec.dataDisks ?? [] : [];
  const respectedPauses = fields.now
    ? listInactivePauses(holdsOf(operation), operation.clock.nowMs(), id)
    : [];
  const memberSince = peekResource(state, ClusterMachine, id)?.metadata.created;
  const spec = {
    overridesLock,
    respectedPauses,
    dataDisks,
    ...fields,
    purpose,
    ticket,
    boot,
    memberSince,
  };
  const metadata = stored?.metadata ?? newMetadata(DisruptionRequest, id);
  const draft = draftOf(DisruptionRequest, metadata, { spec });
  const completed = operation.policy.complete?.(draft, operation.call) ?? draft;
  await writeFor(operation, stored ? "update" : "create", completed);
}

/** Changes the disks that a removal wipes, and keeps the machine out of service. */
async function setDataDisks(
  operation: Operation,
  { metadata, spec }: Resource<typeof DisruptionRequest>,
  disks: RequestFields["dataDisks"] = [],
): Promise<void> {
  const dataDisks = disks.map((disk) => create(DataDiskSchema, disk));
  await writeFor(
    operation,
    "update",
    draftOf(DisruptionRequest, metadata, { spec: { ...spec, dataDisks } }),
  );
}

/** Withdraws the request to wipe data disks in the machine's removal. */
export async function withdrawDataWipe(operation: Operation): Promise<void> {
  const stored = findRequest(operation);
  if (stored?.spec.outOfService === undefined) await withdrawRequest(operation, Purpose.REMOVAL);
  else if (stored.spec.dataDisks.length > 0) await setDataDisks(operation, stored, []);
}

/** Deletes the machine's request if it has this purpose. Returns whether there was one. */
async function withdrawRequest(operation: Operation, purpose: Purpose): Promise<boolean> {
  const stored = findRequest(operation);
  if (stored?.spec.purpose !== purpose) return false;
  const draft = draftOf(DisruptionRequest, stored.metadata, stored);
  // The controller may end the request first, because the same command has canceled its removal.
  await writeFor(operation, "teardown", draft).catch((error) => {
    if (codeOf(error) !== "notFound") throw error;
  });
  return true;
}

/** Withdraws a requested reboot. */
export async function cancelReboot(operation: Operation): Promise<string[]> {
  return await withdrawRequest(operation, Purpose.REBOOT)
    ? ["its reboot is withdrawn, unless it has already started"]
    : [];
}

/** The node of a machine that stays in its cluster. Refuses if it has none. */
export async function findNode(operation: Operation): Promise<NodeReference> {
  requireStaying(operation);
  return await findMemberNode(operation);
}

async function findMemberNode(operation: Operation): Promise<NodeReference> {
  const { state, id } = operation;
  requireMember(operation);
  const name = peekResource(state, ClusterMachineIdentity, id)?.spec.nodename;
  const cluster = await findKubernetesTarget(operation.cluster ?? "", {
    find: (type, id) => Promise.resolve(peekResource(state, type, id)),
  });
  if (name && cluster) return { name, cluster };
  throw refusal(operation, "it has no Kubernetes node yet");
}

/** Refuses while the server itself decides whether the node is cordoned. */
function requireUndisturbed(operation: Operation): void {
  const { purpose, step } = peekResource(operation.state, MachineDisruption, operation.id)?.spec ??
    {};
  if (purpose === undefined || purpose === Purpose.DRAIN || step === Step.QUEUED) return;
  if (purpose === Purpose.REMOVAL) requireStaying(operation);
  const name = purpose === Purpose.CONFIG ? "configuration change" : Purpose[purpose].toLowerCase();
  throw refusal(operation, `its ${name} is in progress; try again when that has finished`);
}

async function setUnschedulable(operation: Operation, isUnschedulable: boolean): Promise<string> {
  const { kubernetes, authorizer, call, id, dryRun } = operation;
  const { cluster, name } = await findMemberNode(operation);
  requireUndisturbed(operation);
  if (dryRun) return name;
  authorizer.audit(call, authorizer.principalOf(call), {
    type: "update",
    resourceType: ClusterMachine.type,
    resourceId: id,
    cluster: operation.cluster,
    details: { machine: { unschedulable: isUnschedulable } },
  });
  await kubernetes.setUnschedulable(cluster, name, isUnschedulable, { signal: call.signal });
  await forgetCordon(operation.state, operation.cluster ?? "", id);
  return name;
}

/** Marks the machine's node as unschedulable. */
export async function cordon(operation: Operation): Promise<string[]> {
  return [`node "${await setUnschedulable(operation, true)}" gets no new pods, and keeps its pods`];
}

/** Ends a requested drain, and makes the node schedulable. */
export async function uncordon(operation: Operation): Promise<string[]> {
  requireUndisturbed(operation);
  requireMember(operation);
  const { outOfService, dataDisks = [] } = findRequest(operation)?.spec ?? {};
  const wasOut = outOfService !== undefined;
  if (wasOut && dataDisks.length > 0) {
    const command = advised(operation, "Return to service");
    throw refusal(
      operation,
      `it is out of service, and its wipe is queued; run ${command} instead`,
    );
  }
  // The request goes first, because a drain cordons the node again in each round.
  const wasDrained = await withdrawRequest(operation, Purpose.DRAIN);
  return [
    `node "${await setUnschedulable(operation, false)}" gets new pods again`,
    ...wasDrained ? ["it no longer uses the cluster's disruption budget"] : [],
    ...wasOut ? ["it is no longer out of service"] : [],
  ];
}

/** Requests a drain that lasts until the node is uncordoned. */
export async function drain(
  operation: Operation,
  now: boolean,
  acceptedWorkloads: string[] = [],
): Promise<string[]> {
  const effect = await checkDrain(operation, now, "Drain");
  await putRequest(operation, Purpose.DRAIN, { now, acceptedWorkloads });
  return [effect, `it uses the budget until ${advised(operation, "Uncordon")}`];
}

/** Refuses a drain that a pause or a window holds, and returns its effect. */
export async function checkDrain(
  operation: Operation,
  now: boolean,
  button: "Drain" | "Take out of service",
): Promise<string> {
  const { clock, id } = operation;
  const { name } = await findNode(operation);
  const hold = findHold(holdsOf(operation), "request", {
    nowMs: clock.nowMs(),
    machine: id,
    overrides: { now },
  });
  if (hold !== undefined) {
    throw refusal(operation, withOverride(operation, hold.blocker.message, button, "now"));
  }
  return `node "${name}" is cordoned and its pods are evicted, once the disruption budget and ` +
    "the health checks allow it";
}

/** Asks the coming removal to wipe these data disks, which are looked up on the machine. */
export async function requestDataWipe(
  operation: Operation,
  words: readonly string[],
): Promise<string[]> {
  const { state, talos, call, id, cluster = "" } = operation;
  const machine = peekResource(state, Machine, id);
  if (!machine?.spec.connected) {
    throw refusal(operation, "its disks are unknown: it is not connected");
  }
  const target = targetOf(machine, {
    clusterMachine: peekResource(state, ClusterMachine, id),
    link: peekResource(state, Link, id),
    talosConfig: peekResource(state, TalosConfig, cluster),
  });
  const disks = (await talos.readDisks(target, { signal: call.signal, withPartitions: true }))
    .filter(isDataDisk);
  const names = new Set(words.join().toLowerCase().replaceAll("/dev/", "").match(/[^\s,;]+/g));
  const unknown = [...names.difference(new Set(disks.map(({ name }) => name)))];
  if (names.size === 0 || unknown.length > 0) {
    throw refusal(
      operation,
      `it has no data disk ${JSON.stringify(unknown.join(", ").slice(0, 200))}; it has ${
        disks.map(({ spec }) => spec.devPath).join(", ") || "none"
      }`,
    );
  }
  const chosen = disks.filter(({ name }) => names.has(name));
  const dataDisks = identifyDataDisks(disks).filter(({ path }) =>
    chosen.some(({ spec }) => spec.devPath === path)
  );
  operation.checkReviewed?.(dataDisks.map(({ id }) => id));
  await putRequest(operation, Purpose.REMOVAL, { dataDisks });
  return chosen.map(({ spec, content }) =>
    `${
      describeDisk({ ...spec, path: spec.devPath, content })
    } loses its partitions and file systems`
  );
}
