// SPDX-License-Identifier: AGPL-3.0-or-later

/** The settings with which machines and providers reach the server. @module */

import { defineResource, type Resource } from "../../lib/cosi/resource.ts";
import {
  ConnectionParamsSpecSchema,
  GRPCTunnelConfigSpecSchema,
  MachineJoinConfigSpecSchema,
  ProviderJoinConfigSpecSchema,
  SiderolinkAPIConfigSpecSchema,
  SiderolinkConfigSpecSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { FOR_ADMINS, FOR_OPERATORS, OF_MACHINE, ofProvider } from "../permissions.ts";
import { ANNOTATION_PROVIDER_ORIGIN } from "../labels.ts";
import { writable } from "../access.ts";
import { readBy } from "../field_policy.ts";

/** The server's WireGuard identity, including its private key; there is only one. */
export const Config = defineResource({
  type: "Configs.omni.sidero.dev",
  namespace: "default",
  schema: SiderolinkConfigSpecSchema,
  writer: "server/seed/seed.ts",
  access: "hidden",
  display: {
    sensitive: true,
  },
});

/** Kernel arguments and endpoints with which a machine joins; one resource. */
export const ConnectionParam = defineResource({
  type: "ConnectionParams.omni.sidero.dev",
  namespace: "default",
  schema: ConnectionParamsSpecSchema,
  writer: "server/seed/seed.ts",
  permissions: FOR_OPERATORS,
  access: "readOnly",
  display: {
    printColumns: [
      { name: "JoinToken", jsonPath: "{.jointoken}" },
      { name: "API", jsonPath: "{.apiendpoint}" },
      { name: "Wireguard", jsonPath: "{.wireguardendpoint}" },
      { name: "GRPC Tunnel", jsonPath: "{.usegrpctunnel}" },
    ],
  },
});

/** Endpoints and ports that machines use; one resource. */
export const SiderolinkAPIConfig = defineResource({
  type: "SiderolinkAPIConfigs.omni.sidero.dev",
  namespace: "default",
  schema: SiderolinkAPIConfigSpecSchema,
  writer: "server/seed/seed.ts",
  permissions: ofProvider("all", "read"),
  access: "readOnly",
});

/**
 * The configuration documents that a machine needs to join the server, including the join token;
 * the ID is the machine's UUID.
 */
export const MachineJoinConfig = defineResource({
  type: "MachineJoinConfigs.omni.sidero.dev",
  namespace: "default",
  schema: MachineJoinConfigSpecSchema,
  writer: "controller",
  access: "hidden",
});

// The ProviderJoinConfig resource, which stores an infrastructure provider's join secret and how
// the provider was registered.

/**
 * The secret with which a provider signs the tokens of its machines; the ID is the provider's.
 */
export const ProviderJoinConfig = defineResource({
  type: "ProviderJoinConfigs.omni.sidero.dev",
  namespace: "infra-provider",
  schema: ProviderJoinConfigSpecSchema,
  writer: "server/seed/providers.ts",
  permissions: ofProvider("id", "read", FOR_ADMINS),
  access: "readOnly",
});

/**
 * How a provider was registered. `retired`: removed from the configuration, but still has machines.
 */
export type ProviderOrigin = "configuration" | "api" | "retired";

/** Reads the origin, which is stored with the secret so that clients cannot change it. */
export function providerOriginOf(
  config: Resource<typeof ProviderJoinConfig> | undefined,
): ProviderOrigin {
  const origin = config === undefined
    ? "api"
    : config.metadata.annotations[ANNOTATION_PROVIDER_ORIGIN];
  return origin === "api" || origin === "retired" ? origin : "configuration";
}

/** Whether a machine's tunnel goes over gRPC; the ID is the machine's UUID. */
export const GRPCTunnelConfig = defineResource({
  type: "GRPCTunnelConfigs.omni.sidero.dev",
  namespace: "default",
  schema: GRPCTunnelConfigSpecSchema,
  writer: "clients",
  permissions: OF_MACHINE,
  access: writable(GRPCTunnelConfigSpecSchema, {
    reader: readBy("config.MachineJoinConfigController"),
    fields: {
      enabled: readBy("config.MachineJoinConfigController"),
    },
  }),
});
