// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tests the configuration changes of a machine with probes. The controller that applies the
 * configuration waits for the result (`admission.ts`).
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  derived,
  every,
  type FactsOf,
  first,
  type Found,
  narrowed,
  one,
  parent,
  quiet,
  type ReaderOf,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import {
  ConfigVerificationSpec_Phase as Phase,
  type Probe,
  Probe_Result as Result,
} from "../../../proto/gen/batuta/verification_pb.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  ClusterCanaries,
  ConfigVerification,
} from "../../../resources/config/config_verification.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_NODE_NAME,
} from "../../../resources/labels.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { isKubernetesUpgrading, KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import { documentsOf } from "../../config/config_text.ts";
import { describeFindings, type Finding, TOLERABLE_CHECKS } from "../../safety/evidence/checks.ts";
import { storedCondition } from "../../safety/evidence/condition.ts";
import { type HealthPorts } from "../gate/gate.ts";
import { CONFIG_RISK_SOURCES, findConfigHold } from "../../safety/config_risk/machine_facts.ts";
import { SLOT_STATE } from "../../safety/guards/slot_state.ts";
import { LIVE_STATUS, type LiveStatus } from "../../shared/live_status.ts";
import { BOOT } from "../../shared/talos_target.ts";
import { changedPeersOf, isDispensable, isFirstOfSet } from "../../safety/probes/deferred.ts";
import { listJobProbes } from "../../safety/probes/job_probes.ts";
import {
  listFollowerProbes,
  listNetworkProbes,
  unreadyNetwork,
} from "../../safety/probes/network_tests.ts";
import { listProbes } from "../../safety/probes/probes.ts";
import { progressOf } from "./progress.ts";
import { hasFailed, withoutSkipped, WORKLOAD_PORT } from "../../safety/probes/results.ts";
import { createProbeRunner } from "../../safety/probes/runner.ts";
import {
  findSubject,
  type ProbePorts,
  type ProbeSubject,
  SUBJECT_SOURCES,
} from "../../safety/probes/subject.ts";
import type { VerificationAction, VerificationFacts } from "./verification_facts.ts";
import { planVerification } from "./verification_plan.ts";
import { isExemptFromChecks } from "../../../resources/cluster/member_state.ts";
import { settleMsOf } from "../gate/preflight.ts";
import {
  failedChecksOf,
  isFailureSettled,
  LAST_CALL,
  verdictOf,
  VERDICTS,
} from "../observer/verdict.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { stabilizationMsOf } from "../../../resources/maintenance/timings.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { findCheckedFirewall } from "./exempt_ports.ts";
import { MachineObservationSpec_Phase as Observed } from "../../../proto/gen/batuta/observation_pb.ts";
import type { PodListing } from "../../safety/probes/running_images.ts";

/** The external dependencies of this controller. */
export type VerificationPorts = HealthPorts & ProbePorts & {
  readonly kubernetes: PodListing;
  readonly clock: Clock;
};

type Member = Resource<typeof ClusterMachine>;

