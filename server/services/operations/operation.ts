// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The context and helpers that all machine operations (reboot, wipe, replace and others) share.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { SurveyPort } from "../../../controllers/safety/etcd/survey.ts";
import type { AccessPolicy } from "../../../lib/cosi/remote/access_policy.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import type { ResourceDraft } from "../../../lib/cosi/state/state.ts";
import type { CallContext } from "../../../lib/rpc/grpc/service.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { HealthPorts } from "../../../controllers/rollout/gate/gate.ts";
import type { KubernetesApi } from "../../../adapters/kubernetes/api.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { cancelsRemoval } from "../../../resources/cluster/node_removal.ts";
import type { ClearedMachine, DestructiveCalls, MachineAccess } from "./destructive_calls.ts";
import {
  clearRow,
  type GuardOf,
  type Operation as GuardedOperation,
} from "../../../controllers/safety/guards/guards.ts";
import type { EventPages } from "../../changes/history/event_pages.ts";
import type { Configs } from "../../view/preview/configs.ts";
import { tearDownWithConsent } from "../../changes/wipe_consent.ts";
import { createHash } from "node:crypto";
import {
  commandOfButton,
  type MachineButton,
  OVERRIDE_LABELS,
} from "../../../resources/machine/operation_buttons.ts";
import { peekHolds } from "../../../controllers/shared/holds.ts";
import type { HoldState } from "../../../resources/maintenance/hold.ts";

/** The parts of the server that operations use. */
export interface OperationParts extends MachineAccess {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly policy: AccessPolicy;
  /** The same object that the controllers use, because it is the key of the etcd mutex. */
  readonly talos: SurveyPort & HealthPorts["talos"] & Pick<TalosApi, "readDisks">;
  readonly kubernetes:
    & HealthPorts["kubernetes"]
    & Pick<KubernetesApi, "setUnschedulable" | "listNodes" | "list" | "find">;
  /** Predicts the install disk of a successor. */
  readonly configs?: Pick<Configs, "collectPatches" | "chooseDisk">;
  /** Probes whether a machine answers. Without it, a connected machine counts as answering. */
  readonly answers?: (machineId: string) => Promise<boolean>;
  readonly clock: Pick<Clock, "nowMs" | "jumpMs">;
  /** Records who has made a call that writes no resource, and so is not in the change history. */
  readonly events?: Pick<EventPages, "add">;
}

/** The context of one operation on one machine. */
export interface Operation extends Omit<OperationParts, keyof MachineAccess> {
  readonly machines: DestructiveCalls;
  readonly call: CallContext;
  /** The operation's name in error messages, such as `reboot` in "Cannot reboot machine". */
  readonly verb: string;
  readonly id: string;
  readonly cluster: string | undefined;
  readonly dryRun: boolean;
  /** The caller is the web interface. */
  readonly namesButtons?: boolean | undefined;
  /** Takes the IDs of the disks to erase, before any change. Throws unless the plan named those. */
  readonly checkReviewed?: (disks: readonly string[]) => void;
  /** The request has the fingerprint of a plan, which `checkReviewed` compares. */
  readonly isReviewed?: boolean;
}

/** Runs an operation that erases disks. `reviewed` is the fingerprint of its dry run, or empty. */
export async function withFingerprint(
  operation: Operation,
  reviewed: string,
  work: (operation: Operation) => Promise<string[]>,
): Promise<{ effects: string[]; fingerprint: string }> {
  let fingerprint = "";
  const checkReviewed = (disks: readonly string[]): void => {
    const erased = JSON.stringify([operation.id, ...disks.toSorted()]);
    fingerprint = createHash("sha256").update(erased).digest("hex");
    if (reviewed === "" || reviewed === fingerprint) return;
    throw refusal(operation, "the disks to erase have changed since the plan; review a new plan");
  };
  const effects = await work({ ...operation, checkReviewed, isReviewed: reviewed !== "" });
  return { effects, fingerprint };
}

/** The error for a refused operation. */
export function refusal({ verb, id }: Operation, why: string): CodedError {
  return new CodedError("failedPrecondition", `Cannot ${verb} machine "${id}": ${why}`);
}

/** Names another operation on the machine as the caller starts it, in quotes. */
export function advised({ id, namesButtons }: Operation, button: MachineButton): string {
  return `"${namesButtons ? button : commandOfButton(button, id)}"`;
}

/** Adds to a refusal how the caller repeats the operation without the check. */
export function withOverride(
  { id, namesButtons }: Operation,
  why: string,
  button: MachineButton,
  flag: keyof typeof OVERRIDE_LABELS,
): string {
  const reason = button === "Take out of service" ? ["--reason", "TEXT"] : [];
  const command = commandOfButton(button, id, `--${flag}`, ...reason);
  return `${why}; "${namesButtons ? OVERRIDE_LABELS[flag] : command}" overrides this check`;
}

/** Checks a row of the table of guards. A guard refuses with a text that says what to do. */
export function clearMachine<O extends GuardedOperation>(
  operation: Operation,
  row: O,
  refusals: Readonly<Record<GuardOf<O>, string | undefined>>,
): ClearedMachine {
  const { id } = operation;
  return clearRow({ id }, row, refusals, (why) => refusal(operation, why));
}

/** Writes a resource with the caller's permissions, with the usual validation and audit record. */
export async function writeFor(
  { state, policy, call, dryRun, isReviewed }: Operation,
  verb: "create" | "update" | "teardown",
  draft: ResourceDraft,
): Promise<void> {
  const content = verb === "teardown" ? undefined : draft;
  policy.check(verb, draft.metadata, call, content);
  if (dryRun) return;
  const record = policy.record?.(verb, draft.metadata, call, content);
  const isKept = cancelsRemoval(state.peek(draft.metadata)?.metadata, draft.metadata);
  if (verb === "create") await state.create(draft);
  else if (verb === "update") await state.update(draft, isKept ? {} : { expectedPhase: "running" });
  else await tearDownWithConsent(state, draft.metadata, isReviewed ? "plan" : undefined);
  record?.();
}

/** The holds of the machine's cluster, as the controllers see them. */
export function holdsOf({ state, clock, cluster = "" }: Operation): HoldState {
  return { ...peekHolds(state, cluster), clockJumpMs: clock.jumpMs?.() ?? 0 };
}
