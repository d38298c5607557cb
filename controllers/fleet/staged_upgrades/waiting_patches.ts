// SPDX-License-Identifier: AGPL-3.0-or-later

/** Recognizes the waiting patches that a staged patch with `now` overtakes. @module */

import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { AppliedPatches } from "../../../resources/config/config_rollback.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { isUnfinished } from "../../../resources/rollout/machine_rollouts.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { hashConfig } from "../../config/config_hash.ts";
import { kindOfChange, patchOfChange } from "../../shared/recorded_rollouts.ts";

/**
 * Whether a machine lacks only other patches, which have not started and can be left out.
 *
 * @param own The ID of the staged patch, once that is written.
 */
export function lacksOnlyOtherPatches(
  state: StateView,
  machine: string,
  own: string | undefined,
): boolean {
  const { pending, passed } = peekResource(state, AppliedPatches, machine)?.spec ?? {};
  const data = peekResource(state, ClusterMachineConfig, machine)?.spec.data;
  if (data === undefined || (pending ?? passed) === undefined) return false;
  const { rollouts = [] } = peekResource(state, MachineRolloutStatus, machine)?.spec ?? {};
  const lacking = rollouts.filter((record) =>
    isUnfinished(record) && kindOfChange(record.change) === "config"
  );
  const isOtherWaitingPatch = ({ change, phase }: MachineRollout): boolean =>
    phase === Phase.QUEUED && !["", own].includes(patchOfChange(change));
  // Records of an earlier configuration may not have the staged patch yet.
  const sha256 = hashConfig(data, peekResource(state, ClusterMachineConfigStatus, machine)?.spec);
  const areCurrent = lacking.some(({ configSha256 }) => configSha256 === sha256);
  return areCurrent && lacking.every(isOtherWaitingPatch);
}
