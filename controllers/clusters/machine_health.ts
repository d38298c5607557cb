// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Derives the stage and readiness of a cluster machine from what Talos reports.
 *
 * The live status counts while the Talos API is reachable. After the session ends, the last report
 * counts for a short grace period, because the session may reconnect; then the machine is not
 * ready. An old report can keep a machine ready but never make it ready, because a later event may
 * have been lost. After a server start, a ready machine stays ready until it is observed.
 *
 * @module
 */

import type { Reason } from "../../lib/base/reason.ts";
import type { Metadata, Resource } from "../../lib/cosi/resource.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../proto/gen/talos/machine_pb.ts";
import type { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_VOLUME_FAILURE } from "../../resources/labels.ts";
import type { Machine, MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import type { TalosMachineStatus } from "../../resources/talos_cache/runtime.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { MachineReason } from "../../resources/reasons/machine.ts";
import type { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import type { LiveStatus } from "../shared/live_status.ts";
import { isObserved } from "../shared/observed.ts";

/** The inputs of a machine's readiness. */
export interface HealthFacts {
  readonly machine: Resource<typeof Machine> | undefined;
  /** The status from the machine's last event. */
  readonly snapshot: Resource<typeof MachineStatusSnapshot> | undefined;
  /** The last cached status, which may be from an earlier session. */
  readonly copy: Resource<typeof TalosMachineStatus> | undefined;
  /** The live status; absent while the Talos API is unreachable. */
  readonly live: LiveStatus | undefined;
  readonly session: Resource<typeof TalosSessionStatus> | undefined;
  /** The stored status. */
  readonly current: Resource<typeof ClusterMachineStatus> | undefined;
  /** For how long the Talos API has been unreachable, in ms. */
  readonly silentMs: number;
  /** Why the API server of a control plane that is about to become ready does not answer. */
  readonly apiFailure?: string | undefined;
}

/** The stage and readiness of a machine. */
export interface MachineHealth {
  readonly stage: Stage;
  readonly isReady: boolean;
  /** Why the machine is not ready; absent if it is ready. */
  readonly reason?: Reason;
}

/**
 * How long an unreachable machine stays ready, in ms. A hanging API is detected within 40 s, so the
 * machine is shown as not ready within a minute.
 */
export const SILENCE_MS = 20_000;

const STAGE_REASONS: Readonly<Record<Stage, Reason>> = {
  [Stage.UNKNOWN]: MachineReason.WaitingForMachineData("stage"),
  [Stage.BOOTING]: MachineReason.MachineInTransition("booting"),
  [Stage.INSTALLING]: MachineReason.MachineInTransition("installing Talos"),
  [Stage.MAINTENANCE]: ClusterReason.WaitingForDependency(
    "the first configuration in maintenance mode",
  ),
  [Stage.RUNNING]: MachineReason.MachineNotReady(""),
  [Stage.REBOOTING]: MachineReason.MachineRebooting(),
  [Stage.SHUTTING_DOWN]: MachineReason.MachineInTransition("shutting down"),
  [Stage.RESETTING]: MachineReason.MachineInTransition("resetting"),
  [Stage.UPGRADING]: MachineReason.MachineInTransition("upgrading"),
};

/** Derives the health of a machine. */
export function healthOf(facts: HealthFacts): MachineHealth {
  const { machine, live, session, current, silentMs } = facts;
  const { stage, status }: ReportedStatus = live ?? lastReport(facts);
  const health = { stage: stage as Stage, isReady: false };
  if (machine?.spec.connected !== true) {
    return { ...health, reason: MachineReason.MachineDisconnected() };
  }
  // A machine repeats the events of its boot that the last server process did not acknowledge.
  const mayBeOutdated = health.stage === Stage.BOOTING || health.stage === Stage.RUNNING;
  if (mayBeOutdated && current?.spec.ready && !isObserved(facts)) {
    return { stage: Stage.RUNNING, isReady: true };
  }
  const volume = facts.snapshot?.metadata.annotations[ANNOTATION_VOLUME_FAILURE];
  if (volume !== undefined && health.stage === Stage.BOOTING) {
    return {
      ...health,
      reason: MachineReason.MachineNotReady(`Talos cannot open the volume ${volume}`),
    };
  }
  const reported = whyReportedUnready({ stage, status });
  if (reported !== undefined) return { ...health, reason: reported };
  if (!isObserved(facts)) {
    return { ...health, reason: MachineReason.WaitingForMachineData("status") };
  }
  if (live === undefined && (silentMs >= SILENCE_MS || current?.spec.ready === false)) {
    return { ...health, reason: MachineReason.TalosAPIUnreachable(session?.spec.lastError) };
  }
  if (facts.apiFailure !== undefined) {
    const reason = MachineReason.MachineNotReady(
      `kube-apiserver is not ready: ${facts.apiFailure}`,
    );
    return { ...health, reason };
  }
  return { ...health, isReady: true };
}

/** Why Talos itself does not report a machine as running and ready; absent if it does. */
export function whyReportedUnready({ stage, status }: ReportedStatus): Reason | undefined {
  if (stage === Stage.RUNNING && status?.ready === true) return undefined;
  const unmet = (status?.unmetConditions ?? []).map(({ name, reason }) => `${name}: ${reason}`);
  const ofStage = unmet.length === 0 ? STAGE_REASONS[stage as Stage] : undefined;
  return ofStage ?? MachineReason.MachineNotReady(unmet.join("; "));
}

/** A status from an event or from a session. Both use the same stage numbers. */
export interface ReportedStatus {
  readonly stage: number;
  readonly status?:
    | {
      readonly ready: boolean;
      readonly unmetConditions: readonly { readonly name: string; readonly reason: string }[];
    }
    | undefined;
}

/** The newer of the last event and the last cached status. Either can miss an update. */
function lastReport({ snapshot, copy }: HealthFacts): ReportedStatus {
  const event = snapshot?.spec.machineStatus;
  if (event === undefined || isLater(copy?.metadata, snapshot?.metadata)) {
    return copy?.spec ?? { stage: Stage.UNKNOWN };
  }
  return event;
}

function isLater(one: Metadata | undefined, other: Metadata | undefined): boolean {
  const [a, b] = [one, other].map((metadata) => metadata?.updated ?? metadata?.created);
  if (a === undefined || b === undefined) return a !== undefined;
  return a.seconds === b.seconds ? a.nanos > b.nanos : a.seconds > b.seconds;
}
