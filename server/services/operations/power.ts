// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reboots, shuts down and powers on machines, after checking maintenance windows and etcd quorum.
 *
 * @module
 */

import { allFinished } from "../../../lib/base/awaitable.ts";
import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { withEtcdMutex } from "../../../controllers/safety/etcd/mutex.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import type { PowerRequest } from "../../../proto/gen/batuta/operations_pb.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { findHold, type Overrides } from "../../../resources/maintenance/hold.ts";
import { InfraMachineConfig } from "../../../resources/provider/infra_machine.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { storedOf } from "../../changes/events/draft.ts";
import { switchOn } from "./provider_power.ts";
import {
  advised,
  clearMachine,
  holdsOf,
  type Operation,
  refusal,
  withOverride,
} from "./operation.ts";
import { countVoters, hasMember, sendAsUnavailable } from "./voters.ts";
import { faultTolerance, isQuorum } from "../../../controllers/safety/etcd/quorum.ts";
import { whyApiWouldStop } from "./api_servers.ts";
import { findNode, putRequest } from "./requests.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { isLimited } from "../../../resources/cluster/disruption_budget.ts";
import {
  type DisruptionPolicy,
  readDisruptionPolicy,
} from "../../../controllers/safety/guards/policy.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { readCordon } from "../../../controllers/rollout/disruption/machine_node.ts";
import type { ClearedMachine } from "./destructive_calls.ts";
import { describeSoleEndpoint } from "../../view/preview/sole_endpoint.ts";
import { describeWorkloads, type WorkloadEffects } from "./drain_plan.ts";
import { parseAcceptedWorkloads } from "../../../resources/cluster/workload_names.ts";
import { commandOfButton } from "../../../resources/machine/operation_buttons.ts";

type Urgency = Pick<PowerRequest, "now" | "force">;
type Send = (machine: ClearedMachine) => Promise<void>;

/** Reboots a machine, or stores a request if it must wait for the disruption budget or a drain. */
export async function reboot(
  operation: Operation,
  request: PowerRequest,
): Promise<{ effects: string[]; isQueued: boolean; workloadsAtStake?: string[] }> {
  const { state, id, cluster } = operation;
  const acceptedWorkloads = parseAcceptedWorkloads(request.acceptDowntime);
  const { now, force, rolling } = request;
  const policy = policyOf(operation);
  const powerCycle = isPowerCycle(request, policy);
  const send: Send = (machine) => operation.machines.reboot(machine, powerCycle);
  const verb = powerCycle ? "is power-cycled" : "reboots";
  const ofEndpoint = await describeEndpoint(operation);
  if (policy !== undefined && !force && (rolling || await mustQueue(operation, policy))) {
    if (rolling) requireConnected(operation);
    const ofEtcd = rolling
      ? []
      : await takeDown({ ...operation, dryRun: true }, "reboot", request, send);
    await putRequest(operation, DisruptionPurpose.REBOOT, {
      now,
      powerCycle,
      acceptedWorkloads,
      ...rolling && { overridesLock: false },
    });
    const effect = `it ${policy.drainMode === "none" ? "" : "is drained and "}${verb}, once the ` +
      "disruption budget and the health checks allow it";
    const workloads = await describeWorkloads(
      rolling ? [] : [operation],
      "reboot",
      acceptedWorkloads,
    );
    const held = describeHold(operation, { now, overridesLock: !rolling });
    const effects = [effect, ...held, ...ofEtcd, ...ofEndpoint, ...workloads.effects];
    return { ...workloads, effects, isQueued: true };
  }
  const ofEtcd = await takeDown(operation, "reboot", request, send);
  const isDrained = peekResource(state, MachineDisruption, id)?.spec.isDrained;
  const ofDrain = isDrained ? "it stays drained" : "it is not drained first";
  const effect = cluster === undefined ? `it ${verb}` : `it ${verb}; ${ofDrain}`;
  return { effects: [effect, ...ofEtcd, ...ofEndpoint], isQueued: false };
}

/** Stores the requests of a rolling reboot, or none if one of them is refused. */
export async function rebootInTurn(
  operations: readonly Operation[],
  request: PowerRequest,
): Promise<WorkloadEffects> {
  const acceptedWorkloads = parseAcceptedWorkloads(request.acceptDowntime);
  const store = (operation: Operation): Promise<void> =>
    putRequest(operation, DisruptionPurpose.REBOOT, {
      now: request.now,
      powerCycle: isPowerCycle(request, policyOf(operation)),
      overridesLock: false,
      acceptedWorkloads,
    });
  operations.forEach(requireConnected);
  await allFinished(operations.map((operation) => store({ ...operation, dryRun: true })));
  await allFinished(operations.map(store));
  return await describeWorkloads(operations, "reboot", acceptedWorkloads);
}

