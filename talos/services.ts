// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the services that keep a machine from finishing its boot. @module */

import type { ServiceInfo } from "../proto/gen/talos/machine_pb.ts";
import type { Deadline } from "./components.ts";
import type { TalosSession } from "./session.ts";

/** A service that is not up. */
export interface PendingService {
  readonly id: string;
  /** Its last event, such as `Waiting for extension service config`. */
  readonly message: string;
}

/** A service without a health check has an unknown health for good. */
function isUp({ state, health }: ServiceInfo): boolean {
  return state === "Running"
    ? health === undefined || health.healthy || health.unknown
    : state === "Finished" || state === "Skipped";
}

/** Lists the services for which Talos's boot sequence waits. Only running ones have a resource. */
export async function readPendingServices(
  machine: Pick<TalosSession["machine"], "serviceList">,
  deadline: Deadline,
): Promise<PendingService[]> {
  const { messages } = await machine.serviceList({}, deadline);
  return (messages[0]?.services ?? []).filter((service) => !isUp(service))
    .map(({ id, state, events }) => ({ id, message: events?.events.at(-1)?.msg || state }));
}
