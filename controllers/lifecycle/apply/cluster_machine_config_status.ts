// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Applies the configuration to every cluster machine, and resets a machine that is removed.
 *
 * @module
 */

import { momentOf } from "../../../lib/base/listening.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  derived,
  type FactsOf,
  type GatherOptions,
  group,
  one,
  parent,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { findDisruptionWait, findYield } from "../../safety/guards/operation_ids.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { MachineInstallation } from "../../../resources/machine/installation.ts";
import { PRESENT_STATUS } from "../../machines/inventory/present_status.ts";
import { leaveCluster, type RemovalPorts } from "../removal/leave_cluster.ts";
import { gatherRemovalFacts, REMOVAL_INPUTS } from "../removal/removal_facts.ts";
import { planRemoval } from "../removal/removal_plan.ts";
import {
  CONFIG_RISK_SOURCES,
  findConfigHold,
  findNodeChange,
} from "../../safety/config_risk/machine_facts.ts";
import type { EtcdPort } from "../../rollout/scheduling/etcd_check.ts";
import { CLUSTER_LOCK, SLOT_STATE } from "../../safety/guards/slot_state.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { BOOT, TARGET } from "../../shared/talos_target.ts";
import { findApplyBlocker, isSlotOutdated, outgrowsWave, planApply } from "./apply_plan.ts";
import { findInPlaceYield, IN_PLACE_DRAIN, withdrawInPlaceDrain } from "./in_place_drain.ts";
import type { ApplyFacts } from "./apply_steps.ts";
import { type ConfigAction, kept } from "../config_facts.ts";
import {
  createInstallCheck,
  type ImagePorts,
  INSTALL_RISK_SOURCES,
} from "../../safety/risk/image_change.ts";
import { ENCRYPTION_SOURCES, findEncryptionRisk } from "../install/encryption_gate.ts";
import {
  type GateFacts,
  planInstalled,
  RESTORED_INSTALL_HOLD,
} from "../install/installation_gate.ts";
import { type HealthPorts } from "../../rollout/gate/gate.ts";
import { storedCondition } from "../../safety/evidence/condition.ts";
import type { ProbeCalls } from "../../../talos/probes.ts";
import { ADMISSION, withProbes } from "../../rollout/verification/admission.ts";
import { type ImportFacts, planImport, readRunningConfig } from "./adoption_plan.ts";
import {
  DRIFT_INPUTS,
  type DriftFacts,
  planDrift,
  readUnexpectedConfig,
  withDriftReason,
} from "./drift_plan.ts";
import {
  IS_AUTHENTICATED,
  planRunningConfig,
  readConfigOfNewMember,
  type RunningConfigFacts,
} from "./running_config.ts";
import { ETCD_JOIN_SOURCES, findEtcdJoinWait } from "./etcd_join.ts";
import { ETCD_LOSS_SOURCES, findEtcdLoss } from "./etcd_loss.ts";
import { checkEtcdRestart } from "./etcd_restart.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  FINAL_CHECK_SOURCES,
  type FinalCheckPorts,
  runFinalCheck,
  UNCHECKED,
} from "../../rollout/disruption/final_check.ts";
import { applyInTryMode, readTryModeConfig } from "./try_mode_calls.ts";
import { apply, type ApplyPort, tryConfig } from "./apply_calls.ts";
import {
  createDiskCheck,
  findDiskHold,
  INSTALL_DISK_SOURCES,
} from "../install/install_disk_check.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import {
  type AddressFacts,
  HAS_LEGACY_ADDRESSES,
  updateAddresses,
  withAddressUpdate,
} from "./address_update.ts";
import { withRestoreWait } from "./restore_wait.ts";
import { CONTROL_PLANE_ADDRESSES } from "../../config/generate/worker_route.ts";
import { wasConfigured, wasInstalled } from "../../config/install/installation_plan.ts";
import { isStillUnchanged, withDeferral } from "./deferral.ts";
import { LAST_CALL, OBSERVATION, verdictOf, VERDICTS } from "../../rollout/observer/verdict.ts";
import { UPGRADE_STATE } from "../../shared/rollout_inputs.ts";
import { NODE_DRAIN } from "../../rollout/drain/decision.ts";
import {
  findInstallPause,
  INSTALL_PAUSE_POLL_MS,
  INSTALL_PAUSE_SOURCES,
} from "../install/install_pause.ts";