function policyOf({ state, id, cluster }: Operation): DisruptionPolicy | undefined {
  return cluster === undefined ? undefined : readDisruptionPolicy(state, cluster, id);
}

function isPowerCycle({ powerCycle }: PowerRequest, policy: DisruptionPolicy | undefined): boolean {
  return powerCycle || policy?.settings.rebootMode === "powercycle";
}

/** The hold that a queued reboot will wait for. */
function describeHold(operation: Operation, overrides: Overrides): string[] {
  const { clock, id } = operation;
  const subject = { nowMs: clock.nowMs(), machine: id, operation: "reboot", overrides } as const;
  const hold = findHold(holdsOf(operation), "disrupt", subject);
  return hold === undefined ? [] : [`it will wait: ${hold.blocker.message}`];
}

/** A machine that a user has drained is down already. The queue decides what a broken one skips. */
async function mustQueue(
  operation: Operation,
  { budget, drainMode, hasChecks, settings }: DisruptionPolicy,
): Promise<boolean> {
  const { state, kubernetes, id, call } = operation;
  const hasChecksOrHooks = hasChecks || settings.hooks !== undefined;
  if (!isLimited(budget) && !hasChecksOrHooks && drainMode !== "strict") return false;
  const record = peekResource(state, MachineDisruption, id)?.spec;
  return record?.purpose !== DisruptionPurpose.DRAIN || !record.isDrained ||
    await readCordon(kubernetes, await findNode(operation), record, call.signal) !== "kept";
}

async function describeEndpoint({ state, id, cluster }: Operation): Promise<string[]> {
  return cluster === undefined ? [] : await describeSoleEndpoint(state, cluster, id);
}

function requireConnected(operation: Operation): void {
  const machine = peekResource(operation.state, Machine, operation.id);
  if (machine?.spec.connected) return;
  const [code, why] = machine === undefined
    ? ["notFound", "has not joined"] as const
    : ["unavailable", "is not connected"] as const;
  throw new CodedError(code, refusal(operation, `it ${why}`).message);
}

/** Drains and shuts down a machine. */
export async function shutDown(operation: Operation, urgency: Urgency): Promise<string[]> {
  const { state, id, cluster } = operation;
  const { force } = urgency;
  const send: Send = (machine) => operation.machines.shutDown(machine, force);
  const ofEndpoint = await describeEndpoint(operation);
  const ofEtcd = await takeDown(operation, "shutdown", urgency, send);
  return [
    ...(cluster === undefined ? [] : [force ? "it is not drained first" : "it is drained first"]),
    ...ofEtcd,
    ...ofEndpoint,
    peekResource(state, InfraMachineConfig, id) === undefined
      ? "the server cannot switch it on again"
      : `${advised(operation, "Power on")} switches it on again`,
  ];
}

/** Refuses a later shutdown that etcd could not bear now, and returns its effects. */
export async function checkLaterShutdown(operation: Operation): Promise<string[]> {
  const without = "take it out of service without powering it off";
  if (!peekResource(operation.state, Machine, operation.id)?.spec.connected) {
    throw refusal(operation, `it is not connected; ${without}`);
  }
  if (!hasMember(operation)) return [];
  const { effects, risk, isOnly } = await judgeEtcd(operation);
  if (risk === undefined && !isOnly) return [...effects, ...await describeEndpoint(operation)];
  const command = isOnly || operation.namesButtons
    ? advised(operation, "Shut down")
    : `"${commandOfButton("Shut down", operation.id, "--force")}"`;
  throw refusal(
    operation,
    `${risk ?? "it is the only control plane"}; ${without}, and then run ${command} if you ` +
      "accept an outage of the Kubernetes API",
  );
}

/** Powers a machine on through its static provider. */
export async function powerOn(
  { state, authorizer, call, id, cluster, dryRun }: Operation,
): Promise<string[]> {
  await switchOn(state, id, dryRun);
  const event = {
    type: "update",
    resourceType: InfraMachineConfig.type,
    resourceId: id,
    cluster,
  } as const;
  if (!dryRun) {
    authorizer.audit(call, authorizer.principalOf(call), {
      ...event,
      details: { machine: { power: "on" } },
    });
  }
  return ["its provider switches it on"];
}

