// SPDX-License-Identifier: AGPL-3.0-or-later

import { defineRules, requireMachineId } from "../rules.ts";
import { GRPCTunnelConfig } from "./join_config.ts";

/** Validates that the ID of a GRPCTunnelConfig is a machine UUID. */
export const grpcTunnelConfigRules = defineRules({
  type: GRPCTunnelConfig,
  form: [requireMachineId()],
});