/** The Talos calls of this controller. */
export type ConfigPort =
  & RemovalPorts["talos"]
  & HealthPorts["talos"]
  & EtcdPort
  & ApplyPort
  & Pick<ProbeCalls, "probeDns">;

/** The external dependencies of this controller. */
export interface ConfigStatusPorts extends ImagePorts {
  readonly talos: ConfigPort;
  readonly kubernetes:
    & RemovalPorts["kubernetes"]
    & FinalCheckPorts["kubernetes"];
  readonly clock: Clock;
}

const INPUTS = {
  config: one(ClusterMachineConfig),
  current: one(ClusterMachineConfigStatus),
  controlPlanes: CONTROL_PLANE_ADDRESSES,
  hasLegacyAddresses: HAS_LEGACY_ADDRESSES,
  status: PRESENT_STATUS,
  cluster: derived({ found: parent(Cluster, LABEL_CLUSTER) }, ({ found }) => found?.metadata),
  installation: one(MachineInstallation),
  contract: quiet(parent(ClusterConfigVersion, LABEL_CLUSTER)),
  restoredInstallHold: RESTORED_INSTALL_HOLD,
  installDisk: INSTALL_DISK_SOURCES,
  installPauses: INSTALL_PAUSE_SOURCES,
  leaving: unread(group(REMOVAL_INPUTS)),
  live: LIVE_STATUS,
  isAuthenticated: quiet(IS_AUTHENTICATED),
  summary: quiet(one(ClusterMachineStatus)),
  verdicts: VERDICTS,
  observation: quiet(OBSERVATION),
  failure: one(HealthGateFailure),
  etcdLoss: ETCD_LOSS_SOURCES,
  etcdJoin: ETCD_JOIN_SOURCES,
  finalCheck: FINAL_CHECK_SOURCES,
  encryption: ENCRYPTION_SOURCES,
  imageRisk: INSTALL_RISK_SOURCES,
  risks: CONFIG_RISK_SOURCES,
  ...DRIFT_INPUTS,
  slotState: SLOT_STATE,
  admission: ADMISSION,
  disruption: derived({ own: one(MachineDisruption) }, ({ own }) => own?.spec),
  inPlaceDrain: IN_PLACE_DRAIN,
  replicas: NODE_DRAIN,
  isPowerCycle: quiet(
    derived({ settings: MACHINE_SETTINGS }, ({ settings }) => settings.rebootMode === "powercycle"),
  ),
  awaitsUpgrade: derived(
    { upgrade: UPGRADE_STATE },
    ({ upgrade }) => upgrade?.spec.slotRequest === SlotRequest.UNHEALTHY,
  ),
  maintenance: parent(ClusterMaintenance, LABEL_CLUSTER),
  target: TARGET,
  boot: BOOT,
  isConnected: derived(
    { machine: one(Machine) },
    ({ machine }) => machine?.spec.connected ?? false,
  ),
};

/** Above the observer's, which otherwise takes a busy server's time to poll workers that have passed. */
const CONCURRENCY = 256;

