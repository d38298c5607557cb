// SPDX-License-Identifier: AGPL-3.0-or-later

/** Upgrades every cluster machine to its desired Talos version and schematic. @module */

import { type Moment, momentOf } from "../../../lib/base/listening.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { MachineUpgradeSpec_Step as Step } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import {
  type FactsOf,
  type Labelled,
  lookup,
  narrowed,
  one,
  parent,
  partitioned,
  quiet,
  type ReaderOf,
} from "../../../lib/cosi/inputs.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import {
  ClusterMachineConfig,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { ANNOTATION_SCHEMATIC_ERROR, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineInstallation } from "../../../resources/machine/installation.ts";
import {
  MACHINE_UPGRADE_CONTROLLER,
  MachineUpgrade,
} from "../../../resources/machine/machine_upgrade.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import { SchematicConfiguration } from "../../../resources/talos/extensions.ts";
import { OfferedTalosVersion, UpgradeRollout } from "../../../resources/talos/talos_version.ts";
import { parseContract } from "../../../talos/config/contract.ts";
import type { VersionChange } from "./rejections.ts";
import { RUNS_SIGNED_IMAGE } from "../../config/image/running_image.ts";
import type { SchematicPort } from "../../config/image/schematic_change.ts";
import {
  installImage,
  type InstallImageSource,
  installSourceOf,
  namesSchematic,
} from "../../config/install/install_image.ts";
import { WRITTEN_NODE_TOKEN } from "../../machines/inventory/written_node_token.ts";
import { PRESENT_STATUS } from "../../machines/inventory/present_status.ts";
import { isApplied } from "../../safety/config_risk/machine_facts.ts";
import { hasOwnImage } from "../../safety/risk/image_change.ts";
import { createSchematicReader } from "../../safety/risk/schematic_texts.ts";
import { whyDown } from "../../safety/evidence/why_down.ts";
import { slotStateOf } from "../../safety/guards/slot_state.ts";
import { LIVE_STATUS } from "../../shared/live_status.ts";
import { TARGET } from "../../shared/talos_target.ts";
import { withProbes } from "../../rollout/verification/admission.ts";
import { REBOOT_ADMISSION } from "../../rollout/verification/reboot_plan.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";
import { rememberedTalos } from "../../config/image/earlier_images.ts";
import { isTooOld, pinsEtcdImage, versionChangeOf, whyConfigUnfit, whyUnfit } from "./fitness.ts";
import { type Image } from "../../config/image/system_image.ts";
import { type CallFacts, runUpgradeCall, type UpgradePorts } from "./upgrade_calls.ts";
import { admissionKeyOf, machineOfKey } from "./upgrade_facts.ts";
import { planMachineUpgrade } from "./upgrade_plan.ts";
import { prepareRiskCheck, UPGRADE_RISK_INPUTS } from "./upgrade_risks.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  FINAL_CHECK_SOURCES,
  type FinalCheckPorts,
  runFinalCheck,
} from "../../rollout/disruption/final_check.ts";
import { upgradeIdOf } from "../../safety/guards/operation_ids.ts";
import type { Verdict } from "../../rollout/gate/stabilization.ts";
import {
  isUpgradeGated,
  LAST_CALL,
  UPGRADE_VERDICTS,
  verdictOf,
} from "../../rollout/observer/verdict.ts";
import { RUNNING_CONFIG_STATUS } from "../../shared/rollout_inputs.ts";
import { findInstallPause, INSTALL_PAUSE_SOURCES } from "../install/install_pause.ts";
import { BOOT_JOIN_CA } from "../../config/image/boot_join_ca.ts";
import { awaitsJoinCa } from "./join_ca_wait.ts";
import { needsPlaintextImage } from "./plaintext_image.ts";

