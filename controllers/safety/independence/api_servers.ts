// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the control planes that a machine's endpoint leads to. @module */

import { SERVER_TUNNEL_ADDRESS } from "../../../lib/base/tunnel.ts";
import { lookup, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import { ClusterMachineIdentity } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { ipOf } from "../config_risk/node_addresses.ts";
import { type BootFacts, runningFactsOf } from "./boot_facts.ts";

/** The types that {@linkcode readApiServer} reads. */
export const API_SERVER_SOURCES = lookup(
  ClusterMachineConfigStatus,
  ClusterMachineIdentity,
  MachineStatus,
);

/** A control plane, as other machines reach it. */
export interface ApiServer {
  readonly id: string;
  readonly name: string;
  /** `unconfigured` is a machine that is not installed yet, or was wiped. */
  readonly state: "connected" | "disconnected" | "unconfigured";
  readonly port: number | undefined;
  /** The addresses that belong to this machine alone. */
  readonly addresses: readonly string[];
  readonly virtualIps: readonly string[];
  /** Its names, and further addresses without a subnet, which a pod such as kube-vip may move. */
  readonly likelyHosts: readonly string[];
}

/** The part of a configuration that says where a machine calls the Kubernetes API. */
export type Endpoint = Pick<BootFacts, "endpointHost" | "endpointAddresses">;

const WITHOUT_SUBNET = /^(?:[\d.]+\/32|.*\/128)$/;

/** @param planned Stands in for the configuration that the control plane runs. */
export async function readApiServer(
  id: string,
  reader: ReaderOf<{ sources: typeof API_SERVER_SOURCES }>,
  planned?: BootFacts,
): Promise<ApiServer> {
  const config = planned ?? runningFactsOf(await reader.find(ClusterMachineConfigStatus, id));
  const status = (await reader.find(MachineStatus, id))?.spec;
  const { nodeIps = [] } = (await reader.find(ClusterMachineIdentity, id))?.spec ?? {};
  return apiServerOf(id, config, { ...status, nodeIps });
}

/** What a control plane has reported. */
export interface ReportedControlPlane {
  readonly network?:
    | { hostname: string; domainname: string; addresses: readonly string[] }
    | undefined;
  readonly connected?: boolean;
  readonly maintenance?: boolean;
  readonly nodeIps: readonly string[];
}

/** Describes a control plane by its configuration and its report. */
export function apiServerOf(
  id: string,
  config: BootFacts | undefined,
  { network, connected, maintenance, nodeIps }: ReportedControlPlane,
): ApiServer {
  const { port, staticAddresses = [], virtualIps = [] } = config?.apiServer ?? {};
  const { hostname = "", domainname = "", addresses = [] } = network ?? {};
  const { floating = [], fixed = [] } = Object.groupBy(
    addresses,
    (prefix) => WITHOUT_SUBNET.test(prefix) && addresses.length > 1 ? "floating" : "fixed",
  );
  const names = [hostname, domainname && `${hostname}.${domainname}`].filter(Boolean);
  const connection = connected ? "connected" : "disconnected";
  return {
    id,
    name: hostname || id,
    state: config === undefined || maintenance ? "unconfigured" : connection,
    port,
    addresses: [...fixed, ...nodeIps, ...staticAddresses].map(ipOf),
    virtualIps,
    likelyHosts: [...floating.map(ipOf), ...names.map((name) => name.toLowerCase())],
  };
}

/** The addresses of an endpoint without the server's, or else its name. */
export function targetsOf({ endpointHost, endpointAddresses }: Endpoint): string[] {
  const targets = endpointAddresses.length > 0 ? endpointAddresses : [endpointHost];
  return targets.filter((target) => target !== SERVER_TUNNEL_ADDRESS);
}

/** Whether a control plane has this address, or can take it over as a VIP. */
export function answersAt({ addresses, virtualIps }: ApiServer, target: string): boolean {
  return addresses.includes(target) || virtualIps.includes(target);
}
