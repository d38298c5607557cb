// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The gRPC handlers of machine operations, for `batuta ctl`, the web interface and Omni API
 * clients.
 *
 * @module
 */

import { parseMachineId } from "../../../lib/base/ids.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import { withEtcdMutex } from "../../../controllers/safety/etcd/mutex.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import {
  MachineOperationService,
  type PowerRequest,
} from "../../../proto/gen/batuta/operations_pb.ts";
import { MaintenanceTaskStatusSpec_Step as Step } from "../../../proto/gen/batuta/installation_pb.ts";
import { MaintenanceLifecycleRequest_Operation as LifecycleOperation } from "../../../proto/gen/omni/management_pb.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  type CallContext,
  implementStrictService,
  type Service,
} from "../../../lib/rpc/grpc/service.ts";
import type { ManagementHandlers } from "../../api/management.ts";
import { findNodes } from "../../proxy/talos/nodes.ts";
import { type Operation, type OperationParts, refusal, withFingerprint } from "./operation.ts";
import { wipeDisks } from "./disks.ts";
import { checkHealth, healthReaderOf } from "./health.ts";
import { followTask, planTask, startTask } from "./lifecycle.ts";
import { keep, replace, setLocked, wipeMember } from "./membership.ts";
import { returnToService, takeOutOfService } from "./out_of_service.ts";
import { powerOn, reboot, rebootInTurn, shutDown } from "./power.ts";
import { previewRelease, release, requireDead } from "./release.ts";
import { cancelReboot, cordon, drain, uncordon } from "./requests.ts";
import { createDestructiveCalls } from "./destructive_calls.ts";
import { readmitAs } from "./readmit_as.ts";
import { describeErasedStorage } from "./erased_storage.ts";
import { readopt } from "./readopt.ts";
import { createStabilityCheck } from "../../../controllers/rollout/gate/preflight.ts";
import { findUnknownWorkloads } from "../../view/preview/accepted_workloads.ts";
import { describeWorkloads } from "./drain_plan.ts";
import { parseAcceptedWorkloads } from "../../../resources/cluster/workload_names.ts";

interface Request {
  readonly machine: string;
  readonly dryRun: boolean;
  readonly namesButtons?: boolean;
}

type Work<R> = (operation: Operation, request: R) => Promise<string[]>;

/** Authorizes first, because even a refusal reveals information about the machine. */
function begin(
  parts: OperationParts,
  call: CallContext,
  verb: string,
  { machine, dryRun, namesButtons }: Request,
  role: "Reader" | "Operator" = "Operator",
): Operation {
  const { state, authorizer } = parts;
  const id = machine.trim().toLowerCase();
  const member = peekResource(state, ClusterMachine, id) ?? peekResource(state, MachineSetNode, id);
  const cluster = member?.metadata.labels[LABEL_CLUSTER];
  // Without accounts, anonymous callers reach only methods whose writes they could make directly.
  if (authorizer.mode !== "exposed") {
    authorizer.require(authorizer.principalOf(call), role, cluster);
  }
  const machines = createDestructiveCalls(parts, call);
  return { ...parts, machines, call, verb, id, cluster, dryRun, namesButtons };
}

function readId(field: string, text: string): string {
  const id = parseMachineId(text.trim());
  if (id !== undefined) return id;
  throw new CodedError(
    "invalidArgument",
    `Cannot choose a machine: ${field} must be a UUID: got ${JSON.stringify(text.slice(0, 80))}`,
  );
}

/**
 * Serializes per cluster, so that two control planes are not each removed because the other
 * remains.
 */
function withClusterMutex<T>(operation: Operation, readAndWrite: () => Promise<T>): Promise<T> {
  return withEtcdMutex(
    operation.state,
    operation.cluster ?? "",
    () => retryOnConflict(readAndWrite),
  );
}

/** Call it before the operation writes. */
async function checkAccepted(
  { state, kubernetes, cluster }: Operation,
  accepted: readonly string[] = [],
): Promise<void> {
  const text = cluster &&
    await findUnknownWorkloads({ before: state, kubernetes }, cluster, accepted);
  if (text) throw new CodedError("invalidArgument", text);
}

