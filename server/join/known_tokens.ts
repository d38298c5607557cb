// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the join tokens, node tokens and secrets that must be redacted from a machine's logs and events.
 *
 * @module
 */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { printedForms } from "../../lib/lang/secret_references.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ConfigSecret, valuesOf } from "../../resources/config/config_secret.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { JoinToken, JoinTokenUsage } from "../../resources/link/join_token.ts";
import { NodeUniqueToken } from "../../resources/link/link.ts";
import { ProviderJoinConfig } from "../../resources/link/join_config.ts";
import { SiteSecret } from "../../resources/site/site.ts";
import { listResources, peekResource } from "../../lib/cosi/typed.ts";
import { nodeTokenSecret } from "./node_token_value.ts";
import { defaultToken } from "./tokens.ts";

/**
 * A limit, because every message is searched for each token and a fleet may have one per machine.
 */
const MAX_OTHER_TOKENS = 256;

/** The tokens that a machine was given, and other join tokens, which its image or a patch may hold. */
export function knownTokens(state: StateCore, machineId: string): readonly string[] {
  const nodeToken = peekResource(state, NodeUniqueToken, machineId)?.spec.token ?? "";
  const cluster = peekResource(state, ClusterMachine, machineId)?.metadata.labels[LABEL_CLUSTER];
  const secrets = cluster ? listResources(state, ConfigSecret, { [LABEL_CLUSTER]: cluster }) : [];
  return [
    defaultToken(state),
    peekResource(state, JoinTokenUsage, machineId)?.spec.tokenId ?? "",
    ...listResources(state, ProviderJoinConfig).map(({ spec }) => spec.joinToken),
    nodeTokenSecret(nodeToken),
    ...valuesOf(secrets).flatMap(printedForms),
    ...listResources(state, SiteSecret).map(({ spec }) => spec.value.split(":").at(-1) ?? "")
      .flatMap((value) => [value, decodeURIComponent(value)]),
    ...state.snapshot(JoinToken).slice(0, MAX_OTHER_TOKENS).map(({ metadata }) => metadata.id),
  ];
}
