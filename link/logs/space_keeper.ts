// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes the machine store give up disk space, and drops the records that find no room. @module */

import type { Clock } from "../../lib/base/clock.ts";
import type { Expendable } from "../../lib/base/disk.ts";
import { type Logger, silentLogger } from "../../lib/base/log.ts";
import { nextTick } from "../../lib/base/tick.ts";
import type { MachineFile } from "./machine_file.ts";

interface SpaceOptions {
  readonly clock: Clock;
  readonly log?: Logger;
  readonly closing: AbortSignal;
  readonly onRemoved: (cause: "diskSpace", count: number) => void;
}

interface SpaceKeeper extends Expendable {
  isStoring(): boolean;
  /** Runs a write, and returns whether its records were stored. Machines would resend them forever. */
  unlessFull(records: number, write: () => Promise<void>): Promise<boolean>;
}

/** After a failed write, records are dropped without an attempt for this long, in ms. */
const RETRY_MS = 5_000;

/** The bytes that one transaction deletes. A smaller file is not worth emptying. */
const STEP_BYTES = 512 << 10;

/** Creates the keeper of one file. */
export function createSpaceKeeper(file: MachineFile, options: SpaceOptions): SpaceKeeper {
  const { clock, log = silentLogger, closing, onRemoved } = options;
  let isPaused = false;
  let failedMs: number | undefined;
  const isStoring = (): boolean =>
    !isPaused && Math.abs(clock.nowMs() - (failedMs ?? -Infinity)) >= RETRY_MS;
  const shrinkTo = async (bytes: number): Promise<void> => {
    try {
      while (!closing.aborted && file.sizeBytes() > bytes) {
        const count = file.shrink(STEP_BYTES);
        if (count === 0) return;
        onRemoved("diskSpace", count);
        await nextTick();
      }
    } catch {
      if (!closing.aborted) onRemoved("diskSpace", file.clear());
    }
  };
  return {
    isStoring,
    async giveWay(bytes) {
      isPaused = bytes > 0;
      if (isPaused) await shrinkTo(Math.max(STEP_BYTES, file.sizeBytes() - bytes));
    },
    async unlessFull(records, write) {
      const isStored = isStoring() && await write().then(() => true, (error) => {
        if (failedMs === undefined) log.error("machine logs and events are not stored", { error });
        failedMs = clock.nowMs();
        return false;
      });
      if (isStored) failedMs = undefined;
      else onRemoved("diskSpace", records);
      return isStored;
    },
  };
}
