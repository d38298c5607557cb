// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the check of each machine: at the restore, or when one joins that the backup has never seen. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { allocationKey } from "../../controllers/machines/inventory/static_machine.ts";
import { allFinished } from "../../lib/base/awaitable.ts";
import { instantMs } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  peekResource,
  putResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import {
  MachineRestoreCheck,
  RestoreCheck,
  ServerRestore,
} from "../../resources/backup/restore_check.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { Link } from "../../resources/link/link.ts";
import { Machine } from "../../resources/machine/machine.ts";

const ID = "current";

/** A restored server asks each new machine where it runs for at least this long. @limit Clusters */
const EXPECTING_MS = 24 * 60 * 60_000;

/** Starts the check of every machine that the restored state names. */
export async function beginMachineChecks(state: StateCore, nowMs: number): Promise<void> {
  const named = [Link, Machine, MachineSetNode].flatMap((type) => state.snapshot(type));
  const machines = [...new Set(named.map(({ metadata }) => metadata.id))];
  await putResource(state, ServerRestore, {
    id: ID,
    spec: { time: timestampFromMs(nowMs), machines },
  });
  await allFinished(machines.map((id) => {
    const node = peekResource(state, MachineSetNode, id)?.metadata;
    return putResource(state, MachineRestoreCheck, {
      id,
      spec: { allocation: node ? allocationKey(node) : "" },
    });
  }));
}

/** Starts the checks of the machines that have joined since, and returns the delay before the next call. */
export async function checkNewMachines(
  state: StateCore,
  nowMs: number,
): Promise<number | undefined> {
  const restore = peekResource(state, ServerRestore, ID);
  if (restore === undefined) return;
  const isOld = nowMs - instantMs(restore.spec.time) >= EXPECTING_MS;
  if (isOld && state.snapshot(RestoreCheck).length === 0) {
    return void await removeResource(state, ServerRestore, ID);
  }
  const known = new Set(restore.spec.machines);
  const joined = state.snapshot(Link).map(({ metadata }) => metadata.id).filter((id) =>
    !known.has(id)
  );
  for (const id of joined) {
    if (peekResource(state, MachineSetNode, id) ?? peekResource(state, MachineRestoreCheck, id)) {
      continue;
    }
    await putResource(state, MachineRestoreCheck, { id, spec: {} });
  }
  if (joined.length > 0) {
    await replaceResource(state, ServerRestore, restore, {
      spec: { ...restore.spec, machines: [...known, ...joined] },
    });
  }
  return EXPECTING_MS;
}