const INPUTS = {
  installPauses: INSTALL_PAUSE_SOURCES,
  current: one(MachineUpgrade),
  disruption: one(MachineDisruption),
  probes: REBOOT_ADMISSION,
  cluster: parent(Cluster, LABEL_CLUSTER),
  settings: MACHINE_SETTINGS,
  contract: quiet(parent(ClusterConfigVersion, LABEL_CLUSTER)),
  rollout: partitioned(UpgradeRollout, LABEL_CLUSTER, (spec) => ({
    shared: spec?.hasFailed ?? false,
    own: [spec?.admitted ?? [], spec?.upNext ?? []].flatMap((keys, list) =>
      keys.map((key) => [machineOfKey(key), [list, key]] as const)
    ),
  })),
  schematic: one(SchematicConfiguration),
  genOptions: quiet(one(MachineConfigGenOption)),
  config: one(ClusterMachineConfig),
  installation: one(MachineInstallation),
  member: narrowed(
    ClusterMachineStatus,
    (spec) => [spec?.orderedDownSince !== undefined, spec?.outOfService && spec.ready],
  ),
  told: RUNNING_CONFIG_STATUS,
  status: PRESENT_STATUS,
  nodeToken: WRITTEN_NODE_TOKEN,
  live: LIVE_STATUS,
  slotState: slotStateOf(MachineUpgrade, "upgrade"),
  target: TARGET,
  verdicts: UPGRADE_VERDICTS,
  finalCheck: FINAL_CHECK_SOURCES,
  offered: lookup(OfferedTalosVersion),
  boot: quiet(BOOT_JOIN_CA),
  signed: quiet(RUNS_SIGNED_IMAGE),
  ...UPGRADE_RISK_INPUTS,
};

/** High, so that a slow image pull on one machine does not delay other machines. */
const CONCURRENCY = 256;
const ACT_TIMEOUT_MS = 65 * 60_000;
/** The steps that end in a reboot. Older Talos versions reboot as part of the installation. */
const BEFORE_REBOOT = [Step.PREPARE_ETCD, Step.INSTALL, Step.REBOOT];

export function machineUpgradeController(
  ports: UpgradePorts & FinalCheckPorts & {
    readonly installImages: InstallImageSource;
    readonly schematics?: SchematicPort;
  },
): Controller {
  const read = createSchematicReader(ports);
  return defineController({
    name: MACHINE_UPGRADE_CONTROLLER,
    primary: ClusterMachine,
    inputs: INPUTS,
    output: MachineUpgrade,
    concurrency: CONCURRENCY,
    actTimeoutMs: ACT_TIMEOUT_MS,
    gather: async (machine, reader, { inputs, signal }) => {
      const health = findVerdict(inputs);
      const source = installSourceOf(inputs.contract, ports.installImages, inputs.settings);
      const facts = await gatherFacts(machine, inputs, reader, source, momentOf(ports.clock));
      if (facts === undefined) return { upgrade: undefined };
      const sources = { reader, read, installImages: ports.installImages, signal };
      const findRisks = await prepareRiskCheck(machine, { ...inputs, ...facts }, sources);
      const record = inputs.live && inputs.current?.spec;
      const check = record && BEFORE_REBOOT.includes(record.step)
        ? await runFinalCheck(machine, {
          operation: record.installed === undefined ? "install" : "reboot",
          purpose: DisruptionPurpose.UPGRADE,
          operationId: upgradeIdOf(record),
        }, { ports, reader, signal })
        : undefined;
      return { upgrade: { ...facts, health, check, findRisks } };
    },
    plan: (machine, { upgrade }) =>
      upgrade === undefined
        ? wait(ClusterReason.WaitingForDependency("the machine's schematic"))
        : planMachineUpgrade(machine, upgrade),
    act: async (_machine, action, { facts: { upgrade }, signal }) =>
      upgrade && await runUpgradeCall(ports, action, upgrade, signal),
  });
}

function findVerdict({ current, verdicts, probes }: FactsOf<typeof INPUTS>): Verdict | undefined {
  if (current === undefined || !isUpgradeGated(current.spec)) return undefined;
  return withProbes(verdictOf(verdicts, LAST_CALL.ofUpgrade(current.spec)), probes);
}

