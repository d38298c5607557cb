// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reverts the config patch that has broken a machine, in clusters that ask for it. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { momentOf } from "../../../lib/base/listening.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { derived, lookup, many, one, quiet } from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { draftOf } from "../../../lib/cosi/typed.ts";
import { AutoRevert_State as State } from "../../../proto/gen/batuta/incident_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import {
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import {
  AppliedPatches,
  changedPatches,
  ConfigRollback,
  toPatchSet,
} from "../../../resources/config/config_rollback.ts";
import {
  AutoRevertStatus,
  HealthGateFailure,
} from "../../../resources/config/health_gate_failure.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { isAs, revertOf } from "../../shared/revert.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { changeMessageOf } from "../../../resources/templates/change_messages.ts";
import { type ChangePort, type HistoryPort, SERVER_IDENTITY } from "../../shared/change_port.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";
import { planAutoRevert, type RevertAction } from "./auto_revert_plan.ts";
import { CLUSTER_HOLDS } from "../../shared/holds.ts";

/** The external dependencies of this controller. */
export interface RevertPorts {
  readonly clock: Pick<Clock, "nowMs">;
  readonly changes: Pick<ChangePort, "plan" | "apply">;
  readonly history: HistoryPort;
}

type Patch = Resource<typeof ConfigPatch>;

export function autoRevertStatusController(ports: RevertPorts): Controller {
  return defineController({
    name: "incident.AutoRevertStatusController",
    primary: Cluster,
    inputs: {
      current: quiet(one(AutoRevertStatus)),
      // A rollback heals the machine, but the patch is still to be reverted.
      failures: derived(
        {
          open: many(HealthGateFailure, LABEL_CLUSTER),
          rollbacks: many(ConfigRollback, LABEL_CLUSTER),
        },
        ({ open, rollbacks }) => [
          ...rollbacks.flatMap(({ metadata, spec }) =>
            spec.failure && !spec.isSuperseded ? { metadata, spec: spec.failure } : []
          ),
          ...open,
        ],
      ),
      holds: quiet(CLUSTER_HOLDS),
      others: lookup(ClusterMachineConfigStatus, MachineSetNode, ConfigPatch),
      patches: lookup(AppliedPatches, ClusterMachineConfigPatch),
    },
    output: AutoRevertStatus,
    gather: async ({ metadata }, reader, { inputs: { current, failures, holds } }) => {
      const isNeeded = failures.length > 0 && settingsOf(metadata).autoRevertMs !== undefined;
      const [query, nowMs] = [{ labels: { [LABEL_CLUSTER]: metadata.id } }, ports.clock.nowMs()];
      const nodes = isNeeded ? await reader.list(MachineSetNode, query) : [];
      const pending = current?.spec.reverts.find(({ state }) => state === State.PENDING)?.patch;
      const missing = new Map<string, string[]>();
      for (
        const { metadata: { id }, spec } of isNeeded ? await reader.list(AppliedPatches, query) : []
      ) {
        const desired = await reader.find(ClusterMachineConfigPatch, id);
        if (spec.passed && desired) {
          missing.set(id, changedPatches(spec.passed, toPatchSet(desired)));
        }
      }
      return {
        missing,
        statuses: isNeeded ? await reader.list(ClusterMachineConfigStatus, query) : [],
        locked: new Set(
          nodes.flatMap(({ metadata }) => machineLockOf(metadata) ? metadata.id : []),
        ),
        isHeld: findHold(holds, "undo", { nowMs }) !== undefined,
        patch: pending && await reader.find(ConfigPatch, pending.id),
        ...momentOf(ports.clock),
      };
    },
    plan: (cluster, facts) => planAutoRevert(cluster, facts),
    act: async ({ metadata }, action: RevertAction, { facts, signal }) => {
      const reason = await revert(ports, metadata.id, action, facts.patch, signal);
      const result = {
        state: reason === "" ? State.REVERTED : State.SKIPPED,
        time: timestampFromMs(ports.clock.nowMs()),
        reason,
      };
      const reverts = facts.current?.spec.reverts ?? [];
      return { reverts: reverts.map((each) => each.state ? each : { ...each, ...result }) };
    },
  });
}

/** Restores the patch from the history. Returns why it did not, or an empty text. */
async function revert(
  { changes, history }: RevertPorts,
  cluster: string,
  { pending: { patch: suspect }, mayWrite }: RevertAction,
  stored: Patch | undefined,
  signal: AbortSignal,
): Promise<string> {
  const listOwn = () =>
    history.list().filter(({ type, id }) => type === ConfigPatch.type && id === suspect?.id);
  const own = listOwn();
  const [first, last] = [suspect?.firstChange, suspect?.lastChange]
    .map((wanted) => own.find(({ number }) => number === wanted));
  if (!first || !last || !first.before && !first.after) return "the history lacks the change";
  if (last.actor === SERVER_IDENTITY) return "the change is itself an automatic revert";
  const draft = stored && draftOf(ConfigPatch, stored.metadata, stored);
  // The server may have stopped after the write, even before the history was saved.
  const isOwn = own[0] === last || own[0]?.actor === SERVER_IDENTITY;
  if (isOwn && isAs(ConfigPatch, draft, first.before)) return "";
  if (own[0] !== last || !isAs(ConfigPatch, draft, last.after)) {
    return "the patch was changed again";
  }
  if (!mayWrite) return "the machine no longer fails";
  // The setting gives no permission outside its cluster.
  if ([first.before, last.after].some((each) => each && each.labels[LABEL_CLUSTER] !== cluster)) {
    return "the patch does not belong to the cluster";
  }
  const change = changeMessageOf(revertOf(ConfigPatch, first, stored?.metadata));
  const actor = { account: "server", purpose: "automatic revert", signal } as const;
  // A risk that only warns stops the revert too, because nobody would read the warning here.
  const { preview } = await changes.plan([change], actor);
  // Drift is always pending, but only this change would undo it.
  const risk = preview?.risks
    .find(({ isExisting, code }) => !isExisting || code === RiskReason.ConfigDrift.code);
  if (risk !== undefined) return `the revert has a risk: ${risk.message}`;
  const { plan, failure } = await changes.apply([change], {
    ...actor,
    // A deletion has no version check.
    precondition: () => {
      if (listOwn()[0]?.number === last.number) return;
      throw new CodedError("conflict", "the patch was changed again");
    },
  });
  return (plan?.preview?.problems[0] ?? failure)?.text ?? "";
}