const INPUTS = {
  config: one(ClusterMachineConfig),
  applied: one(ClusterMachineConfigStatus),
  current: one(ConfigVerification),
  canaries: parent(ClusterCanaries, LABEL_CLUSTER),
  maintenance: parent(ClusterMaintenance, LABEL_CLUSTER),
  slotState: SLOT_STATE,
  live: LIVE_STATUS,
  boot: BOOT,
  failedSha256: derived({ own: one(HealthGateFailure) }, ({ own }) => own?.spec.configSha256),
  isRollback: derived(
    { own: one(ConfigRollback) },
    ({ own }) => own?.spec.restored !== undefined && !own.spec.isComplete,
  ),
  isFirstOfSet: quiet(
    derived(
      { ofSet: parent(MachineSetSlots, LABEL_MACHINE_SET) },
      ({ ofSet }, { metadata }) => isFirstOfSet(metadata.id, ofSet?.spec),
    ),
  ),
  awaitsBootstrap: quiet(
    derived(
      { bootstrap: parent(ClusterBootstrapStatus, LABEL_CLUSTER) },
      ({ bootstrap }) => bootstrap?.spec.bootstrapped === false,
    ),
  ),
  isKubernetesUpgrading: quiet(
    derived(
      { rollout: parent(KubernetesRollout, LABEL_CLUSTER) },
      ({ rollout }) => isKubernetesUpgrading(rollout?.spec),
    ),
  ),
  talosVersion: quiet(
    derived({ own: one(MachineStatus) }, ({ own }) => own?.spec.talosVersion ?? ""),
  ),
  hasCanaryReboots: quiet(
    derived({ policy: first(every(RiskPolicy)) }, ({ policy }) => !!policy?.spec.canaryReboots),
  ),
  verdicts: VERDICTS,
  observation: derived(
    { own: narrowed(MachineObservation, (spec) => spec?.failedChecks ?? []) },
    ({ own }) => own?.spec,
  ),
  risks: CONFIG_RISK_SOURCES,
  status: quiet(one(ClusterMachineStatus)),
  subject: SUBJECT_SOURCES,
  disruption: unread(quiet(one(MachineDisruption))),
};

export function configVerificationController(ports: VerificationPorts): Controller {
  const runner = createProbeRunner(ports, "config");
  return defineController({
    name: "verification.ConfigVerificationController",
    primary: ClusterMachine,
    inputs: INPUTS,
    output: ConfigVerification,
    gather: async (machine, reader, options) => {
      const isNeeded = progressOf(options.inputs).isNeeded;
      const health: Health = isNeeded
        ? readHealth(machine, options.inputs, ports.clock.nowMs())
        : {};
      const holdsSlot = isNeeded && options.inputs.slotState.slot !== undefined;
      const [status, nowMs] = [options.inputs.status, ports.clock.nowMs()];
      return {
        ...health,
        needsFix: health.hasFailedChange || isBroken(status, options.inputs.live, nowMs),
        isRefused: isNeeded && !holdsSlot && await isRefused(machine, options.inputs, reader),
        isDispensable: holdsSlot && await mayRebootForTest(machine, reader),
        changedPeers: holdsSlot ? await findChangedPeers(machine, reader) : [],
        readDisruption: () => reader.find(MachineDisruption, machine.metadata.id),
        firewall: await findCheckedFirewall(machine, options.inputs, reader),
        findSubject: () => findSubject(machine, reader),
        nowMs,
      };
    },
    plan: planVerification,
    act: async (_machine, action, { facts, signal }) => {
      const subject = await facts.findSubject();
      if (action.kind === "cleanUp") return { hasObjects: !await runner.cleanUp(subject, signal) };
      if (subject === undefined) return {};
      if (action.kind === "list") {
        // An earlier test may have left pods that predate another change.
        const isNew = action.probes.length === 0 && facts.current?.spec.hasObjects;
        if (isNew) await runner.cleanUp(subject, signal);
        return {
          probes: [...action.probes, ...await list(ports, action, facts, { ...subject, signal })],
        };
      }
      if (facts.live === undefined || isRebooting(await facts.readDisruption(), facts)) return {};
      const probes = await runner.run(action, subject, signal);
      return isRebooting(await facts.readDisruption(), facts) ? {} : { probes };
    },
    finalize: async ({ metadata }, { facts, signal }) => {
      if (runner.hasRun(metadata.id)) await runner.cleanUp(await facts.findSubject(), signal);
    },
  });
}

/** A requested reboot stops the probe pods, so a run that it overlaps says nothing about a change. */
function isRebooting(
  disruption: Found<typeof MachineDisruption>,
  run: Pick<VerificationFacts, "boot" | "nowMs">,
): boolean {
  const { reboot, tickets = [] } = disruption?.spec ?? {};
  if (reboot?.sent === undefined || !tickets.includes(reboot.ticket)) return false;
  return reboot.boot === run.boot || instantMs(reboot.sent) >= run.nowMs;
}

