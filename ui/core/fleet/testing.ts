// SPDX-License-Identifier: AGPL-3.0-or-later

/** Test helpers: machine rows and seeded random inputs. @module */

import { seededRandom } from "../../../lib/base/testing_random.ts";
import type { MachineRow } from "./row.ts";

/** Returns a healthy worker with the given overrides. */
export function rowOf(name: string, more: Partial<MachineRow> = {}): MachineRow {
  return {
    id: `id-${name}`,
    name,
    cluster: "prod",
    set: "prod-workers",
    role: "worker",
    state: "running",
    stage: "ready",
    reason: "",
    sinceMs: 0,
    talos: "1.13.2",
    targetTalos: "",
    provider: "",
    addresses: "",
    serial: "",
    isConnected: true,
    isReady: true,
    isLocked: false,
    isReplacing: false,
    isRemovalCancelable: false,
    isAvailable: false,
    cordon: "",
    isRebootRequested: false,
    isInRollout: false,
    isOutOfService: false,
    ...more,
    labels: Object.assign(Object.create(null), more.labels),
  };
}

/** Returns a random integer from 0 to `sides - 1`. */
type Roll = (sides: number) => number;

/** Checks a property for the seeds from 1 on; a failure names its seed. */
export async function forSeeds(seeds: number, check: (roll: Roll) => unknown): Promise<void> {
  for (let seed = 1; seed <= seeds; seed++) {
    const random = seededRandom(seed);
    try {
      await check((sides) => Math.floor(random() * sides));
    } catch (cause) {
      throw new Error(`Fails with seed ${seed}`, { cause });
    }
  }
}

const SIGNS = [..."abn1 '\"\\$*!,:;=<>#~-é😀\n\r\t\x1b\u202e\u2066\u2028\u{e0041}"];

/** Returns a short random text of characters that are special in shells, filters or terminals. */
export function awkwardText(roll: Roll): string {
  return Array.from({ length: roll(10) }, () => SIGNS[roll(SIGNS.length)]).join("");
}
