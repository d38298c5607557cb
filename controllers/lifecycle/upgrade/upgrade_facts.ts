// SPDX-License-Identifier: AGPL-3.0-or-later

/** The input and decision types of a machine's Talos upgrade. @module */

import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Moment } from "../../../lib/base/listening.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type {
  MachineUpgradeSpec,
  MachineUpgradeSpecSchema,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import type { MachineDisruptionSpec } from "../../../proto/gen/batuta/disruption_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { Message, MessageInitShape } from "@bufbuild/protobuf";
import type { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import type { Verdict } from "../../rollout/gate/stabilization.ts";
import type { DownCause } from "../../safety/evidence/why_down.ts";
import type { Risk } from "../../safety/risk_decision.ts";
import type { SlotState } from "../../safety/guards/slot_state.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import type { Image, ReportedImage } from "../../config/image/system_image.ts";
import type { FinalCheck } from "../../rollout/disruption/final_check.ts";

/** The inputs of an upgrade, in addition to the ClusterMachine. */
export interface UpgradeFacts extends Moment {
  readonly current: Resource<typeof MachineUpgrade> | undefined;
  /** The desired image; it has the previous schematic until the new one is decided. */
  readonly wanted: Image;
  readonly isDecided: boolean;
  /** Why the desired image does not fit the machine. Expensive, so it is computed on demand. */
  readonly whyUnfit: () => string | undefined;
  /** Only a configuration that the machine has not received yet fits the image. Expensive too. */
  readonly awaitsConfig: () => boolean;
  /** With the configuration that the machine has, the new boot entry would lack the join CA. */
  readonly awaitsJoinCa: () => boolean;
  /** The risks of the desired image. Expensive, so they are computed on demand. */
  readonly findRisks: () => { readonly image: readonly Risk[]; readonly hold: Reason | undefined };
  /** Why the requested schematic is unavailable. */
  readonly schematicError: string | undefined;
  /** The installer image in the machine's configuration. */
  readonly first: Image | undefined;
  /** A config patch sets `machine.install.image`. */
  readonly hasOwnImage: () => boolean;
  /** The machine has received a configuration. */
  readonly isConfigured: boolean;
  /** The machine is in maintenance mode, and cannot take its first configuration with its present image. */
  readonly needsUpgradeFirst: boolean;
  readonly installPause?: Reason | undefined;
  readonly hasNodeToken: boolean;
  readonly downCause?: DownCause | undefined;
  readonly boot: string;
  readonly live: LiveStatus | undefined;
  /** Absent until the server has a Talos session in the machine's current boot. */
  readonly seen: ReportedImage | undefined;
  /** The health gate's verdict; present only while a new system has to pass it. */
  readonly health: Verdict | undefined;
  /** Set while the probes run before the reboot. */
  readonly baselineWait?: Reason | undefined;
  readonly slotState: SlotState;
  /** Set in the steps that install Talos or reboot the machine. */
  readonly check?: FinalCheck | undefined;
  /** The cluster's upgrade order allows this machine to start. */
  readonly isAdmitted: boolean;
  /** The machine's turn comes next, so it may pull its image. */
  readonly isUpNext?: boolean;
  /** Changes when a user requests a retry. Empty if no retry was requested. */
  readonly attempt: string;
  readonly disruption: MachineDisruptionSpec | undefined;
  /** The upgrade has failed on some machine of the cluster. */
  readonly hasFailedElsewhere?: boolean;
  readonly drainTimeoutMs: number;
  /** A patch sets etcd's image, so the etcd version does not follow Talos. */
  readonly hasPinnedEtcd: () => boolean;
}

/** Changed fields of a MachineUpgrade. */
export type Changes = Exclude<MessageInitShape<typeof MachineUpgradeSpecSchema>, Message>;

/** A call to Talos or Kubernetes, whose result updates the MachineUpgrade. */
export type UpgradeCall =
  | "pull"
  | "pullAhead"
  | "downgradeEtcd"
  | "install"
  | "reboot"
  | "cleanUp"
  | "readLog"
  | "readLogBefore";

/** A call, and the MachineUpgrade spec on which it is based. */
export interface UpgradeAction {
  readonly call: UpgradeCall;
  readonly record: MachineUpgradeSpec;
}

/** The decision of one reconcile. */
export interface UpgradeDecision {
  readonly changes: Changes;
  readonly call?: UpgradeCall;
  /** Why the step makes no call now. */
  readonly waiting?: Reason;
  readonly wantsSlot?: boolean;
  /** Other machines continue although this one keeps its slot. */
  readonly isSkipped?: boolean;
  readonly retryAfterMs?: number;
}

/** Requeue interval while a timeout may expire. */
export const REQUEUE_MS = 10_000;

/** The delay before a failed call is retried, in ms. */
const CALL_RETRY_MS = 2_000;

/** How long the machine has been in its step or, without a step, in its phase. */
export function elapsedMs({ since }: MachineUpgradeSpec, { nowMs }: UpgradeFacts): number {
  return since === undefined ? 0 : nowMs - timestampMs(since);
}

/** Makes a call, which either ends the step or reports a blocker. */
export function calling(
  call: UpgradeCall,
  { obstacle }: MachineUpgradeSpec,
  changes: Changes = {},
): UpgradeDecision {
  return { changes, call, retryAfterMs: obstacle === "" ? 0 : CALL_RETRY_MS };
}

/** The image of this round: the target, or after a fallback first the image that works. */
export function imageToInstall(
  record: MachineUpgradeSpec,
  { wanted }: Pick<UpgradeFacts, "wanted">,
): Image {
  return (record.needsReinstall ? record.installed : record.target) ?? wanted;
}

/** Whether the machine is reachable, and is booting or running. */
export function isUp({ live }: UpgradeFacts): boolean {
  return live?.stage === Stage.MACHINE_STAGE_RUNNING || live?.stage === Stage.MACHINE_STAGE_BOOTING;
}

/** The key that allows a machine to start one upgrade to one version. */
export function admissionKeyOf({ metadata, spec }: Resource<typeof MachineUpgrade>): string {
  return `${metadata.id}/${spec.rounds}/${spec.target?.version}`;
}

/** The ID of the machine that a key belongs to. */
export function machineOfKey(key: string): string {
  return key.split("/").slice(0, -2).join("/");
}