async function gatherFacts(
  machine: Labelled,
  inputs: FactsOf<typeof INPUTS>,
  reader: ReaderOf<typeof INPUTS>,
  source: InstallImageSource,
  moment: Moment,
): Promise<Omit<CallFacts, "health" | "findRisks"> | undefined> {
  const { current, cluster, settings, contract, schematic, status, live, told } = inputs;
  if (cluster === undefined || schematic === undefined || contract === undefined) return undefined;
  const imageOf = async (version: string, schematic: string): Promise<Image> => {
    const offered = await reader.find(OfferedTalosVersion, version);
    // Machines may still run a version that is no longer offered.
    const known = [current?.spec.installed, current?.spec.target].find((image) =>
      image?.version === version
    );
    return {
      version,
      schematic,
      talos: offered === undefined
        ? known?.talos ?? rememberedTalos(current, version)
        : talosOf(offered),
    };
  };
  const wanted = await imageOf(cluster.spec.talosVersion, schematic.spec.schematicId);
  const first = inputs.genOptions?.spec.installImage;
  const seen = live && status?.spec.schematic && {
    talos: status.spec.talosVersion.replace(/^v/, ""),
    schematic: namesSchematic(source.template) ? status.spec.schematic.fullId : undefined,
  };
  const target = inputs.target ?? { machineId: machine.metadata.id, address: "", boot: "" };
  const config = (): string => new TextDecoder().decode(inputs.config?.spec.data);
  const { admitted = [], upNext = [] } = inputs.rollout?.spec ?? {};
  return {
    current,
    wanted,
    live,
    seen,
    target,
    ...moment,
    slotState: inputs.slotState,
    boot: target.boot,
    isDecided: schematic.spec.talosVersion === wanted.version,
    schematicError: schematic.metadata.annotations[ANNOTATION_SCHEMATIC_ERROR],
    whyUnfit: () => whyUnfit(wanted, seen, status, config()),
    awaitsConfig: () =>
      awaitsConfig(inputs, versionChangeOf(seen?.talos ?? wanted.talos, wanted.talos, status)),
    awaitsJoinCa: () => awaitsJoinCa(inputs, inputs.boot?.args ?? []),
    first: first?.talosVersion ? await imageOf(first.talosVersion, first.schematicId) : undefined,
    isConfigured: (told?.spec.clusterMachineConfigSha256 ?? "") !== "",
    needsUpgradeFirst: live?.stage === Stage.MACHINE_STAGE_MAINTENANCE && told === undefined &&
      !inputs.installation?.spec.installingInBoot &&
      (isTooOld(status, contract) || needsPlaintextImage(status, cluster, wanted.schematic)),
    installPause: live?.stage === Stage.MACHINE_STAGE_MAINTENANCE
      ? await findInstallPause(machine, reader, moment.nowMs)
      : undefined,
    downCause: inputs.member && whyDown(inputs.member.spec, moment.nowMs),
    hasNodeToken: inputs.nodeToken !== undefined,
    isAdmitted: current !== undefined && admitted.includes(admissionKeyOf(current)),
    isUpNext: current !== undefined && upNext.includes(admissionKeyOf(current)),
    attempt: settings.upgradeAttempt ?? "",
    disruption: inputs.disruption?.spec,
    baselineWait: inputs.probes.baselineWait,
    hasFailedElsewhere: inputs.rollout?.spec.hasFailed ?? false,
    drainTimeoutMs: settings.drainTimeoutMs,
    isPowerCycle: settings.rebootMode === "powercycle",
    hasPinnedEtcd: () => pinsEtcdImage(config()),
    ...installerFacts(inputs, contract, source),
  };
}

/** The installer reads the configuration that the machine has, and not the desired one. */
function awaitsConfig({ config, told }: FactsOf<typeof INPUTS>, change: VersionChange): boolean {
  if (config === undefined || told === undefined || isApplied(config.spec.data, told)) return false;
  return whyConfigUnfit(told.spec.redactedCurrentMachineConfig, change) !== undefined;
}

function installerFacts(
  { config, genOptions, status, signed, settings }: FactsOf<typeof INPUTS>,
  contract: Resource<typeof ClusterConfigVersion>,
  source: InstallImageSource,
): Pick<CallFacts, "hasInstallArgs" | "hasOwnImage" | "referenceOf"> {
  const text = (): string => new TextDecoder().decode(config?.spec.data);
  return {
    hasInstallArgs: () => /^\s+extraKernelArgs:/m.test(text()),
    hasOwnImage: () => hasOwnImage({ config, genOptions, contract, settings }, source),
    referenceOf: ({ version, talos, schematic }) =>
      installImage(
        {
          Host: source.factoryHost,
          Platform: status?.spec.platformMetadata?.platform ?? "",
          SecureBoot: signed || status?.spec.securityState?.secureBoot === true,
          Schematic: schematic,
          Version: version,
        },
        parseContract(talos),
        source.template,
      ),
  };
}
