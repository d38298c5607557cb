// SPDX-License-Identifier: AGPL-3.0-or-later

/** An infrastructure provider that makes a machine for each request, and destroys it with the request. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import { draftOf, listResources, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { MachineRequestStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import {
  LABEL_INFRA_PROVIDER_ID,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
} from "../../../resources/labels.ts";
import {
  MachineRequest,
  MachineRequestStatus,
} from "../../../resources/provider/machine_request.ts";
import type { Machine } from "../world/machine.ts";
import type { Oracle } from "./oracle.ts";
import type { World } from "../world/world.ts";

/** The ID of the provider, and its finalizer. */
export const PROVIDER = "cloud";

type Request = Resource<typeof MachineRequest>;

/** Handles some of the requests that are new, or that only the provider's finalizer still holds. */
export async function runProvider(world: World, oracle: Oracle): Promise<void> {
  for (const request of listResources(world.state, MachineRequest)) {
    const { id, phase, finalizers } = request.metadata;
    const machine = world.machines.findLast(({ origin }) => origin[LABEL_MACHINE_REQUEST] === id);
    // A restore can bring a request back as new, after its machine was made and destroyed.
    const isNew = machine === undefined || (machine.isDead && !finalizers.includes(PROVIDER));
    if (phase === "running" && isNew && world.chance.happens(0.3)) {
      return await provision(world, request, world.addMachine(request.spec.talosVersion));
    }
    if (phase === "running" || String(finalizers) !== PROVIDER || machine === undefined) continue;
    oracle.judgeDestruction(machine);
    machine.destroy();
    await setFinalizers(world, request, []);
    return await removeResource(world.state, MachineRequestStatus, id);
  }
}

/** Makes a machine the one of a request. */
export async function provision(world: World, request: Request, machine: Machine): Promise<void> {
  const { id, labels, finalizers } = request.metadata;
  world.record("provider: create", machine.id);

  machine.origin = {
    [LABEL_INFRA_PROVIDER_ID]: PROVIDER,
    [LABEL_MACHINE_REQUEST]: id,
    [LABEL_MACHINE_REQUEST_SET]: labels[LABEL_MACHINE_REQUEST_SET] ?? "",
  };
  await setFinalizers(world, request, [...finalizers, PROVIDER]);
  const spec = { id: machine.id, stage: Stage.PROVISIONED };
  await putResource(world.state, MachineRequestStatus, { id, labels, spec });
}

async function setFinalizers(
  { state }: World,
  request: Request,
  finalizers: string[],
): Promise<void> {
  const { metadata } = request;
  await state.update(draftOf(MachineRequest, { ...metadata, finalizers }, request), {
    owner: metadata.owner,
  });
}
