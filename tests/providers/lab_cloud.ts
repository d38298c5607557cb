// SPDX-License-Identifier: AGPL-3.0-or-later

/** A fake cloud that provisions emulated lab machines. @module */

import { emptyDisk } from "../../lab/disk.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { readSchematic } from "../../lab/images/schematic.ts";
import { type EmulatedMachine, startMachine } from "../../lab/machine.ts";
import { readMachineConfig } from "../../lab/machine_config.ts";
import type { MachineOptions } from "../../lab/machine_options.ts";
import { createWorld } from "../../lab/world.ts";

/** The clone of a vSphere template has Talos installed, and only its user data names the server. */
function cloneOf(version: string, userData: string): MachineOptions {
  const { id: schematic, text: schematicText } = readSchematic("");
  const installation = { disk: "/dev/vda", image: "", version, schematic, schematicText };
  return { kernelArgs: "", platform: "vmware", userData, disk: { ...emptyDisk(), installation } };
}

/**
 * Like a hypervisor with slots, it gives a new machine the first free UUID and new MAC addresses.
 */
export class LabCloud implements AsyncDisposable {
  readonly machines = new Map<string, EmulatedMachine>();
  /** The number of machines created so far. */
  made = 0;
  /** The machines that were destroyed while they still had a cluster's configuration. */
  readonly destroyedInUse: string[] = [];
  /** If not empty, creating a machine fails with this message. */
  outage = "";
  /** The Talos version of the machines that are cloned. */
  templateVersion = "v1.12.11";
  readonly #world = createWorld(Date.now);

  readonly answers = {
    /** @param join Kernel arguments for boot media, or configuration documents for a clone. */
    create: (name: string, join: string): string => {
      if (this.outage !== "") throw new Error(this.outage);
      return (this.machines.get(name) ?? this.#make(name, join)).uuid;
    },
    start: (name: string): void => this.machines.get(name)?.powerOn(),
    destroy: async (name: string): Promise<void> => {
      const machine = this.machines.get(name);
      // After a reset, a clone runs with its user data again.
      if (machine?.config && readMachineConfig(machine.config).isComplete) {
        this.destroyedInUse.push(name);
      }
      await machine?.close();
      this.machines.delete(name);
    },
  };

  #make(name: string, join: string): EmulatedMachine {
    const taken = new Set(this.machines.values().map(({ uuid }) => uuid));
    let slot = 1;
    while (taken.has(hardwareOf("slot", slot).uuid)) slot++;
    const hardware = hardwareOf(name, ++this.made, { uuid: hardwareOf("slot", slot).uuid });
    const machine = startMachine({
      ...join.startsWith("apiVersion:")
        ? cloneOf(this.templateVersion, join)
        : { kernelArgs: join },
      hardware,
      world: this.#world,
      startsOff: true,
      bindAddress: "127.0.0.1",
    });
    this.machines.set(name, machine);
    return machine;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.machines.values().map((machine) => machine.close()));
  }
}
