// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives a worker the new addresses of its control planes. This restarts nothing and leaves open
 * connections alone, so it needs no rollout slot and no health gate.
 *
 * The addresses go into the text that the worker runs, not into the generated one. So they wait for no
 * patch, and bring none along. The hash of the configuration stays (`config/config_hash.ts`).
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { create, equals } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { derived, parent, quiet } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource, SpecOf } from "../../../lib/cosi/resource.ts";
import { GateState, TrialStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterEndpoint } from "../../../resources/cluster/cluster_endpoint.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { encodeConfig, loadConfig } from "../../../talos/config/config_load.ts";
import { addressesInText, withAddresses } from "../../../talos/config/generate/worker_endpoint.ts";
import { secretsHeaderOf } from "../../../talos/config/secret_values.ts";
import {
  findAddressUpdate,
  hashText,
  nextAddressUpdate,
  wasAppliedLast,
} from "../../config/config_hash.ts";
import { type AddressAction, type ConfigAction, kept } from "../config_facts.ts";
import type { ApplyPort } from "./apply_calls.ts";
import type { ApplyFacts } from "./apply_steps.ts";
import { compareRunning, expecting, isExpected } from "./drift.ts";
import { type ImportFacts, isBeingImported } from "./adoption_plan.ts";

type Status = SpecOf<typeof ClusterMachineConfigStatus>;
type ConfigPlan = Plan<typeof ClusterMachineConfigStatus, ConfigAction>;

/** The controller's own write causes no reconcile, so the update follows it after this time. */
const REQUEUE_MS = 1_000;

/** The input for whether the cluster's address list has not changed since 0.5.0 stored it. */
export const HAS_LEGACY_ADDRESSES = derived(
  { endpoint: quiet(parent(ClusterEndpoint, LABEL_CLUSTER)) },
  ({ endpoint }) => endpoint?.spec.ownAddresses?.bypassesRollouts === false,
);

/** The inputs of an address update. */
export interface AddressFacts extends ApplyFacts, ImportFacts {
  /** The addresses that the cluster's workers should have. */
  readonly controlPlanes?: readonly string[] | undefined;
  readonly hasLegacyAddresses?: boolean;
}

/** Adds the update to a plan that only waits, so that a failing update delays no other step. */
export function withAddressUpdate(
  machine: Resource<typeof ClusterMachine>,
  facts: AddressFacts,
  plan: ConfigPlan,
): ConfigPlan {
  const { current, target, controlPlanes: addresses } = facts;
  if (!current || !target || !addresses || plan.kind === "destroy") return plan;
  const status = current.spec;
  if (!isDue(status, addresses) || isBeingImported(facts)) return plan;
  // 0.5.0 has held this list back, and a server upgrade alone changes no machine.
  if (facts.hasLegacyAddresses && hasUnfinishedChange(status, facts)) return plan;
  if (!isIdle(plan, status)) {
    return { ...plan, retryAfterMs: Math.min(plan.retryAfterMs ?? Infinity, REQUEUE_MS) };
  }
  if (!canTakeUpdate(status, facts)) return plan;
  const hold = findWait(machine.metadata.id, facts);
  if (hold !== undefined) return plan.kind === "wait" ? plan : { ...hold, ...plan };
  return {
    ...plan.kind === "wait" ? { ...kept(machine, current), waiting: plan.reason } : plan,
    action: { kind: "addresses", target, addresses, status },
    retryAfterMs: 0,
  };
}

function isDue(status: Status, addresses: readonly string[]): boolean {
  const listed = addressesInText(status.redactedCurrentMachineConfig);
  const isUnconfirmed = Boolean(findAddressUpdate(status)?.sendingSha256);
  return listed !== undefined && (isUnconfirmed || !isDeepStrictEqual(listed, addresses));
}

function hasUnfinishedChange(status: Status, { config }: AddressFacts): boolean {
  const isApplied = config !== undefined && wasAppliedLast(config.spec.data, status);
  return !isApplied || status.gate !== GateState.NONE;
}

/** Applying the active configuration would confirm a tried one, and discard one that awaits a reboot. */
function canTakeUpdate(status: Status, { stage, boot, isConnected }: AddressFacts): boolean {
  // A worker that reaches no control plane does not finish its boot.
  const isUp = stage === Stage.MACHINE_STAGE_RUNNING || stage === Stage.MACHINE_STAGE_BOOTING;
  const isInTryMode = status.trial !== undefined && status.trial.step !== TrialStep.UNDONE;
  const awaitsReboot = status.preRebootBootId === boot && !status.isRebootUnsent;
  // The change of another tool may be in try mode too.
  const mayBeTemporary = isInTryMode || awaitsReboot || status.drift !== undefined;
  return isConnected && isUp && !mayBeTemporary;
}

/** Whether a plan neither calls the machine nor changes its status. */
export function isIdle(plan: ConfigPlan, status: Status): boolean {
  if (plan.kind !== "write") return true;
  const { schema } = ClusterMachineConfigStatus;
  return plan.action === undefined && equals(schema, create(schema, plan.spec), status);
}

/** A lock or a pause holds the update, and a closed maintenance window does not. */
function findWait(
  id: string,
  { slotState, nowMs }: AddressFacts,
): { readonly waiting: Reason; readonly retryAfterMs?: number } | undefined {
  const lock = slotState.clusterLock ?? slotState.machineLock ?? slotState.restoreHold;
  if (lock !== undefined) return { waiting: lock };
  const hold = findHold(slotState.holds ?? {}, "continue", { nowMs, machine: id });
  return hold && { waiting: hold.blocker, retryAfterMs: hold.retryAfterMs };
}

/** Takes the next step of an update, and returns the fields that record it. */
export async function updateAddresses(
  talos: ApplyPort,
  { target, addresses, status }: AddressAction,
  { config, nowMs }: Pick<AddressFacts, "config" | "nowMs">,
  signal: AbortSignal,
): Promise<Partial<Status>> {
  const running = await talos.readConfiguration(target, { signal }) ?? "";
  // The report of a change by another tool may still be on its way.
  const found = running && compareRunning(status, config, running);
  if (found) return found;
  if (!isExpected(status, hashText(running))) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot update the control plane addresses of machine ${target.machineId}: ` +
        "it does not report the applied configuration",
    );
  }
  const text = withAddresses(inPrintedForm(running), addresses);
  const textSha256 = hashText(text);
  if (text !== running) {
    const sending = findAddressUpdate(status)?.sendingSha256;
    if (sending !== textSha256) {
      // The reply may be lost, so the hash is stored before the call.
      return {
        addressUpdate: nextAddressUpdate(status, { sendingSha256: textSha256 }),
        expectedSha256s: expecting(status, sending),
      };
    }
    await talos.applyConfiguration(target, new TextEncoder().encode(text), { signal });
  }
  return {
    addressUpdate: nextAddressUpdate(status, { textSha256, time: timestampFromMs(nowMs) }),
    redactedCurrentMachineConfig: withAddresses(status.redactedCurrentMachineConfig, addresses),
  };
}

/** Another tool may have applied the same settings in another format. */
function inPrintedForm(config: string): string {
  return addressesInText(config) === undefined
    ? secretsHeaderOf(config) + encodeConfig(loadConfig(config))
    : config;
}
