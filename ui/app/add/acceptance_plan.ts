// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the acceptance or the rejection of machines that a static provider has discovered. @module */

import { create } from "@bufbuild/protobuf";
import { InfraMachineConfigSpec_AcceptanceStatus as Acceptance } from "../../../proto/gen/omni/specs_pb.ts";
import { InfraMachineConfig } from "../../../resources/provider/infra_machine.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { creation, update } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";

/** The provider wipes the machines that are accepted. */
export async function decisionPlan(
  api: Api,
  ids: readonly string[],
  isAccepted: boolean,
): Promise<Plan> {
  const acceptanceStatus = isAccepted ? Acceptance.ACCEPTED : Acceptance.REJECTED;
  const steps = await Promise.all(ids.map(async (id) => {
    const stored = await api.find(InfraMachineConfig, id);
    const spec = { ...stored?.spec ?? create(InfraMachineConfig.schema), acceptanceStatus };
    return stored
      ? update(InfraMachineConfig, stored, { spec })
      : creation(InfraMachineConfig, id, { spec });
  }));
  const all = { steps, count: ids.length, independent: true } as const;
  return isAccepted
    ? {
      ...all,
      weight: "dataLoss",
      name: "wipe",
      notes: ["The provider wipes all disks of each machine, and then offers it to clusters."],
      command: ctl("provider", "accept", "--wipe", ...ids),
    }
    : {
      ...all,
      notes: [
        `The provider does not manage these machines, which boot from their own disks: ${
          ids.join(", ")
        }`,
      ],
      command: ctl("provider", "reject", ...ids),
    };
}
