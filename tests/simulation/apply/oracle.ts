// SPDX-License-Identifier: AGPL-3.0-or-later

/** Judges the exit of `batuta apply` by the simulated world alone. @module */

import { isDown } from "../rollouts/availability.ts";
import type { Config } from "../world/configs.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import type { ApiObjects } from "./api_objects.ts";
import { type Files, talosOfFile } from "./files.ts";
import { needsReboot } from "../world/configs.ts";

/** The configuration with which each machine has last booted. */
export class Boots {
  readonly #last = new Map<Machine, { readonly boots: number; readonly config?: Config }>();

  /** Call it in every step. */
  observe({ machines }: World): void {
    for (const machine of machines) {
      const { boots, config } = machine;
      if (config && this.#last.get(machine)?.boots !== boots) {
        this.#last.set(machine, { boots, config });
      }
    }
  }

  owesReboot(machine: Machine): boolean {
    const { config } = machine;
    return config !== undefined && needsReboot(this.#last.get(machine)?.config, config);
  }
}

/** Why exit code 0 would be false now. */
export function listUnfinished(
  world: World,
  objects: ApiObjects,
  boots: Boots,
  files: Files,
): string[] {
  const found = [...files].flatMap(([machine, text]) => {
    const { id, config, stored, version, nodeName } = machine;
    const node = world.nodes.get(id);
    const faults = {
      "does not run its file": config?.text !== text,
      "does not store its file": stored?.text !== text,
      "runs another Talos": version !== (talosOfFile(text) ?? version),
      "runs other extensions": !text.includes(machine.schematic),
      "owes a reboot": boots.owesReboot(machine),
      "is not healthy": isDown(machine) || machine.isGoingDown || node?.lacksNetwork,
      "is cordoned": node?.isCordoned,
      "has a taint": objects.taints.get(nodeName)?.length,
      "has a mark": Object.keys(objects.annotations.get(nodeName) ?? {}).length,
    };
    return Object.entries(faults).flatMap(([fault, isFound]) => isFound ? `${id} ${fault}` : []);
  });
  return [
    ...found,
    ...objects.lease?.holder ? ["the Lease is held"] : [],
    ...world.probePods.size > 0 ? ["a probe pod is left"] : [],
  ];
}

/** The cordons and taints that no line of the output names with their node. */
export function listUnnamed(world: World, objects: ApiObjects, lines: readonly string[]): string[] {
  return [...world.nodes.values()].flatMap(
    ({ machine: { id, hostname, nodeName }, isCordoned }) => {
      const left = [
        ...isCordoned ? ["cordon"] : [],
        ...objects.taints.get(nodeName)?.length ? ["taint"] : [],
      ];
      // The log of the rollout has such lines too, so only what follows it counts.
      const last = lines.slice(Math.max(
        0,
        lines.findLastIndex((line) => /^\d\d:\d\d/.test(line)) + 1,
      ));
      return left.filter((word) =>
        !last.some((line) =>
          line.includes(word) && [hostname, nodeName].some((name) => line.includes(name))
        )
      ).map((word) => `${id} keeps a ${word} that the output does not name`);
    },
  );
}