/** Creates the controller. Its finalizer keeps a ClusterMachine until the machine is reset. */
export function clusterMachineConfigStatusController(ports: ConfigStatusPorts): Controller {
  const checkImage = createInstallCheck(ports);
  const isRendered = ports.installImages?.render !== undefined;
  const gatherMembership = async (
    machine: Resource<typeof ClusterMachine>,
    reader: ReaderOf<typeof INPUTS>,
    { inputs, signal }: { readonly inputs: FactsOf<typeof INPUTS>; readonly signal: AbortSignal },
  ) => {
    const removal = isLeaving(machine, inputs)
      ? await gatherRemovalFacts(machine, inputs, reader, { ports, signal })
      : undefined;
    const facts = { ...inputs, stage: inputs.live?.stage, removal };
    return { removal, configOfNewMember: await readConfigOfNewMember(ports.talos, facts, signal) };
  };
  return defineController({
    name: "config.ClusterMachineConfigStatusController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: ClusterMachineConfigStatus,
    plansTeardown: true,
    concurrency: CONCURRENCY,
    gather: async (machine, reader, options) => ({
      stage: options.inputs.live?.stage,
      running: isLeaving(machine, options.inputs) ? undefined : await readRunningConfig(
        ports.talos,
        { ...options.inputs, stage: options.inputs.live?.stage },
        options.signal,
      ),
      unexpectedConfig: isLeaving(machine, options.inputs)
        ? undefined
        : await readUnexpectedConfig(ports.talos, options.inputs, options.signal),
      trialAnswer: await readTryModeConfig(
        ports.talos,
        ports.clock.nowMs(),
        options.inputs,
        options.signal,
      ),
      ...await checkHealth(ports, machine, reader, options),
      nodeChange: await findNodeChange(machine, options.inputs, reader),
      isBroken: options.inputs.summary !== undefined &&
        storedCondition(options.inputs.summary.spec, ports.clock.nowMs()) === "broken",
      etcdLoss: await findEtcdLoss(machine, options.inputs, reader),
      checkDisk: createDiskCheck(ports.talos, machine, reader),
      installHold: await findDiskHold(machine, options.inputs.live, reader) ??
        await checkImage(machine, options.inputs.live, reader, options.signal),
      installPause: options.inputs.live?.stage === Stage.MACHINE_STAGE_MAINTENANCE
        ? await findInstallPause(machine, reader, ports.clock.nowMs())
        : undefined,
      etcdJoinWait: await findEtcdJoinWait(machine, options.inputs, reader, ports.clock.nowMs()),
      encryptionRisk: await findEncryptionRisk(machine, options.inputs, {
        reader,
        talos: ports.talos,
        signal: options.signal,
      }),
      readLock: async () => await readInputs({ lock: CLUSTER_LOCK }, machine, reader),
      silentSinceMs: silentSince(options.inputs) ?? ports.clock.nowMs(),
      ...momentOf(ports.clock),
      ...await gatherMembership(machine, reader, options),
    }),
    plan: planClusterMachineConfigStatus,
    act: async (_machine, action, { signal, facts }) => {
      switch (action.kind) {
        case "try":
          return await tryConfig(ports.talos, action, facts, signal);
        case "trial":
          if (!action.isNetworkAlone) await facts.check?.clear(action.target, signal);
          return await applyInTryMode(ports.talos, action, signal);
        case "addresses":
          return await updateAddresses(ports.talos, action, facts, signal);
        case "apply":
          if (facts.stage === Stage.MACHINE_STAGE_MAINTENANCE && facts.config?.spec.installDisk) {
            await facts.checkDisk(action.target, facts.config.spec.installDisk, signal);
          }
          return await apply(ports.talos, action, facts, signal, isRendered);
        default:
          return await leaveCluster(
            ports,
            { ...action, check: facts.removal?.check ?? UNCHECKED },
            signal,
          );
      }
    },
  });
}