/** Creates `batuta.MachineOperationService`. */
export function createOperationService(parts: OperationParts): Service {
  const serve =
    <R extends Request>(verb: string, work: Work<R>) => async (request: R, call: CallContext) => {
      const machine = readId("machine", request.machine);
      const role = verb === "release" && request.dryRun ? "Reader" : "Operator";
      return {
        effects: await work(begin(parts, call, verb, { ...request, machine }, role), request),
      };
    };
  const write = <R extends Request>(verb: string, work: Work<R>) =>
    serve<R>(
      verb,
      (operation, request) => withClusterMutex(operation, () => work(operation, request)),
    );
  const queueDrain =
    <R extends Request>(verb: string, work: Work<R>, accepted?: readonly string[]) =>
    async (request: R, call: CallContext) => {
      const machine = readId("machine", request.machine);
      const operation = begin(parts, call, verb, { ...request, machine });
      await checkAccepted(operation, accepted);
      const effects = await withClusterMutex(operation, () => work(operation, request));
      const workloads = await describeWorkloads([operation], "departure", accepted);
      return { ...workloads, effects: [...effects, ...workloads.effects], isQueued: true };
    };
  const erase =
    <R extends Request & { readonly fingerprint: string }>(verb: string, work: Work<R>) =>
    (request: R, call: CallContext) =>
      withFingerprint(
        begin(parts, call, verb, { ...request, machine: readId("machine", request.machine) }),
        request.fingerprint,
        (operation) => work(operation, request),
      );
  const healthGate = createStabilityCheck(parts);
  return implementStrictService(MachineOperationService, {
    checkHealth: ({ machine, tolerated, baseline }, call) => {
      const request = { machine: readId("machine", machine), dryRun: true };
      return checkHealth(begin(parts, call, "check", request), healthGate, tolerated, baseline);
    },
    reboot: async (request, call) => {
      const operationOf = (id: string): Operation =>
        begin(parts, call, "reboot", { ...request, machine: readId("machine", id) });
      const { machine, furtherMachines, rolling, force } = request;
      await checkAccepted(operationOf(machine), parseAcceptedWorkloads(request.acceptDowntime));
      if (furtherMachines.length === 0) return await reboot(operationOf(machine), request);
      if (!rolling || force) {
        throw new CodedError(
          "invalidArgument",
          "Cannot reboot several machines: further_machines needs rolling, without force",
        );
      }
      const operations = [machine, ...furtherMachines].map(operationOf);
      const distinct = [...new Map(operations.map((each) => [each.id, each])).values()];
      return { ...await rebootInTurn(distinct, request), isQueued: true };
    },
    cancelReboot: write("cancel the reboot of", cancelReboot),
    cordon: serve("cordon", cordon),
    uncordon: serve("uncordon", uncordon),
    drain: (request, call) => {
      const accepted = parseAcceptedWorkloads(request.acceptDowntime);
      return queueDrain("drain", (each) => drain(each, request.now, accepted), accepted)(
        request,
        call,
      );
    },
    takeOutOfService: queueDrain("take out", takeOutOfService),
    returnToService: async (request, call) => ({
      ...await write("return", returnToService)(request, call),
      isQueued: true,
    }),
    shutdown: serve<PowerRequest>("shut down", (operation, request) => {
      if (request.furtherMachines.length === 0) return shutDown(operation, request);
      throw refusal(operation, "further_machines is only for a rolling reboot");
    }),
    powerOn: write("power on", powerOn),
    lock: write("lock", (operation) => setLocked(operation, true)),
    unlock: write("unlock", (operation) => setLocked(operation, false)),
    replace: async (request, call) => ({
      ...await erase("replace", (operation) => {
        const successor = request.successor && readId("successor", request.successor);
        return removeMember(operation, () => replace(operation, successor));
      })(request, call),
      leftByRelease: previewRelease(parts.state, readId("machine", request.machine)),
    }),
    cancelReplacement: write("keep", keep),
    wipe: erase(
      "wipe",
      (operation, { disks, dataDisks, zeroes }) => {
        if (zeroes && disks.length === 0) {
          throw refusal(
            operation,
            "--zeroes needs --disk; a machine must leave its cluster before its disks are overwritten",
          );
        }
        if (dataDisks.length > 0 && (operation.cluster === undefined || disks.length > 0)) {
          throw refusal(
            operation,
            "--data-disk is for a machine in a cluster, and --disk for any other",
          );
        }
        return operation.cluster === undefined || disks.length > 0
          ? wipeDisks(operation, disks, zeroes)
          : removeMember(operation, () => wipeMember(operation, dataDisks));
      },
    ),
    planInstallation: (request, call) => {
      const verb = request.disk === undefined ? "upgrade" : "install Talos on";
      return serve(verb, (operation) => planTask(operation, request))(
        { ...request, dryRun: true },
        call,
      );
    },
    readopt: (request, call) => readopt(parts, request, call),
    readmitAs: serve(
      "readmit",
      (operation, { uuid }) => retryOnConflict(() => readmitAs(operation, readId("uuid", uuid))),
    ),
    release: serve("release", async (operation, { loseEtcd, onlyIfDead }) => {
      const { id, call } = operation;
      if (onlyIfDead) await requireDead(id, parts, healthReaderOf(operation), call.signal);
      return await withClusterMutex(operation, () => release(operation, loseEtcd));
    }),
  });
}

