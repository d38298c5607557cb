// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes a machine's stage, readiness and service states, and publishes each change as a resource
 * and as an event.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import {
  MachineStatusEvent_MachineStage as EventStage,
  MachineStatusEventSchema,
  ServiceHealthSchema,
  ServiceStateEvent_Action as ServiceAction,
  ServiceStateEventSchema,
} from "../../proto/gen/talos/machine_pb.ts";
import { RuntimeMachineStage as Stage } from "../../proto/gen/talos/resource/enums_pb.ts";
import {
  MachineStatusSpecSchema,
  MetaKeySpecSchema,
  UniqueMachineTokenSpecSchema,
} from "../../proto/gen/talos/resource/runtime_pb.ts";
import { ServiceSpecSchema } from "../../proto/gen/talos/resource/v1alpha1_pb.ts";
import { type Boot, isConfigured, isControlPlane, type MachineStage } from "./boot.ts";
import type { ServiceHealth, ServiceState } from "./boot.ts";
import { isPending } from "../kubernetes/node_object.ts";

/** The META key of the machine's unique token. */
export const META_UNIQUE_TOKEN = 0x10;

/** The META key that enables the fallback to the previous version after a failed upgrade. */
export const META_UPGRADE = 0x06;

/** The META key of a UUID that replaces the one of the hardware. */
export const META_UUID_OVERRIDE = 0x0f;

const STAGES: Readonly<
  Record<MachineStage, { readonly resource: Stage; readonly event: EventStage }>
> = {
  "booting": { resource: Stage.MACHINE_STAGE_BOOTING, event: EventStage.BOOTING },
  "installing": { resource: Stage.MACHINE_STAGE_INSTALLING, event: EventStage.INSTALLING },
  "maintenance": { resource: Stage.MACHINE_STAGE_MAINTENANCE, event: EventStage.MAINTENANCE },
  "running": { resource: Stage.MACHINE_STAGE_RUNNING, event: EventStage.RUNNING },
  "rebooting": { resource: Stage.MACHINE_STAGE_REBOOTING, event: EventStage.REBOOTING },
  "shutting down": {
    resource: Stage.MACHINE_STAGE_SHUTTING_DOWN,
    event: EventStage.SHUTTING_DOWN,
  },
  "resetting": { resource: Stage.MACHINE_STAGE_RESETTING, event: EventStage.RESETTING },
  "upgrading": { resource: Stage.MACHINE_STAGE_UPGRADING, event: EventStage.UPGRADING },
};

const ACTIONS: Readonly<Record<ServiceState, ServiceAction>> = {
  Preparing: ServiceAction.PREPARING,
  Waiting: ServiceAction.WAITING,
  Running: ServiceAction.RUNNING,
  Stopping: ServiceAction.STOPPING,
  Finished: ServiceAction.FINISHED,
  Failed: ServiceAction.FAILED,
};

/** A condition that keeps a machine from being ready. */
export interface UnmetCondition {
  readonly name: string;
  readonly reason: string;
}

/** The services that a configured machine needs for being ready. */
export function requiredServices(boot: Boot): readonly string[] {
  const common = ["apid", "containerd", "cri", "kubelet", "machined", "udevd"];
  return isControlPlane(boot) ? [...common, "etcd", "trustd"].sort() : common;
}

/** The unmet readiness conditions. Only booting and running machines are checked. */
export function unmetConditions(boot: Boot): UnmetCondition[] {
  if (boot.stage !== "booting" && boot.stage !== "running") return [];
  if (!isConfigured(boot)) {
    return [{ name: "network", reason: "waiting on: address, connectivity" }];
  }
  const failing = requiredServices(boot).flatMap((id) => {
    const service = boot.services.get(id);
    if (service?.state !== "Running") return [`${id} not running`];
    return service.health === "unhealthy" ? [`${id} not healthy`] : [];
  });
  const unmet: UnmetCondition[] = [];
  if (!boot.isTimeSynced) unmet.push({ name: "time", reason: "time is not synced" });
  if (failing.length > 0) unmet.push({ name: "services", reason: failing.join(", ") });
  const { podStatuses, isNodeReady, kubeletSpec } = boot.kubernetes;
  const node = kubeletSpec?.nodeName ?? boot.hostname;
  // Talos checks only the statuses that it has, so it is ready before it has fetched any.
  const pods = podStatuses.filter(({ isReady }) => !isReady).map((pod) =>
    `kube-system/${pod.name}-${node} ${isPending(pod) ? "pending" : "not ready"}`
  );
  if (pods.length > 0) unmet.push({ name: "staticPods", reason: pods.join(", ") });
  if (isNodeReady !== true) {
    const problem = isNodeReady === false ? "is not ready" : "status is not available yet";
    unmet.push({ name: "nodeReady", reason: `node "${node}" ${problem}` });
  }
  return unmet;
}

