// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what Talos has made of its configuration, for the outcome checks of the health gate. @module */

import { formatError } from "../base/errors.ts";
import { canonicalAddress, formatIp, subnetContains } from "../lang/ip.ts";
import {
  NodeIPConfigSpecSchema,
  NodeIPSpecSchema,
  NodeLabelSpecSpecSchema,
  NodeTaintSpecSpecSchema,
} from "../proto/gen/talos/resource/k8s_pb.ts";
import { DiagnosticSpecSchema } from "../proto/gen/talos/resource/runtime_pb.ts";
import {
  type Deadline,
  listAllOnMachine,
  type MachineComponents,
  readComponents,
  specOf,
} from "./components.ts";
import { type ControllerFailure, findControllerFailures } from "./controller_log.ts";
import { readLines } from "./logs.ts";
import type { TalosSession } from "./session.ts";

/** Talos's own account of a machine. */
export interface TalosOutcomes {
  readonly diagnostics: readonly { readonly id: string; readonly message: string }[];
  /** A string is the error of reading the log. */
  readonly controllers: readonly ControllerFailure[] | string;
  /** What Talos wants the Node to have: `label KEY=VALUE` and `taint KEY=VALUE:EFFECT`. */
  readonly nodeSettings: readonly string[];
  /** The node IPs that the configuration excludes. Without another, Talos keeps them until it boots. */
  readonly staleAddresses: readonly string[];
}

/** The components of a machine and, if they were asked for, its outcomes. */
export interface MachineEvidence extends MachineComponents {
  readonly outcomes?: TalosOutcomes | undefined;
}

/** Whether outcomes are read before or after a change. */
export type OutcomeReading = "before" | "after";

/** A failure that the baseline misses would be blamed on the change, so it reads further back. */
const LOG_LINES: Readonly<Record<OutcomeReading, number>> = { before: 3_000, after: 300 };

/** More than Talos keeps of a log. */
const MAX_LOG_BYTES = 2 << 20;

/** Reads the components, and the outcomes on request. */
export async function readMachineEvidence(
  session: TalosSession,
  isControlPlane: boolean,
  deadline: Deadline,
  reading: OutcomeReading | undefined,
): Promise<MachineEvidence> {
  const [components, outcomes] = await Promise.all([
    readComponents(session.state, isControlPlane, deadline),
    reading && readOutcomes(session, reading, deadline),
  ]);
  return { ...components, outcomes };
}

async function readOutcomes(
  { state, machine }: TalosSession,
  reading: OutcomeReading,
  deadline: Deadline,
): Promise<TalosOutcomes> {
  const list = (...kind: [string, string]) => listAllOnMachine(state, kind, deadline);
  const log = { namespace: "system", id: "controller-runtime", tailLines: LOG_LINES[reading] };
  const [controllers, diagnostics, labels, taints, [filter], [nodeIp]] = await Promise.all([
    readLines(machine.logs(log, deadline), MAX_LOG_BYTES).then(findControllerFailures, formatError),
    list("runtime", "Diagnostics.runtime.talos.dev"),
    list("k8s", "NodeLabelSpecs.k8s.talos.dev"),
    list("k8s", "NodeTaintSpecs.k8s.talos.dev"),
    list("k8s", "NodeIPConfigs.kubernetes.talos.dev"),
    list("k8s", "NodeIPs.kubernetes.talos.dev"),
  ]);
  const { validSubnets, excludeSubnets } = specOf(NodeIPConfigSpecSchema, filter);
  const subnets = [...validSubnets, ...excludeSubnets.map((subnet) => `!${subnet}`)];
  return {
    controllers,
    diagnostics: diagnostics.map((each) => (
      { id: each.metadata?.id ?? "", message: specOf(DiagnosticSpecSchema, each).message }
    )),
    nodeSettings: [
      ...labels.map((each) => specOf(NodeLabelSpecSpecSchema, each))
        .map(({ key, value }) => `label ${key}=${value}`),
      ...taints.map((each) => specOf(NodeTaintSpecSpecSchema, each))
        .map(({ key, value, effect }) => `taint ${key}=${value}:${effect}`),
    ],
    staleAddresses: specOf(NodeIPSpecSchema, nodeIp).addresses.map(({ ip }) => formatIp(ip))
      .filter((address) => filter !== undefined && !isSelected(address, subnets)),
  };
}

/** Talos's address filter: the last entry that matches decides, and `!` excludes. */
export function isSelected(address: string, subnets: readonly string[]): boolean {
  const last = subnets.findLast((entry) => {
    const subnet = entry.replace(/^!/, "");
    return subnetContains(subnet, address) || canonicalAddress(subnet) === address;
  });
  return last !== undefined && !last.startsWith("!");
}