/** Runs an operation that ends in a wipe, and adds the erased data to its effects. */
async function removeMember(
  operation: Operation,
  work: () => Promise<string[]>,
): Promise<string[]> {
  const erased = await describeErasedStorage(operation);
  const effects = await withClusterMutex(operation, work);
  return [...effects, ...erased, ...(await describeWorkloads([operation], "departure")).effects];
}

/** MachinePowerOff and MachinePowerOn of the Omni API, which has no force option. */
export function powerHandlers(parts: OperationParts): ManagementHandlers {
  const { state, authorizer } = parts;
  return {
    machinePowerOff: async ({ machineId }, call) => {
      const maySee = (cluster?: string) =>
        satisfies(authorizer.permissionsOn(authorizer.principalOf(call), cluster).role, "Reader");
      for (const node of findNodes(state, { cluster: undefined, names: [machineId] }, maySee)) {
        await shutDown(
          begin(parts, call, "shut down", { machine: node.machineId, dryRun: false }),
          { now: false, force: false },
        );
      }
      return {};
    },
    machinePowerOn: async ({ machineId }, call) => {
      await powerOn(begin(parts, call, "power on", { machine: machineId, dryRun: false }));
      return {};
    },
  };
}

/** The Omni API's calls that install or upgrade a machine in maintenance mode. */
export function lifecycleHandlers(parts: OperationParts): ManagementHandlers {
  const on = (call: CallContext, verb: string, machineId: string) =>
    begin(parts, call, verb, { machine: readId("machine_id", machineId), dryRun: false });
  return {
    maintenanceLifecycle: async function* ({ machineId, operation: kind, version, disk }, call) {
      const isInstall = kind === LifecycleOperation.INSTALL;
      const operation = on(call, isInstall ? "install Talos on" : "upgrade", machineId);
      if (!isInstall && (kind !== LifecycleOperation.UPGRADE || disk !== "")) {
        const message = "The operation must be INSTALL with a disk, or UPGRADE without a disk";
        throw new CodedError("invalidArgument", message);
      }
      const request = await startTask(operation, isInstall ? { version, disk } : { version });
      for await (const message of followTask(operation, request)) yield { message };
    },
    // This older call returns when the upgrade has started.
    maintenanceUpgrade: async ({ machineId, version }, call) => {
      const operation = on(call, "upgrade", machineId);
      const request = await startTask(operation, { version });
      await Array.fromAsync(followTask(operation, request, Step.INSTALL));
      return {};
    },
  };
}
