// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans and stores a user's decisions about the machines that differ from a restored state. @module */

import { createHash } from "node:crypto";
import { MachineSetSpec_UpdateStrategy as Strategy } from "../../../proto/gen/omni/specs_pb.ts";
import { systemDiskOf } from "../../../controllers/config/install/installation_plan.ts";
import { withEtcdMutex } from "../../../controllers/safety/etcd/mutex.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { sh } from "../../../lib/base/shell.ts";
import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import { notFound } from "../../../lib/cosi/state/rules.ts";
import {
  createResource,
  listResources,
  peekResource,
  removeResource,
  replaceResource,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import type { CallContext } from "../../../lib/rpc/grpc/service.ts";
import type { RestoreCheckSpec } from "../../../proto/gen/batuta/durability_pb.ts";
import type { ReadoptReply, ReadoptRequest } from "../../../proto/gen/batuta/operations_pb.ts";
import { MachineRestoreCheck, RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { findSet } from "../../../resources/cluster/set_names.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { describeDisk } from "../../../resources/machine/disks.ts";
import { MachineInstallDiskStatus } from "../../../resources/machine/installation.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { editCheck, pauseForCheck } from "../../restore/check_store.ts";
import { hasFixedSize } from "../../restore/set_size.ts";
import { awaitsConfirmation, listUnlisted } from "../../restore/unresolved.ts";
import type { OperationParts } from "./operation.ts";

type Check = Resource<typeof MachineRestoreCheck>;
type Parts = Pick<OperationParts, "state" | "authorizer" | "clock">;

/** A machine, and the machine set that takes it. */
interface Placement {
  readonly check: Check;
  readonly set: string;
}

function refusalOf({ cluster }: ReadoptRequest, why: string): CodedError {
  return new CodedError(
    "failedPrecondition",
    `Cannot readopt the machines of cluster "${cluster}": ${why}`,
  );
}

/** Handles `MachineOperationService.Readopt`. */
export function readopt(
  { state, authorizer, clock }: Parts,
  request: ReadoptRequest,
  call: CallContext,
): Promise<Omit<ReadoptReply, "$typeName">> {
  const { cluster } = request;
  const authorize = (name: string): void => {
    if (authorizer.mode !== "exposed") {
      authorizer.require(authorizer.principalOf(call), "Operator", name);
    }
  };
  authorize(cluster);
  return withEtcdMutex(state, cluster, () =>
    retryOnConflict(async () => {
      const { placements, installs, effects } = planReadoption(state, request);
      for (const { check } of placements) {
        authorize(
          peekResource(state, MachineSetNode, check.metadata.id)?.metadata.labels[LABEL_CLUSTER] ??
            cluster,
        );
      }
      const fingerprint = createHash("sha256").update(JSON.stringify(effects)).digest("hex");
      if (request.fingerprint !== "" && request.fingerprint !== fingerprint) {
        throw refusalOf(request, "the machines have changed since the plan; review a new plan");
      }
      if (request.dryRun || effects.length === 0) return { effects, fingerprint, installs };
      if (placements.length > 0) {
        await pauseForCheck(
          state,
          cluster,
          placements.map(({ check }) => check.metadata.id),
          clock.nowMs(),
        );
      }
      for (const placement of placements) await place(state, placement);
      for (const id of installs) await removeResource(state, MachineRestoreCheck, id);
      if (request.forgetMissing) await editCheck(state, cluster, forgetMissing);
      authorizer.audit(call, authorizer.principalOf(call), {
        type: "update",
        resourceType: Cluster.type,
        resourceId: cluster,
        cluster,
        details: { readoption: { effects } },
      });
      return { effects, fingerprint, installs };
    }));
}

function planReadoption(state: StateView, request: ReadoptRequest) {
  const { cluster } = request;
  const metadata = peekResource(state, Cluster, cluster)?.metadata;
  if (metadata === undefined) throw notFound(refOf(Cluster, cluster));
  if (metadata.phase !== "running") throw refusalOf(request, "it is being deleted");
  const named = new Set(request.machines.map((id) => id.trim().toLowerCase()));
  const isChosen = (id: string): boolean => named.size === 0 || named.has(id);
  const unlisted = listUnlisted(state, cluster);
  if (request.forgetMissing && unlisted.length > 0) {
    throw refusalOf(
      request,
      "the missing etcd members and Nodes may belong to machines that have answered; first run the command without --forget-missing",
    );
  }
  const placements = unlisted.filter(({ metadata }) => isChosen(metadata.id))
    .map((check): Placement => ({ check, set: chooseSet(state, request, check) }));
  const installs = listResources(state, MachineSetNode, { [LABEL_CLUSTER]: cluster })
    .filter(({ metadata }) => request.install && metadata.phase === "running")
    .map(({ metadata }) => metadata.id).filter((id) =>
      isChosen(id) && awaitsConfirmation(state, id)
    );
  const members = listResources(state, MachineSetNode, { [LABEL_CLUSTER]: cluster });
  const [other] = named.difference(
    new Set([...members, ...unlisted].map(({ metadata }) => metadata.id)),
  );
  if (other !== undefined) {
    throw refusalOf(
      request,
      `machine "${other}" has not answered as a member that joined after the backup; see "${sh`batuta ctl get restorechecks ${cluster} -o yaml`}"`,
    );
  }
  const effects = [
    ...placements.map((each) => describePlacement(state, each)),
    ...describeSets(state, placements),
    ...installs.map((id) => describeInstallation(state, id)),
    ...request.forgetMissing
      ? describeMissing(peekResource(state, RestoreCheck, cluster)?.spec)
      : [],
  ];
  return { placements, installs, effects };
}

/** Prefers the set for which a provider made the machine, and then one whose class it matches. */
function chooseSet(
  state: StateView,
  request: ReadoptRequest,
  { metadata: { id }, spec }: Check,
): string {
  const sets = listResources(state, MachineSet, { [LABEL_CLUSTER]: spec.cluster })
    .filter(({ metadata }) =>
      metadata.phase === "running" && isControlPlane(metadata) === spec.isControlPlane
    );
  if (request.set.trim() !== "" && !spec.isControlPlane) {
    return findSet(sets, spec.cluster, request.set).metadata.id;
  }
  const labels = peekResource(state, MachineStatus, id)?.metadata.labels ?? {};
  const matchesClass = (set: Resource<typeof MachineSet>): boolean => {
    const { autoProvision, matchLabels = [] } =
      peekResource(state, MachineClass, allocationOf(set)?.name ?? "")?.spec ?? {};
    return autoProvision === undefined
      ? matchLabels.some((selector) => labelsMatch([parseSelector(selector)], labels))
      : autoProvision.providerId === labels[LABEL_INFRA_PROVIDER_ID];
  };
  const usual = `${spec.cluster}-${spec.isControlPlane ? "control-planes" : "workers"}`;
  const chosen = sets.find(({ metadata }) => metadata.id === labels[LABEL_MACHINE_REQUEST_SET]) ??
    sets.find(matchesClass) ?? sets.find(({ metadata }) => metadata.id === usual) ?? sets[0];
  if (chosen !== undefined) return chosen.metadata.id;
  if (peekResource(state, MachineSet, usual) === undefined) return usual;
  throw refusalOf(
    request,
    `machine set "${usual}" cannot take machine "${id}"; create another set first`,
  );
}

function describePlacement(
  state: StateView,
  { check: { metadata: { id } }, set }: Placement,
): string {
  const former = peekResource(state, MachineSetNode, id)?.metadata.labels[LABEL_MACHINE_SET];
  return `machine ${id} ${
    former ? `moves from ${former} to` : "joins"
  } ${set}, without a wipe or reboot`;
}

function describeSets(state: StateView, placements: readonly Placement[]): string[] {
  return [...new Set(placements.map(({ set }) => set))].flatMap((id) => {
    const set = peekResource(state, MachineSet, id);
    if (set === undefined) return `machine set ${id} is created`;
    return hasFixedSize(set) ? `the size of ${id} is raised, if the set is full` : [];
  });
}

function describeInstallation(state: StateView, id: string): string {
  if (systemDiskOf(peekResource(state, MachineStatus, id))) {
    return `machine ${id} gets its configuration on the existing Talos installation`;
  }
  const disk = peekResource(state, MachineInstallDiskStatus, id)?.spec.choice?.disk;
  return `machine ${id} installs Talos, which overwrites ${disk ? describeDisk(disk) : "a disk"}`;
}

function describeMissing(check: RestoreCheckSpec | undefined): string[] {
  const { etcdMembers, nodes } = check ?? {};
  return [
    ...etcdMembers?.unknown.map((id) =>
      `etcd member ${id} is removed, if the quorum allows that`
    ) ?? [],
    ...nodes?.unknown.map((name) =>
      `Node ${JSON.stringify(name)} is deleted, unless its kubelet reports`
    ) ?? [],
    ...etcdMembers?.isListed === false ? ["no further control plane is expected to run etcd"] : [],
  ];
}

function forgetMissing({ etcdMembers, nodes }: RestoreCheckSpec): void {
  for (const names of [etcdMembers, nodes]) names?.known.push(...names.unknown.splice(0));
  if (etcdMembers !== undefined) etcdMembers.isListed = true;
}

async function place(state: StateCore, { check, set }: Placement): Promise<void> {
  if (peekResource(state, MachineSet, set) === undefined) {
    const role = check.spec.isControlPlane ? LABEL_CONTROL_PLANE_ROLE : LABEL_WORKER_ROLE;
    const labels = { [LABEL_CLUSTER]: check.spec.cluster, [role]: "" };
    await createResource(state, MachineSet, set, {
      labels,
      spec: { updateStrategy: Strategy.Rolling },
    });
  }
  await replaceResource(state, MachineRestoreCheck, check, {
    spec: { ...check.spec, readoptInto: set },
  });
}
