// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineRules, requireMachineId } from "../rules.ts";
import { GRPCTunnelConfig } from "./grpc_tunnel_config.ts";

/** Rules of a GRPCTunnelConfig. */
export const grpcTunnelConfigRules = defineRules({
  type: GRPCTunnelConfig,
  form: [requireMachineId()],
});
