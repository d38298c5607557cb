// SPDX-License-Identifier: AGPL-3.0-or-later

/** Drops the probes of the ports that a user restricts on purpose. @module */

import { type Found, type Labelled, type ReaderOf, readInputs } from "../../../lib/cosi/inputs.ts";
import type { Probe } from "../../../proto/gen/batuta/verification_pb.ts";
import { ClusterRiskStatus } from "../../../resources/risk/risk.ts";
import {
  boundaryNodePortsOf,
  type FirewallChange,
  firewallChangeOf,
  formatPort,
  isNodePort,
  lostSourcesOf,
  parsePort,
} from "../../safety/config_risk/firewall_change.ts";
import {
  isPortAcknowledged,
  listPublishedPortRisks,
  UNKNOWN_PORTS,
} from "../../safety/config_risk/port_hold.ts";
import { NODE_PORT } from "../../safety/probes/results.ts";
import { hostPortOfProbe } from "../../safety/probes/workload_ports.ts";
import { ACCEPTANCE, type Acceptance } from "../../safety/risk_decision.ts";
import {
  type CONFIG_RISK_SOURCES,
  findPendingConfig,
} from "../../safety/config_risk/machine_facts.ts";
import { type VerificationInputs } from "./progress.ts";

/** The firewall that a machine is about to get, and the result of its risk check. */
export interface CheckedFirewall {
  readonly machine: string;
  readonly change: FirewallChange;
  readonly status: Found<typeof ClusterRiskStatus>;
  readonly acceptance: Acceptance;
}

/** `undefined` unless the machine has probes, and its next configuration restricts some port. */
export async function findCheckedFirewall(
  machine: Labelled,
  { config, applied, current }: VerificationInputs,
  reader: ReaderOf<{ risks: typeof CONFIG_RISK_SOURCES }>,
): Promise<CheckedFirewall | undefined> {
  const configs = current?.spec.probes.length ? findPendingConfig(config, applied) : undefined;
  const change = configs && firewallChangeOf(configs.applied.firewall, configs.wanted.firewall);
  if (change === undefined) return undefined;
  const { acceptance } = await readInputs({ acceptance: ACCEPTANCE }, machine, reader);
  const status = await reader.find(ClusterRiskStatus, acceptance.cluster);
  return { machine: machine.metadata.id, change, status, acceptance };
}

/** The probes that still judge the change. */
export function withoutExemptPorts(
  probes: readonly Probe[],
  firewall: CheckedFirewall | undefined,
): Probe[] {
  return probes.filter((probe) => firewall === undefined || !isExempt(probe, firewall));
}

function isExempt(probe: Probe, firewall: CheckedFirewall): boolean {
  if (probe.test === NODE_PORT) return closesUnusedNodePorts(firewall);
  const port = hostPortOfProbe(probe);
  return port !== undefined &&
    isPortAcknowledged(firewall.change, formatPort({ port, protocol: "tcp" }), firewall.acceptance);
}

/**
 * The probe's own Service gets a random node port. A firewall may close that one, as long as every
 * node port of the cluster's Services stays open or is acknowledged.
 */
function closesUnusedNodePorts({ machine, change, status, acceptance }: CheckedFirewall): boolean {
  const restricted = listPublishedPortRisks(change, status).map(({ port }) => port);
  const isChecked = status?.spec.firewallChecks[machine] === change.key &&
    !restricted.includes(UNKNOWN_PORTS);
  const used = restricted.filter((port) => isNodePort(parsePort(port).port));
  if (!isChecked || !used.every((port) => isPortAcknowledged(change, port, acceptance))) {
    return false;
  }
  const afterUsed = used.map((port) => parsePort(port).port + 1);
  return [...boundaryNodePortsOf(change), ...afterUsed.filter(isNodePort)]
    .map((port) => ({ port, protocol: "tcp" }))
    .some((port) => !used.includes(formatPort(port)) && lostSourcesOf(change, port).length > 0);
}