/** Moves a machine to a stage. */
export function setStage(boot: Boot, stage: MachineStage): void {
  if (boot.stage !== stage) boot.kernelLog.write("info", `[talos] machine is ${stage}`);
  boot.stage = stage;
  publishStatus(boot);
}

/** Publishes the stage and readiness if they changed. */
export function publishStatus(boot: Boot): void {
  const unmet = unmetConditions(boot);
  const isProven = boot.stage === "running" && unmet.length === 0 &&
    !boot.core.quirks.keepsFallback;
  if (isProven && boot.meta.has(META_UPGRADE)) setMeta(boot, META_UPGRADE, undefined);
  const { resource, event } = STAGES[boot.stage];
  const status = { ready: unmet.length === 0, unmetConditions: unmet };
  const spec = create(MachineStatusSpecSchema, { stage: resource, status });
  const isChanged = boot.resources.put(
    "MachineStatuses.runtime.talos.dev",
    "machine",
    MachineStatusSpecSchema,
    spec,
  );
  if (isChanged) {
    boot.events.push(
      MachineStatusEventSchema,
      create(MachineStatusEventSchema, { stage: event, status }),
    );
  }
  boot.core.changed.fire();
}

/** Talos keeps this many events of each service. */
const SERVICE_EVENTS_KEPT = 64;

/** Moves a service to a state. A running service is healthy unless `health` says otherwise. */
export function setService(
  boot: Boot,
  id: string,
  state: ServiceState,
  message = "",
  { health = state === "Running" ? "healthy" : "unhealthy", output = "", isRetry = false }: {
    readonly health?: ServiceHealth;
    readonly output?: string;
    /** Records the event even if it repeats the last one. */
    readonly isRetry?: boolean;
  } = {},
): void {
  const changedMs = boot.core.clock.nowMs();
  const previous = boot.services.get(id);
  const healthChangedMs = previous?.health === health ? previous.healthChangedMs : changedMs;
  if (
    isRetry || previous?.state !== state || previous.message !== message ||
    previous.health !== health
  ) {
    const status = { state, health, message, output, changedMs, healthChangedMs };
    boot.services.set(id, status);
    const history = boot.serviceHistory.get(id) ?? [];
    boot.serviceHistory.set(id, [...history, status].slice(-SERVICE_EVENTS_KEPT));
  }
  const [healthy, unknown] = [health === "healthy", health === "unknown"];
  const type = "Services.v1alpha1.talos.dev";
  // Only a running service has a resource.
  if (state !== "Running") boot.resources.remove(type, id);
  else {
    const spec = create(ServiceSpecSchema, { running: true, healthy, unknown });
    boot.resources.put(type, id, ServiceSpecSchema, spec);
  }
  boot.events.push(
    ServiceStateEventSchema,
    create(ServiceStateEventSchema, {
      service: id,
      action: ACTIONS[state],
      message,
      health: create(ServiceHealthSchema, {
        healthy,
        unknown,
        lastChange: timestampFromMs(healthChangedMs),
      }),
    }),
  );
  publishStatus(boot);
}

/** Writes or deletes a META key, and flushes all keys to the disk. False when the key was absent. */
export function setMeta(boot: Boot, key: number, value: string | undefined): boolean {
  const { disk } = boot.core;
  const existed = boot.meta.has(key);
  if (value === undefined) boot.meta.delete(key);
  else boot.meta.set(key, value);
  if (disk.installation !== undefined) {
    disk.meta.delete(key);
    for (const entry of boot.meta) disk.meta.set(...entry);
  }
  publishMeta(boot, key);
  return existed;
}

/** Updates the resources that mirror one META key. */
export function publishMeta(boot: Boot, key: number): void {
  const value = boot.meta.get(key);
  const id = `0x${key.toString(16).padStart(2, "0")}`;
  if (value === undefined) boot.resources.remove("MetaKeys.runtime.talos.dev", id);
  else {
    boot.resources.put(
      "MetaKeys.runtime.talos.dev",
      id,
      MetaKeySpecSchema,
      create(MetaKeySpecSchema, { value }),
    );
  }
  if (key === META_UNIQUE_TOKEN) {
    boot.resources.put(
      "UniqueMachineTokens.runtime.talos.dev",
      "unique-machine-token",
      UniqueMachineTokenSpecSchema,
      create(UniqueMachineTokenSpecSchema, { token: value ?? "" }),
    );
  }
  boot.core.changed.fire();
}
