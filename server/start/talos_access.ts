// SPDX-License-Identifier: AGPL-3.0-or-later

/** Opens the way of users to the API of machines. @module */

import type { StateCore } from "../../cosi/state/core.ts";
import type { RpcServerOptions } from "../../rpc/server.ts";
import type { TunnelDialer } from "../../talos/dial.ts";
import type { ManagementHandlers } from "../api/management.ts";
import { clientConfigHandlers } from "../management/client_configs.ts";
import { powerHandlers } from "../management/machine_power.ts";
import { keepOff } from "../providers/power.ts";
import { createMachineConnections } from "../proxy/talos/connections.ts";
import { TalosProxy } from "../proxy/talos/proxy.ts";
import type { ApiPort } from "./api_port.ts";
import type { Context } from "./context.ts";

/** What the API port serves for it. */
export interface TalosAccess extends Required<Pick<RpcServerOptions, "divert">> {
  readonly handlers: ManagementHandlers;
}

/** Nothing is dialled before the first call. */
export function openTalosAccess(
  { config, cleanup }: Context,
  { gate, url, caPem }: ApiPort,
  state: StateCore,
  net: TunnelDialer,
): TalosAccess {
  const connections = createMachineConnections(state, net);
  cleanup.defer(() => connections.close());
  const proxy = new TalosProxy({
    state,
    gate,
    connections,
    onShutdown: (id) => keepOff(state, id),
  });
  return {
    // The state of a machine has the same methods as the server's; clients mark which one they mean.
    divert: { key: "runtime", value: "Talos", services: proxy.services() },
    handlers: {
      ...clientConfigHandlers({ state, gate, url, caPem, isAllowed: config.auth.breakGlass }),
      ...powerHandlers(proxy, gate, state),
    },
  };
}