type Health =
  & Pick<VerificationFacts, "verdict" | "hasKubelet" | "mayBeRestarting" | "regression">
  & {
    readonly hasFailedChange?: boolean;
  };

/** Whether the machine's last change has failed, and the gate's verdict once it has the new one. */
export function readHealth(machine: Member, inputs: FactsOf<typeof INPUTS>, nowMs: number): Health {
  const { id } = machine.metadata;
  const { current, live, applied, observation } = inputs;
  const { isApplied, isSettling, sha256 } = progressOf(inputs);
  const { phase, probes = [], configSha256 } = current?.spec ?? {};
  const running = inputs.applied?.spec.clusterMachineConfigSha256;
  const hasFailedChange = isSettling &&
    (probes.some(hasFailed) || live !== undefined && inputs.failedSha256 === running);
  if (live === undefined) {
    return { hasFailedChange, mayBeRestarting: inputs.failedSha256 !== running };
  }
  if (isApplied && phase === Phase.PASSED && inputs.canaries?.spec.watched.includes(id)) {
    if (inputs.slotState.isExemptFromChecks) return {};
    const [findings, isSettled] = [
      failedChecksOf(observation),
      isFailureSettled(observation, { nowMs }),
    ];
    const text = describeFindings(findings.filter(({ isInconclusive }) => !isInconclusive));
    return text === "" ? {} : { regression: { text, isSettled } };
  }
  if (isApplied) {
    if (phase === Phase.PASSED || !isSettling || applied === undefined) return {};
    const { hasKubelet, ...verdict } = verdictOf(
      inputs.verdicts,
      LAST_CALL.ofConfig(applied),
    );
    const mayBeRestarting = hasKubelet === false && !verdict.isPassed &&
      inputs.failedSha256 !== running;
    return { hasFailedChange, verdict, hasKubelet: hasKubelet ?? false, mayBeRestarting };
  }
  const isPrepared = phase === Phase.VERIFYING && configSha256 === sha256;
  if (hasFailedChange || isPrepared) return { hasFailedChange };
  // A changed machine that fails stops the rollout, so no other machine could get a slot as the canary.
  if (inputs.slotState.wasChanged && !isSettling) {
    // It is still returning from a reboot or an upgrade.
    if (observation?.phase === Observed.APPLYING || observation?.phase === Observed.VERIFYING) {
      return {};
    }
    const isOwn = ({ check, item, isInconclusive }: Finding): boolean =>
      item === undefined ? check !== "talos-api" : !isInconclusive;
    return {
      hasFailedChange: failedChecksOf(observation).some(isOwn) && hasLasted(machine, inputs, nowMs),
    };
  }
  if (!isSettling) return {};
  const isOfComponent = ({ check }: Finding): boolean =>
    check !== "node" && TOLERABLE_CHECKS.some((each) => each === check);
  return {
    hasFailedChange: failedChecksOf(observation).some(isOfComponent) &&
      hasLasted(machine, inputs, nowMs),
  };
}

/** Whether the machine has failed its checks for longer than a component needs to start. */
function hasLasted(
  { metadata }: Member,
  { observation, maintenance }: FactsOf<typeof INPUTS>,
  nowMs: number,
): boolean {
  const periodMs = stabilizationMsOf(
    maintenance?.spec,
    LABEL_CONTROL_PLANE_ROLE in metadata.labels,
  );
  return nowMs - instantMs(observation?.failingSince) >= settleMsOf(periodMs);
}

/** Without a CNI every machine counts as broken, but each change still needs its canary. */
export function isBroken(
  status: Found<typeof ClusterMachineStatus>,
  live: LiveStatus | undefined,
  nowMs: number,
): boolean {
  if (status === undefined || live === undefined) return false;
  const unmet = live.status?.unmetConditions.map(({ name }) => name).join();
  return unmet !== "nodeReady" && storedCondition(status.spec, nowMs) === "broken";
}

