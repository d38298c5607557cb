// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The installed Talos versions and the Nodes of simulated machines, as the upgrade controller calls
 * them.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { UpgradePorts } from "../../controllers/lifecycle/upgrade/upgrade_calls.ts";
import type { Eviction } from "../../adapters/kubernetes/api.ts";
import { readNode, readPod } from "../../adapters/kubernetes/objects.ts";
import { talosMinor } from "../../lib/lang/version.ts";
import type { TalosTarget } from "../../talos/target.ts";
import type { UpgradeCallResult } from "../../talos/upgrade.ts";
import type { Fleet } from "./fleet.ts";
import { FleetMachine } from "./fleet_machine.ts";
import type { DrainPort } from "../../controllers/rollout/disruption/drain.ts";

/** Versions with which a machine rolls back, stays unhealthy, or fails to install. */
export const [CRASHING, UNHEALTHY, REFUSED] = ["1.13.1", "1.13.2", "1.13.3"] as const;

/** The Talos versions and the Node state of a machine. */
export interface System {
  running: string;
  /** The version that boots next. */
  written: string;
  isClosed: boolean;
  pods: number;
  /** The number of rollbacks from a crashing version. */
  crashes: number;
}

/** Gives each machine a system. */
export function installSystems(fleet: Fleet, version: string): (id: string) => System {
  const systems = new Map(fleet.machines.map((machine) => {
    const system = { running: version, written: version, isClosed: false, pods: 2, crashes: 0 };
    machine.onBoot = () => {
      if (system.written === CRASHING) {
        system.crashes += 1;
        system.written = system.running;
      }
      system.running = system.written;
      return system.running !== UNHEALTHY;
    };
    return [machine.id, system];
  }));
  return (id) => {
    const system = systems.get(id);
    if (system === undefined) throw new TypeError(`There is no machine ${id}`);
    return system;
  };
}

function unexpected(): Promise<never> {
  return Promise.reject(new TypeError("The simulation does not expect an etcd downgrade"));
}

/** @param heard Called for each call that takes effect, before the server gets the response. */
export function upgradePorts(
  fleet: Fleet,
  systemOf: (id: string) => System,
  heard: (call: string) => void,
): UpgradePorts & { readonly kubernetes: Partial<DrainPort> } {
  const onMachine = async <T>(
    name: string,
    target: TalosTarget,
    run: (machine: FleetMachine, system: System) => T,
  ): Promise<T> => {
    const machine = fleet.machineOf(target);
    return await machine.call(() => {
      fleet.note(`${machine.id}: ${name}`);
      heard(name);
      return run(machine, systemOf(machine.id));
    });
  };
  const onCluster = async <T>(name: string, run: () => T): Promise<T> => {
    await fleet.clock.sleep(fleet.chance.below(100));
    const result = run();
    heard(name);
    if (fleet.chance.happens(fleet.faultRate)) {
      throw new CodedError("unavailable", "The answer is lost");
    }
    return result;
  };
  return {
    clock: fleet.clock,
    lastLogLines: () => Promise.resolve([]),
    talos: {
      pullInstaller: (target) => onMachine("pull", target, () => {}),
      dropFallback: (target) => onMachine("drop", target, () => {}),
      // All simulated Talos versions ship the same etcd minor version.
      etcdStorageVersion: unexpected,
      enableEtcdDowngrade: unexpected,
      cancelEtcdDowngrade: unexpected,
      bootNewSystem: (target) => onMachine("reboot", target, (machine) => void machine.reboot()),
      replaceSystem: (target, { image }) =>
        onMachine("install", target, (machine, system): UpgradeCallResult => {
          if (machine.isReady && !machine.isDown && system.pods > 0) {
            fleet.violate(`${machine.id} is not drained`);
          }
          if (image === REFUSED) return { kind: "refused", words: "no space left" };
          system.written = image;
          if (talosMinor(system.running) >= 13) return { kind: "installed" };
          void machine.reboot();
          return { kind: "reboots" };
        }),
    },
    kubernetes: {
      listNodes: () =>
        onCluster(
          "inspect",
          () =>
            fleet.machines.map(({ id }) =>
              readNode({ metadata: { name: id }, spec: { unschedulable: systemOf(id).isClosed } })
            ),
        ),
      setUnschedulable: (_cluster, id, isClosed) =>
        onCluster(isClosed ? "cordon" : "uncordon", () => {
          systemOf(id).isClosed = isClosed;
          if (!isClosed) systemOf(id).pods = 2;
        }),
      listLeavingPods: (_cluster, nodeName) =>
        Promise.resolve(
          Array.from({ length: systemOf(nodeName).pods }, () => readPod({ spec: { nodeName } })),
        ),
      evict: (_cluster, { node }) =>
        onCluster("evict", (): Eviction => {
          if (fleet.chance.happens(0.2)) {
            return { kind: "blocked", budget: "db", reason: "", retryAfterMs: 0 };
          }
          systemOf(node).pods -= 1;
          return { kind: "evicted" };
        }),
    },
  };
}
