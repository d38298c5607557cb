// SPDX-License-Identifier: AGPL-3.0-or-later

/** The calls of the machine API that list, start and stop services. @module */

import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../lib/base/errors.ts";
import type { MachineService } from "../../proto/gen/talos/machine_pb.ts";
import type { Handlers } from "../../lib/rpc/grpc/service.ts";
import type { Boot, ServiceStatus } from "../boot/boot.ts";

type Operation = "start" | "stop" | "restart";

/** The services that allow each operation through the API. etcd allows none. */
const SERVICES_BY_OPERATION: Readonly<Record<Operation, readonly string[]>> = {
  start: ["kubelet"],
  stop: [],
  restart: ["kubelet"],
};

/** The latest states of a service, oldest first. */
export function serviceHistory(boot: Boot, id: string): readonly ServiceStatus[] {
  return boot.serviceHistory.get(id) ?? [];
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
            healthy: service.health === "healthy",
            unknown: service.health === "unknown",
            lastMessage: service.message,
            lastChange: timestampFromMs(service.healthChangedMs),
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
  if (!SERVICES_BY_OPERATION[operation].includes(id)) {
    throw new CodedError(
      "unknown",
      `service "${id}" doesn't support ${operation} operation via API`,
    );
  }
  if (operation === "restart" || service.state === "Failed") {
    boot.kubernetes.isKubeletRestartRequested = true;
    boot.core.changed.fire();
  }
  return { messages: [{ resp: `Service "${id}" ${operation}ed` }] };
}
