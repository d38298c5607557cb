// SPDX-License-Identifier: AGPL-3.0-or-later

/** The tokens that must not be seen in what a machine says. @module */

import type { StateCore } from "../../cosi/state/core.ts";
import { JoinTokenUsage } from "../../resources/link/join_token_usage.ts";
import { NodeUniqueToken } from "../../resources/link/node_unique_token.ts";
import { ProviderJoinConfig } from "../../resources/link/provider_join_config.ts";
import { listResources, peekResource } from "../../cosi/typed.ts";
import { tokenInside } from "./node_token_value.ts";
import { defaultToken } from "./tokens.ts";

/** The tokens that one machine may have been given; there may be as many others as machines. */
export function knownTokens(state: StateCore, machineId: string): readonly string[] {
  const nodeToken = peekResource(state, NodeUniqueToken, machineId)?.spec.token ?? "";
  return [
    defaultToken(state),
    peekResource(state, JoinTokenUsage, machineId)?.spec.tokenId ?? "",
    ...listResources(state, ProviderJoinConfig).map(({ spec }) => spec.joinToken),
    tokenInside(nodeToken),
  ];
}