/** The others must not wait for a canary that cannot get the change. */
async function isRefused(
  machine: Member,
  { config, applied, current, canaries, boot }: FactsOf<typeof INPUTS>,
  reader: ReaderOf<typeof INPUTS>,
): Promise<boolean> {
  const isCanary = canaries?.spec.canaries.some((each) => each.machine === machine.metadata.id);
  if (!isCanary && current?.spec.canaryRank !== 0) return false;
  const { lastConfigError, clusterMachineConfigVersion } = applied?.spec ?? {};
  if (lastConfigError && clusterMachineConfigVersion === String(config?.metadata.version)) {
    return true;
  }
  const hold = await findConfigHold(machine, { config, current: applied, boot }, reader);
  return hold !== undefined && hold.severity !== "progress";
}

async function findChangedPeers(
  { metadata: { id, labels } }: Member,
  reader: ReaderOf<typeof INPUTS>,
): Promise<string[]> {
  const set = await reader.find(MachineSetSlots, labels[LABEL_MACHINE_SET] ?? "");
  const statuses = await Promise.all(
    changedPeersOf(id, set?.spec).map((peer) => reader.find(ClusterMachineStatus, peer)),
  );
  return statuses.filter((status) => !isExemptFromChecks(status)).flatMap((status) =>
    status?.metadata.labels[LABEL_NODE_NAME] || []
  );
}

async function mayRebootForTest(
  { metadata }: Member,
  reader: ReaderOf<typeof INPUTS>,
): Promise<boolean> {
  const labels = {
    [LABEL_CLUSTER]: metadata.labels[LABEL_CLUSTER] ?? "",
    [LABEL_CONTROL_PLANE_ROLE]: "",
  };
  return !(LABEL_CONTROL_PLANE_ROLE in metadata.labels) ||
    isDispensable(true, await reader.list(ClusterMachineStatus, { labels }));
}

/** The new probes of a change. It does not wait for pods that the node is known not to start. */
async function list(
  ports: VerificationPorts,
  { kinds, baseline, changedPeers, probes: listed }: Extract<VerificationAction, { kind: "list" }>,
  { config, slotState, maintenance }: FactsOf<typeof INPUTS>,
  subject: ProbeSubject & { readonly signal: AbortSignal },
): Promise<Probe[]> {
  const { tolerated = [] } = slotState.slot ?? {};
  const isSilent = baseline === Result.PENDING && tolerated.includes("node-lease");
  const desired = documentsOf(new TextDecoder().decode(config?.spec.data)) ?? [];
  const onHost = await listProbes(
    ports,
    kinds.filter((kind) => kind !== "container" || !isSilent),
    desired,
    subject,
  );
  const inPods = !kinds.includes("network")
    ? []
    : changedPeers !== undefined
    ? tolerated.length > 0
      ? []
      : await listFollowerProbes(ports, subject, changedPeers, subject.signal)
    : baseline === Result.UNKNOWN || isSilent || tolerated.includes("node")
    ? [unreadyNetwork("the change")]
    : await listNetworkProbes(ports, subject, subject.signal);
  // The change of an unhealthy machine may be its fix, and must not wait for a Job.
  const hasJobs = kinds.includes("container") && baseline === Result.PENDING &&
    tolerated.length === 0;
  return withoutSkipped(
    [
      ...onHost.map((probe) => ({ ...probe, baseline })),
      ...hasJobs ? listJobProbes(subject) : [],
      ...inPods.filter((probe) =>
        !listed.some(({ test, target, peer }) =>
          test === WORKLOAD_PORT && target === probe.target && !peer === !probe.peer
        )
      ),
    ],
    maintenance?.spec.skippedProbes,
  );
}