/** Decides the next call to the machine. */
export function planClusterMachineConfigStatus(
  machine: Resource<typeof ClusterMachine>,
  facts: AddressFacts & GateFacts & ImportFacts & DriftFacts & RunningConfigFacts,
): Plan<typeof ClusterMachineConfigStatus, ConfigAction> {
  if (facts.removal !== undefined) {
    return planRunningConfig(machine, facts) ?? planRemoval(machine, facts, facts.removal);
  }
  if (facts.current?.spec.removal !== undefined) {
    if (!wasConfigured(facts.current)) {
      return { kind: "destroy", reason: "the removal is canceled" };
    }
    return { ...kept(machine, facts.current, { removal: undefined }), retryAfterMs: 0 };
  }
  if (facts.restoredInstallHold && !wasInstalled(facts.current, facts.installation)) {
    // The machine may have been configured since the backup, and then needs its reset.
    return { ...wait(facts.restoredInstallHold), keepsPrimary: true };
  }
  if (facts.installPause && !wasInstalled(facts.current, facts.installation)) {
    return { ...wait(facts.installPause), retryAfterMs: INSTALL_PAUSE_POLL_MS };
  }
  const plan = planImport(machine, facts) ?? planRunningConfig(machine, facts) ??
    planDrift(machine, facts) ??
    withDriftReason(planInstalled(machine, facts, planApply), facts);
  // The node goes back into service when the change is complete, or is given up.
  const isOver = plan.kind === "write" && plan.spec.gate !== GateState.PENDING &&
    (plan.spec.disruptionTicket || plan.spec.undrainedReason);
  const next = isOver
    ? { ...plan, spec: { ...plan.spec, disruptionTicket: "", undrainedReason: "" } }
    : withdrawInPlaceDrain(machine, facts, plan) ?? plan;
  return withRestoreWait(
    withAddressUpdate(machine, facts, withDeferral(machine, facts, next)),
    facts.current,
    facts.slotState.restoreHold,
  );
}

/**
 * Runs the risk check, the final check before a call that reboots the machine or restarts etcd, and
 * reads the verdict on a machine that was changed and gets no further call now.
 */
async function checkHealth(
  ports: FinalCheckPorts,
  machine: Resource<typeof ClusterMachine>,
  reader: ReaderOf<typeof INPUTS>,
  { inputs, signal }: GatherOptions<typeof INPUTS>,
): Promise<Pick<ApplyFacts, "verdict" | "refusal" | "check" | "riskHold">> {
  const { current, live, slotState } = inputs;
  const riskHold = await findConfigHold(machine, inputs, reader);
  if (isLeaving(machine, inputs) || !current?.spec.gate || live === undefined) return { riskHold };
  const isApplying = current.spec.applyingSha256 !== "" && riskHold === undefined &&
    current.spec.lastConfigError === "" &&
    findApplyBlocker(machine, { ...inputs, nowMs: ports.clock.nowMs() }) === undefined &&
    inputs.admission.canaryWait === undefined;
  const { disruptionTicket: operationId, preRebootBootId, trial, applyingSha256 } = current.spec;
  const intent = { operation: "reboot", purpose: DisruptionPurpose.CONFIG, operationId } as const;
  const isCallDue = applyingSha256 !== "" && (trial !== undefined || isApplying);
  const check = !isCallDue
    ? undefined
    : preRebootBootId !== ""
    ? await runFinalCheck(machine, intent, { ports, reader, signal })
    : await checkEtcdRestart(machine, inputs, { ports, reader, signal });
  // A machine that waits for its budget slot or its drain keeps its rollout slot.
  const refusal = !isApplying || trial
    ? undefined
    : findDisruptionWait(inputs.disruption, operationId)
    ? findYield(inputs.disruption, operationId) ?? findInPlaceYield(operationId, inputs)
    : check?.refusal;
  const needsOtherSlot = refusal !== undefined ||
    slotState.slot?.wave !== undefined &&
      outgrowsWave({ ...inputs, nodeChange: await findNodeChange(machine, inputs, reader) });
  if (isApplying && !needsOtherSlot && !isSlotOutdated(inputs)) return { check };
  const verdict = verdictOf(inputs.verdicts, LAST_CALL.ofConfig(current));
  const mustYield = needsOtherSlot && !inputs.admission.hasFailed;
  const probes = isStillUnchanged(inputs, mustYield) ? {} : inputs.admission;
  return { check, refusal, riskHold, verdict: withProbes(verdict, probes) };
}

function isLeaving(
  { metadata }: Resource<typeof ClusterMachine>,
  { slotState }: FactsOf<typeof INPUTS>,
): boolean {
  return metadata.phase !== "running" || slotState.isLeaving === true;
}

function silentSince({ summary }: FactsOf<typeof INPUTS>): number | undefined {
  const since = summary?.spec.silentSince;
  return since && instantMs(since);
}
