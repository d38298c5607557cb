// SPDX-License-Identifier: AGPL-3.0-or-later

/** The calls of the machine API that list, start and stop services. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../base/errors.ts";
import type { MachineService } from "../proto/gen/talos/machine_pb.ts";
import type { Handlers } from "../rpc/grpc/service.ts";
import { type Boot, clusterIdOf, type ServiceStatus } from "./boot.ts";
import { setService } from "./status.ts";

type Operation = "start" | "stop" | "restart";

/** The services that let a client do this to them; etcd never does. */
const WILLING: Readonly<Record<Operation, readonly string[]>> = {
  start: ["kubelet"],
  stop: [],
  restart: ["kubelet"],
};

/** All that a service went through, oldest first. */
export function serviceHistory(boot: Boot, id: string): ServiceStatus[] {
  const history = [];
  for (let at = boot.services.get(id); at !== undefined; at = at.previous) history.push(at);
  return history.reverse();
}

/** Handlers for the services of a machine. */
export function serviceHandlers(boot: Boot): Partial<Handlers<typeof MachineService>> {
  return {
    serviceList: () => ({
      messages: [{
        services: [...boot.services].sort(([a], [b]) => a < b ? -1 : 1).map(([id, service]) => ({
          id,
          state: service.state,
          events: {
            events: serviceHistory(boot, id).map(({ state, message, changedMs }) => ({
              state,
              msg: message,
              ts: timestampFromMs(changedMs),
            })),
          },
          health: {
            healthy: service.isHealthy,
            unknown: false,
            lastMessage: service.message,
            lastChange: timestampFromMs(service.changedMs),
          },
        })),
      }],
    }),
    serviceStart: ({ id }) => operate(boot, id, "start"),
    serviceStop: ({ id }) => operate(boot, id, "stop"),
    serviceRestart: ({ id }) => operate(boot, id, "restart"),
  };
}

function operate(boot: Boot, id: string, operation: Operation): { messages: { resp: string }[] } {
  const service = boot.services.get(id);
  if (service === undefined) throw new CodedError("unknown", `service "${id}" not defined`);
  if (!WILLING[operation].includes(id)) {
    throw new CodedError(
      "unknown",
      `service "${id}" doesn't support ${operation} operation via API`,
    );
  }
  if (operation === "restart") {
    setService(boot, id, "Finished", "Service finished successfully");
    setService(boot, id, service.state, service.message);
    const { world, hardware } = boot.core;
    world.cluster(clusterIdOf(boot) ?? "").content.kubeletRestarted(hardware.uuid);
  }
  return { messages: [{ resp: `Service "${id}" ${operation}ed` }] };
}
