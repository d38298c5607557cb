// SPDX-License-Identifier: AGPL-3.0-or-later

/** A fake machine for tests of the controller that applies configurations. @module */

import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import { type Harness, startHarness } from "../../../lib/cosi/testing.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import { LABEL_CACHED_MACHINE, LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import {
  clusterMachineConfigStatusController,
  type ConfigPort,
} from "./cluster_machine_config_status.ts";
import { HEALTHY_KUBERNETES, HEALTHY_TALOS } from "../../safety/evidence/testing.ts";
import { disruptionControllers } from "../../rollout/disruption/testing.ts";

export const ID = "1d4f0c6e-0000-4000-8000-000000000001";
export const CONFIG = "version: v1alpha1\nmachine: {type: worker}\n";

function memberOf(id: bigint) {
  return { id, hostname: "", isLearner: false, peerUrls: [] };
}

/** A fake machine that can lose a request or its reply. */
export function startFixture(...others: readonly Controller[]) {
  const calls: string[] = [];
  const machine = {
    isMute: false,
    isDeaf: false,
    acceptsConnections: true,
    config: undefined as string | undefined,
    hasEtcd: true,
    effect: "atOnce" as "atOnce" | "reboots",
    members: [1n, 2n] as readonly bigint[],
  };
  const remove = (call: string, id: bigint): Promise<void> => {
    machine.members = machine.members.filter((member) => member !== id);
    return Promise.resolve(void calls.push(call));
  };
  const talos: ConfigPort = {
    ...HEALTHY_TALOS,
    reboot: () => Promise.resolve(void calls.push("reboot")),
    readDisks: () => Promise.resolve([]),
    readConfiguration: (_target, options) =>
      options?.onNewConnection && !machine.acceptsConnections
        ? Promise.reject(new CodedError("deadlineExceeded", "no connection"))
        : Promise.resolve(machine.config),
    tryConfiguration: () => Promise.resolve(machine.effect),
    applyConfiguration: (_target, config, options) => {
      calls.push(options?.trialMs === undefined ? "apply" : "try");
      if (!machine.isDeaf) machine.config = new TextDecoder().decode(config);
      return machine.isMute || machine.isDeaf
        ? Promise.reject(new CodedError("unavailable", "the answer is lost"))
        : Promise.resolve(machine.effect);
    },
    reset: () => Promise.resolve(void calls.push("reset")),
    etcdLeave: () => remove("leave", 2n),
    etcdMembers: () => Promise.resolve(machine.members.map(memberOf)),
    etcdStatus: ({ machineId }) =>
      machineId !== ID || machine.hasEtcd
        ? Promise.resolve({
          memberId: machineId === ID ? 2n : 1n,
          leader: 1n,
          isLearner: false,
          errors: [],
        })
        : Promise.reject(new CodedError("unavailable", "etcd does not run")),
    etcdRemoveMember: (_target, id) => remove(`remove ${id}`, id),
  };
  const kubernetes = {
    ...HEALTHY_KUBERNETES,
    setUnschedulable: () => Promise.resolve(),
    listLeavingPods: () => Promise.resolve([]),
    evict: () => Promise.resolve({ kind: "evicted" } as const),
    deleteNode: () => Promise.resolve(true),
  };
  const controller = clusterMachineConfigStatusController({
    talos,
    kubernetes,
    clock: systemClock,
  });
  const harness = startHarness(
    controller,
    ...disruptionControllers({ talos, kubernetes, clock: systemClock }),
    ...others,
  );
  return { calls, machine, harness };
}

export async function createMachine(
  harness: Harness,
  labels: Readonly<Record<string, string>> = {},
): Promise<void> {
  await harness.create(Link, ID, { nodePublicKey: "boot-1" });
  await harness.create(Machine, ID, { managementAddress: "fdae::2", connected: true });
  await harness.create(TalosSessionStatus, ID, { connected: true, boot: "boot-1" });
  await harness.create(
    TalosMachineStatus,
    `${ID}/machine`,
    { stage: Stage.MACHINE_STAGE_MAINTENANCE },
    { labels: { [LABEL_CACHED_MACHINE]: ID } },
  );
  await harness.create(ClusterMachine, ID, {}, { labels });
  await harness.create(ClusterMachineConfig, ID, { data: new TextEncoder().encode(CONFIG) });
}

export async function enterStage(harness: Harness, boot: string, stage: Stage): Promise<void> {
  await harness.update(Link, ID, { nodePublicKey: boot });
  await harness.update(TalosMachineStatus, `${ID}/machine`, { stage });
  // Only a machine that runs its configuration takes the cluster's credentials.
  const labels = stage === Stage.MACHINE_STAGE_MAINTENANCE ? {} : { [LABEL_CLUSTER]: "c" };
  await harness.update(TalosSessionStatus, ID, { connected: true, boot }, { labels });
}
