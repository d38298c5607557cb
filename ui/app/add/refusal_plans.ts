// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans the actions that admit a refused machine. @module */

import {
  MachineReadmission,
  MachineRevocation,
  SharedUUID,
} from "../../../resources/link/admission.ts";
import { Link as MachineLink } from "../../../resources/link/link.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import type { Api } from "../../core/connection/api.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call, creation, put, removal } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { capitalize } from "../../core/text/format.ts";

/** Admits the next machine with this UUID. */
export async function readmitPlan(api: Api, id: string): Promise<Plan> {
  const [revocation, link, earlier] = await Promise.all([
    api.find(MachineRevocation, id),
    api.find(MachineLink, id),
    api.find(MachineReadmission, id),
  ]);
  return {
    steps: [
      ...revocation ? [removal(MachineRevocation, revocation)] : [],
      // Replace an existing readmission, which would expire sooner.
      ...earlier ? [removal(MachineReadmission, earlier)] : [],
      ...link ? [creation(MachineReadmission, id, { spec: {} })] : [],
    ],
    notes: link
      ? [
        "The next machine that joins with this UUID within an hour is admitted once. If the UUID belongs to a cluster, that machine receives the cluster's secrets.",
        ...revocation ? ["Reboot the revoked machine first."] : [],
      ]
      : ["The machine joins as a new machine on its next attempt."],
    command: ctl("machine", "readmit", id),
  };
}

/** Gives each further machine with this UUID a new one. */
export async function splitPlan(api: Api, id: string): Promise<Plan> {
  return {
    steps: [await put(api, SharedUUID, id, { spec: {} })],
    notes: [
      "Each additional machine with this UUID is assigned a new UUID on its next join request.",
    ],
    command: ctl("machine", "split", id),
  };
}

/** Confirms the new UUID of a member. */
export async function readmitAsPlan(api: Api, machine: string): Promise<Plan> {
  const link = await api.find(MachineLink, machine);
  const request = { machine, uuid: link?.spec.claimants.at(-1)?.uuid ?? machine };
  const ask = (dryRun: boolean) =>
    api.client(MachineOperationService).readmitAs({ ...request, dryRun });
  return {
    steps: [call(`Readmit ${machine} as ${request.uuid}`, async () => void await ask(false))],
    notes: (await ask(true)).effects.map((effect) => `${capitalize(effect)}.`),
    command: ctl("machine", "readmit", machine, "--as", request.uuid),
  };
}