/** Adds the author of a call to the machine's timeline. As in the change history, Readers see none. */
function recordCall(operation: Operation, command: "reboot" | "shutdown"): void {
  const { state, events, authorizer, call, clock, id, cluster = "" } = operation;
  const principal = authorizer.principalOf(call);
  const action = `${command === "reboot" ? "rebooted" : "shut down"} ${id}`;
  const name = peekResource(state, MachineStatus, id)?.spec.network?.hostname ?? "";
  events?.add(storedOf({
    ...{ cluster, machine: id, timeMs: clock.nowMs() },
    kind: "change",
    reason: command === "reboot" ? "RebootRequested" : "ShutdownRequested",
    text: `A user ${action}`,
    ...principal.kind !== "anonymous" &&
      { operatorText: `${nameOf(principal.identity)} ${action}` },
  }, { rows: new Map([[id, { name, cluster }]]), secretsOf: () => [] }));
}

/** Sends the request if its guards pass, and returns its effects on etcd and the Kubernetes API. */
async function takeDown(
  operation: Operation,
  command: "reboot" | "shutdown",
  { now, force }: Urgency,
  send: Send,
): Promise<string[]> {
  const { talos, clock, id, cluster = "", dryRun } = operation;
  const anyway = (why: string | undefined, flag: "now" | "force") =>
    why && withOverride(operation, why, command === "reboot" ? "Reboot" : "Shut down", flag);
  const check = (risk?: string): ClearedMachine => {
    const found = findHold(holdsOf(operation), "request", {
      nowMs: clock.nowMs(),
      machine: id,
    });
    const hold = anyway(found?.blocker.message, "now");
    const row = force ? "powerForced" : now ? "powerNow" : "powerAtOnce";
    const quorum = anyway(risk, "force");
    return clearMachine(operation, row, { pause: hold, window: hold, quorum });
  };
  const sendTo = (machine: ClearedMachine) =>
    send(machine).then(() => recordCall(operation, command), (error) => {
      throw codeOf(error) === "unimplemented" ? unsupported(operation) : error;
    });
  requireConnected(operation);
  const cleared = check();
  if (dryRun && lacksMaintenancePowerApi(operation)) throw unsupported(operation);
  if (!hasMember(operation)) return dryRun ? [] : await sendTo(cleared).then(() => []);
  // A forced request skips the etcd mutex: it may be needed to unblock the operation that holds it.
  if (force && !dryRun) {
    return await sendAsUnavailable(operation, () => sendTo(cleared)).then(() => []);
  }
  const judgeAndSend = async (): Promise<string[]> => {
    const { effects, risk } = await judgeEtcd(operation);
    const machine = check(risk);
    if (!dryRun) await sendAsUnavailable(operation, () => sendTo(machine));
    return effects;
  };
  return await (dryRun ? judgeAndSend() : withEtcdMutex(talos, cluster, judgeAndSend));
}

/** What happens to etcd and the Kubernetes API without this control plane, and why it must stay. */
async function judgeEtcd(
  operation: Operation,
): Promise<{ effects: string[]; risk?: string; isOnly?: true }> {
  const { all, left: remaining, busy, risk } = await countVoters(operation);
  const left = remaining.length;
  if (risk === undefined && faultTolerance(all) > 0) {
    const effect = `etcd keeps its quorum, with ${left} of ${all} members`;
    const outage = await whyApiWouldStop(operation, remaining);
    return outage === undefined
      ? { effects: [effect] }
      : { effects: [effect, "the Kubernetes API stops until it is back"], risk: outage };
  }
  const effects = ["etcd and the Kubernetes API stop until it is back"];
  const why = busy > 0
    ? ", while a rollout or a reboot of another control plane is in progress"
    : "";
  // With one control plane, downtime cannot be avoided. With several, the operator can wait.
  return all === 1 ? { effects, isOnly: true } : {
    effects,
    risk: risk && isQuorum(left, all)
      ? risk.message
      : `etcd of cluster "${operation.cluster}" would have no quorum, with ${left} of ${all} members${why}`,
  };
}

/** Whether Talos lacks the call in maintenance mode. Only a dry run needs to predict this. */
function lacksMaintenancePowerApi({ state, id }: Operation): boolean {
  const status = peekResource(state, MachineStatus, id)?.spec;
  return status?.maintenance === true && Number(/^v?1\.(\d+)/.exec(status.talosVersion)?.[1]) < 13;
}

function unsupported(operation: Operation): CodedError {
  const why = "in maintenance mode this needs Talos 1.13 or later; use its power switch";
  return new CodedError("unimplemented", refusal(operation, why).message);
}
