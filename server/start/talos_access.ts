// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sets up the Talos API proxy and the machine operations that users call. @module */

import { systemClock } from "../../lib/base/clock.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { Service } from "../../lib/rpc/grpc/service.ts";
import type { RpcServerOptions } from "../../lib/rpc/server.ts";
import type { TunnelDialer } from "../../talos/dial.ts";
import type { ManagementHandlers } from "../api/management.ts";
import { clientConfigHandlers } from "../services/management/client_configs.ts";
import type { OperationParts } from "../services/operations/operation.ts";
import {
  createOperationService,
  lifecycleHandlers,
  powerHandlers,
} from "../services/operations/service.ts";
import { keepOff } from "../services/operations/provider_power.ts";
import { createMachineConnections } from "../proxy/talos/connections.ts";
import { TalosProxy } from "../proxy/talos/proxy.ts";
import type { ApiPort } from "./api_port.ts";
import type { Context } from "./context.ts";
import { createConfigs } from "../view/preview/configs.ts";
import { configSources } from "./change_sets.ts";

/** The handlers that the API port serves for access to Talos. */
export interface TalosAccess extends Required<Pick<RpcServerOptions, "divert">> {
  readonly operations: Service;
  readonly handlers: ManagementHandlers;
}

/** Creates the proxy and the operations. No machine is dialed before the first call. */
export function openTalosAccess(
  context: Context,
  { authorizer, url, caPem }: ApiPort,
  state: StateCore,
  { net, ...others }:
    & Pick<OperationParts, "policy" | "answers" | "talos" | "kubernetes" | "events">
    & {
      readonly net: TunnelDialer;
    },
): TalosAccess {
  const { config, cleanup } = context;
  const connections = createMachineConnections(state, net);
  cleanup.defer(() => connections.close());
  const proxy = new TalosProxy({
    state,
    authorizer,
    connections,
    onShutdown: (id) => keepOff(state, id),
  });
  const clock = { ...systemClock, jumpMs: context.clock.jumpMs };
  const parts = { ...others, state, authorizer, proxy, connections, clock };
  return {
    operations: createOperationService({
      ...parts,
      configs: createConfigs(configSources(context)),
    }),
    // Machines and the server both serve the COSI State API; this metadata selects the machine's.
    divert: { key: "runtime", value: "Talos", services: proxy.services() },
    handlers: {
      ...clientConfigHandlers({ state, authorizer, url, caPem, isAllowed: config.auth.breakGlass }),
      ...powerHandlers(parts),
      ...lifecycleHandlers(parts),
    },
  };
}
