// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides which waiting changes cannot be left out of a machine's next configuration. @module */

import { peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { AppliedPatches } from "../../resources/config/config_rollback.ts";
import { isUnfinished } from "../../resources/rollout/machine_rollouts.ts";
import { kindOfChange, patchOfChange, type RecordedRollout } from "./recorded_rollouts.ts";

/** Whether a waiting patch can be left out of its machines' configurations, which needs their running patches. */
export function canLeaveOut(state: StateView, { records }: RecordedRollout): boolean {
  return [...records].filter(([, record]) => isUnfinished(record)).every(([machine]) => {
    const { pending, passed } = peekResource(state, AppliedPatches, machine)?.spec ?? {};
    return (pending ?? passed) !== undefined;
  });
}

/** Whether a waiting change is part of any next configuration of one of these machines. */
export function goesAlong(
  state: StateView,
  rollout: RecordedRollout,
  machines: ReadonlySet<string>,
): boolean {
  const { change, records } = rollout;
  const isWaiting = [...records].some(([id, record]) =>
    machines.has(id) && isUnfinished(record) && !record.received
  );
  return kindOfChange(change) === "config" && isWaiting &&
    (patchOfChange(change) === "" || !canLeaveOut(state, rollout));
}
