// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Saves the disks of a lab's machines in its state directory. Without the node tokens on these
 * disks, the server would reject the machines after a restart of the lab.
 *
 * @module
 */

import { join } from "node:path";
import { ifExists } from "../../lib/base/errors.ts";
import { writeAtomicallySync } from "../../lib/base/atomic_write.ts";
import type { FleetThread } from "../../lab/fleet/thread.ts";

/**
 * The minimum time between two writes, in ms. A killed lab loses only the changes of this period.
 */
const WRITE_INTERVAL_MS = 500;

/** Reads the saved disks of the lab's machines. Returns `undefined` if none were saved yet. */
export function readSavedDisks(directory: string): Promise<string | undefined> {
  return ifExists(Deno.readTextFile(pathIn(directory)));
}

/** Saves the machines' disks after each change, and once more when `stop` is called. */
export function persistDisks(
  directory: string,
  fleet: Pick<FleetThread, "memory" | "onChange">,
): { stop(): Promise<void> } {
  let written = "";
  let timer: ReturnType<typeof setTimeout> | undefined;
  let writing = Promise.resolve();
  const write = async (): Promise<void> => {
    timer = undefined;
    const text = await fleet.memory();
    if (text === written) return;
    writeAtomicallySync([[pathIn(directory), text]]);
    written = text;
  };
  const unsubscribe = fleet.onChange(() => {
    timer ??= setTimeout(() => writing = writing.then(write), WRITE_INTERVAL_MS);
  });
  return {
    stop: async () => {
      unsubscribe();
      clearTimeout(timer);
      await writing;
      await write();
    },
  };
}

function pathIn(directory: string): string {
  return join(directory, "machines.json");
}
