// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Generates the configuration documents and kernel arguments with which a machine connects to this
 * server.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { every, type FactsOf, first, one } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { DefaultJoinToken, JoinTokenUsage } from "../../../resources/link/join_token.ts";
import {
  GRPCTunnelConfig,
  MachineJoinConfig,
  SiderolinkAPIConfig,
} from "../../../resources/link/join_config.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { makeJoinConfig } from "../../../talos/config/join_config.ts";
import { argumentsWithJoinCa } from "../image/join_ca_arguments.ts";

const INPUTS = {
  // Both are singletons, so their IDs do not matter.
  api: first(every(SiderolinkAPIConfig)),
  token: first(every(DefaultJoinToken)),
  /**
   * A machine keeps the join token that it joined with. So a limited token is never replaced by a
   * more powerful one, and a new default token changes no configuration.
   */
  usage: one(JoinTokenUsage),
  /** The user's choice between UDP and gRPC; without it the machine keeps its current transport. */
  tunnel: one(GRPCTunnelConfig),
};

/** The inputs of the join configuration, in addition to the Machine. */
export type JoinConfigFacts = FactsOf<typeof INPUTS>;

export function machineJoinConfigController(): Controller {
  return defineController({
    name: "config.MachineJoinConfigController",
    primary: Machine,
    inputs: INPUTS,
    output: MachineJoinConfig,
    // The advertised address may have changed.
    isEager: true,
    plan: planMachineJoinConfig,
  });
}

/** Generates the join configuration documents and kernel arguments. */
export function planMachineJoinConfig(
  machine: Resource<typeof Machine>,
  { api, token, usage, tunnel }: JoinConfigFacts,
): Plan<typeof MachineJoinConfig> {
  if (api === undefined) {
    return wait(ClusterReason.WaitingForDependency("the server's advertised address"));
  }
  if (token === undefined) {
    return wait(ClusterReason.WaitingForDependency("the default join token"));
  }
  const { kernelArgs, config } = makeJoinConfig({
    apiUrl: api.spec.machineApiAdvertisedUrl,
    ca: api.spec.joinCa,
    joinToken: (usage ?? token).spec.tokenId,
    useGrpcTunnel: tunnel?.spec.enabled ?? machine.spec.useGrpcTunnel,
    eventSinkPort: api.spec.eventsPort,
    logServerPort: api.spec.logsPort,
  });
  return {
    kind: "write",
    spec: { config: { kernelArgs: argumentsWithJoinCa(kernelArgs, api.spec.joinCa), config } },
  };
}
