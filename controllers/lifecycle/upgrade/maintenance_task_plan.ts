// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans the installation or upgrade of a machine that is in no cluster.
 *
 * A task is stored before membership is read, and a ClusterMachine is created only while no task is
 * active. So either the task fails before its first call, or the cluster waits for the task.
 *
 * @module
 */

import type { Message, MessageInitShape } from "@bufbuild/protobuf";
import { timestampMs } from "@bufbuild/protobuf/wkt";
import type { Found } from "../../../lib/cosi/inputs.ts";
import type { Write } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  MaintenanceTaskStatusSpec_Step as Step,
  type MaintenanceTaskStatusSpecSchema,
} from "../../../proto/gen/batuta/installation_pb.ts";
import type { MachineStatus } from "../../../resources/machine/machine.ts";
import {
  isTaskActive,
  type MaintenanceTask,
  type MaintenanceTaskStatus,
} from "../../../resources/machine/maintenance_task.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { systemDiskOf } from "../../config/install/installation_plan.ts";
import type { LiveStatus } from "../../shared/live_status.ts";
import { mayBeRunning } from "../../config/image/system_image.ts";

/** The fields of a MaintenanceTaskStatus. */
export type Progress = Exclude<MessageInitShape<typeof MaintenanceTaskStatusSpecSchema>, Message>;

/** The inputs of a task. */
export interface TaskFacts {
  readonly current: Found<typeof MaintenanceTaskStatus>;
  /** A machine set has the machine. */
  readonly isMember: boolean;
  /** Absent if the machine was removed. */
  readonly target: TalosTarget | undefined;
  readonly live: LiveStatus | undefined;
  readonly status: Found<typeof MachineStatus>;
  readonly nodeToken: string | undefined;
  readonly nowMs: number;
}

/** `prepare` finds the image, and `forget` deletes the task. */
export type TaskAction = "prepare" | "install" | "reboot" | "forget";

type Decision = Omit<Write<typeof MaintenanceTaskStatus, TaskAction>, "kind">;

/** Plans the next step. */
export function planMaintenanceTask(
  task: Resource<typeof MaintenanceTask>,
  facts: TaskFacts,
): Write<typeof MaintenanceTaskStatus, TaskAction> {
  const { current, target, nowMs } = facts;
  const { request, deadline } = task.spec;
  const { $typeName: _, $unknown: __, ...stored } = current?.spec ?? {};
  const spec: Progress = current?.spec.request === request ? stored : { request };
  if (target === undefined) return { kind: "write", spec, action: "forget" };
  if (!isTaskActive(task, current)) return { kind: "write", spec };
  const leftMs = (deadline === undefined ? 0 : timestampMs(deadline)) - nowMs;
  const decision = nextStep(task, spec, facts);
  const isOver = decision.spec.step === Step.DONE || decision.spec.step === Step.FAILED;
  if (isOver || leftMs > 0) {
    return { kind: "write", retryAfterMs: Math.max(leftMs, 0), ...decision };
  }
  const why = spec.error || decision.waiting?.message || "the machine has not rebooted";
  return { kind: "write", ...failure(spec, `it did not finish in time: ${why}`) };
}

function failure(spec: Progress, error: string): Decision {
  return { spec: { ...spec, step: Step.FAILED, error } };
}

function nextStep(
  task: Resource<typeof MaintenanceTask>,
  spec: Progress,
  facts: TaskFacts,
): Decision {
  const { current, target, live, nowMs } = facts;
  const step = spec.step ?? Step.PREPARE;
  const hasRebooted = target?.boot !== (spec.installedInBoot || task.spec.boot);
  if (step === Step.PREPARE && (facts.isMember || hasRebooted)) {
    const event = facts.isMember ? "was added to a cluster" : "has rebooted";
    return failure(spec, `the machine ${event} meanwhile; nothing was changed`);
  }
  if (live === undefined) return { spec, waiting: MachineReason.MachineDisconnected() };
  // Without the installer's exit code, a system disk may be unable to boot. The next call finds out.
  const isInterrupted = step === Step.INSTALL && task.spec.disk !== "" &&
    systemDiskOf(facts.status);
  if (hasRebooted && !isInterrupted) return verify(task, spec, facts);
  if (step === Step.WAIT) return { spec };
  // The installed image has no join token, so only the node token admits the machine again.
  if (facts.nodeToken === undefined) {
    return { spec, waiting: ClusterReason.WaitingForDependency("the machine's node token") };
  }
  const retryAt = step === Step.PREPARE ? undefined : current?.spec.retryAt;
  const pauseMs = (retryAt === undefined ? 0 : timestampMs(retryAt)) - nowMs;
  if (pauseMs > 0) return { spec, retryAfterMs: pauseMs };
  const action = step === Step.PREPARE ? "prepare" : step === Step.INSTALL ? "install" : "reboot";
  return { spec, action, retryAfterMs: 0 };
}

/** Judges by the new boot, because the response to the last call may have been lost. */
function verify(
  { spec: { version, talos } }: Resource<typeof MaintenanceTask>,
  spec: Progress,
  { status }: TaskFacts,
): Decision {
  const disk = systemDiskOf(status);
  if (status?.spec.schematic === undefined || disk === undefined) {
    return { spec, waiting: MachineReason.WaitingForMachineData("version and disks") };
  }
  if (spec.step === Step.INSTALL && disk === "") {
    return failure(spec, spec.error || "the machine has rebooted during the installation");
  }
  const seen = {
    talos: status.spec.talosVersion.replace(/^v/, ""),
    schematic: spec.schematic ? status.spec.schematic.fullId : undefined,
  };
  if (disk !== "" && mayBeRunning(seen, { version, talos, schematic: spec.schematic ?? "" })) {
    return { spec: { ...spec, step: Step.DONE, error: "" } };
  }
  return failure(
    spec,
    `the machine has booted Talos ${seen.talos} from ${
      disk === "" ? "boot media" : "boot media or its previous system"
    }, not the new image: check its boot order and its kernel log`,
  );
}
