// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the services that keep a machine from finishing its boot. @module */

import type { ServiceInfo } from "../proto/gen/talos/machine_pb.ts";
import type { Deadline } from "./components.ts";
import { readMembershipStatus } from "./etcd_membership_status.ts";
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

/**
 * Lists the services that are not up. Only running ones have a resource. Talos 1.15 does not list etcd
 * before it has joined, and has the reason in its membership status.
 */
export async function readPendingServices(
  { machine, state }: Pick<TalosSession, "machine" | "state">,
  deadline: Deadline,
): Promise<PendingService[]> {
  const { messages } = await machine.serviceList({}, deadline);
  const services = messages[0]?.services ?? [];
  const pending = services.filter((service) => !isUp(service))
    .map(({ id, state, events }) => ({ id, message: events?.events.at(-1)?.msg || state }));
  if (services.some(({ id }) => id === "etcd")) return pending;
  const { error = "" } = await readMembershipStatus(state, deadline) ?? {};
  return error === "" ? pending : [...pending, { id: "etcd", message: error }];
}
