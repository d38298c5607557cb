// SPDX-License-Identifier: AGPL-3.0-or-later

import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import {
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { DisruptionRequest, MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { type Migration, rewrite } from "./migration.ts";

/** Gives a rollout slot to each requested reboot that a release before 0.5.0 has begun without one. */
export const rebootSlots: Migration = {
  name: "requested reboots",
  run: async (state) => {
    const running = listResources(state, MachineDisruption).filter(({ metadata, spec }) => {
      const request = peekResource(state, DisruptionRequest, metadata.id);
      return request?.metadata.phase === "running" && request.spec.purpose === Purpose.REBOOT &&
        spec.tickets.includes(request.spec.ticket) && spec.step !== Step.QUEUED &&
        spec.rebootSlot === RebootSlot.UNSPECIFIED;
    }).map(({ metadata }) => metadata);
    const bySet = Map.groupBy(running, ({ labels }) => labels[LABEL_MACHINE_SET]);
    await rewrite(state, MachineSetSlots, ({ metadata, spec }) => {
      const added = bySet.get(metadata.id)?.map(({ id }) => id) ?? [];
      return { spec: { ...spec, reboots: [...new Set([...spec.reboots, ...added])].sort() } };
    }, ({ id }) => bySet.has(id));
    const ids = new Set(running.map(({ id }) => id));
    return await rewrite(
      state,
      MachineDisruption,
      ({ spec }) => ({ spec: { ...spec, rebootSlot: RebootSlot.HELD } }),
      ({ id }) => ids.has(id),
    );
  },
};
