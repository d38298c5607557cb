// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts many emulated machines in one thread. They share a `World`, so they can form clusters.
 *
 * @module
 */

import type { Logger } from "../../lib/base/log.ts";
import { clustersOf, decodeMemory, EMPTY_SAVED_FLEET, encodeMemory } from "./memory.ts";
import { type Hardware, hardwareOf } from "../hardware.ts";
import type { RealKubernetes } from "../kubernetes/real/programs.ts";
import { type EmulatedMachine, type MachineView, startMachine } from "../machine.ts";
import type { MachineOptions } from "../machine_options.ts";
import { createSignal } from "../signal.ts";
import { createWorld, type World } from "../world.ts";

export interface FleetOptions extends
  Pick<
    MachineOptions,
    | "kernelArgs"
    | "imageArgs"
    | "talosVersion"
    | "schematic"
    | "extensions"
    | "pace"
    | "startsOff"
    | "quirks"
    | "latencyMs"
    | "bindAddress"
    | "bindUdp"
  > {
  readonly count: number;
  /** Replaces parts of every machine's hardware. */
  readonly hardware?: Partial<Hardware>;
  /** Fleets of the same seed have the same UUIDs; `lab` when absent. */
  readonly seed?: string;
  /** The result of {@linkcode Fleet.memory} from an earlier run. */
  readonly memory?: string;
  /** If set, control planes run real Kubernetes binaries instead of the emulated API. */
  readonly kubernetes?: RealKubernetes | undefined;
}

/** A running fleet. */
export interface Fleet {
  /** The machines, ordered by index. */
  readonly machines: readonly EmulatedMachine[];
  readonly world: World;
  find(uuid: string): EmulatedMachine | undefined;
  views(): MachineView[];
  /** Serializes the machines' disks and the etcd members. */
  memory(): string;
  /** Resolves when the fleet satisfies the condition. */
  until(condition: (views: MachineView[]) => boolean, signal?: AbortSignal): Promise<void>;
  /** Calls back after every change of any machine until the returned function is called. */
  onChange(listener: () => void): () => void;
  close(): Promise<void>;
}

/** The default seed for the machines' hardware. */
export const DEFAULT_SEED = "lab";

/** Starts a fleet; its machines boot in the background. */
export function startFleet(
  { count, seed = DEFAULT_SEED, memory, kubernetes, ...machine }: FleetOptions,
  options: { readonly log?: Logger } = {},
): Fleet {
  const { disks, clusters } = memory === undefined ? EMPTY_SAVED_FLEET : decodeMemory(memory);
  const world = createWorld(Date.now, kubernetes);
  for (const [id, members] of clusters) world.cluster(id).etcd.restore(members);
  const changed = createSignal();
  const machines = Array.from({ length: count }, (_, index) => {
    const hardware = hardwareOf(seed, index + 1, machine.hardware);
    const disk = disks.get(hardware.uuid);
    const started = startMachine({
      ...machine,
      ...options,
      ...(disk === undefined ? {} : { disk }),
      hardware,
      world,
    });
    started.onChange(() => changed.fire());
    return started;
  });
  const views = (): MachineView[] => machines.map((each) => each.view());
  return {
    machines,
    world,
    find: (uuid) => machines.find((each) => each.uuid === uuid),
    views,
    memory: () =>
      encodeMemory({
        disks: new Map(machines.map(({ uuid, disk }) => [uuid, disk])),
        clusters: clustersOf(world),
      }),
    until: (condition, signal) => changed.until(() => condition(views()), signal),
    onChange: (listener) => changed.subscribe(listener),
    close: async () => void await Promise.all(machines.map((each) => each.close())),
  };
}
