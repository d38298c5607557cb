// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads what Talos has made of its configuration, for the outcome checks of the health gate. @module */

import { formatError } from "../lib/base/errors.ts";
import { canonicalAddress, formatIp, subnetContains } from "../lib/lang/ip.ts";
import {
  NodeIPConfigSpecSchema,
  NodeIPSpecSchema,
  NodeLabelSpecSpecSchema,
  NodeTaintSpecSpecSchema,
} from "../proto/gen/talos/resource/k8s_pb.ts";
import { DiagnosticSpecSchema } from "../proto/gen/talos/resource/runtime_pb.ts";
import {
  type Deadline,
  findOnMachine,
  listAllOnMachine,
  type MachineComponents,
  readComponents,
  type ResourceSource,
  specOf,
} from "./components.ts";
import { type ControllerFailure, findControllerFailures } from "./controller_log.ts";
import { readLines } from "./logs.ts";
import type { TalosSession } from "./session.ts";
import { WatchedResources } from "./watched_resources.ts";
import { type PendingService, readPendingServices } from "./services.ts";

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
  /** Absent if they were not asked for, or cannot be read. */
  readonly pendingServices?: readonly PendingService[] | undefined;
}

/** Whether outcomes are read before or after a change. */
export type OutcomeReading = "before" | "after";

/** A failure that the baseline misses would be blamed on the change, so it reads further back. */
const LOG_LINES: Readonly<Record<OutcomeReading, number>> = { before: 3_000, after: 300 };

/** More than Talos keeps of a log. */
const MAX_LOG_BYTES = 2 << 20;

/** How to read the evidence. */
export interface EvidenceOptions {
  readonly outcomes?: OutcomeReading | undefined;
  /** Also lists the services that are not up, which costs a call. */
  readonly withPendingServices?: boolean;
  /** How long ago the machine may have answered last, in ms. By default it must answer now. */
  readonly maxAgeMs?: number;
  /** Called once, at the next change of a resource that was read. */
  readonly onChange?: (() => void) | undefined;
}

interface Watched {
  readonly resources: WatchedResources;
  /** The last round trip, on the monotonic clock. A followed log would delay a reboot, so it is read then. */
  answer?: { readonly atMs: number; readonly log: ControllerLog | undefined } | undefined;
}

type ControllerLog = TalosOutcomes["controllers"];
type Session = Pick<TalosSession, "state" | "machine">;

const KUBELET = ["runtime", "Services.v1alpha1.talos.dev", "kubelet"] as const;

const watches = new WeakMap<Session, Watched>();

/**
 * Reads the components, and the outcomes on request, from watches. A silent watch proves nothing, so
 * a call on the same connection must have been answered within `maxAgeMs`.
 */
export async function readMachineEvidence(
  session: Session,
  isControlPlane: boolean,
  deadline: Deadline,
  { outcomes: reading, maxAgeMs = 0, withPendingServices, onChange }: EvidenceOptions,
): Promise<MachineEvidence> {
  const { answer } = watches.get(session) ?? {};
  const isRecent = answer !== undefined && performance.now() - answer.atMs < maxAgeMs &&
    (reading === undefined || reading === "after" && typeof answer.log === "object");
  const atMs = isRecent ? answer.atMs : performance.now();
  const log = isRecent ? answer.log : await askMachine(session, reading, deadline);
  const watched = watchesOf(session);
  watched.answer = { atMs, log };
  const [components, outcomes, pendingServices] = await Promise.all([
    readComponents(watched.resources, isControlPlane, deadline),
    reading && log !== undefined ? readOutcomes(watched.resources, log, deadline) : undefined,
    withPendingServices ? readPendingServices(session, deadline).catch(() => {}) : undefined,
  ]);
  if (onChange !== undefined) watched.resources.onNextChange(onChange);
  return { ...components, outcomes, ...pendingServices && { pendingServices } };
}

function watchesOf(session: Session): Watched {
  const watched = watches.get(session) ?? { resources: new WatchedResources(session.state) };
  if (!watches.has(session)) {
    watched.resources.signal.addEventListener("abort", () => watches.delete(session));
    watches.set(session, watched);
  }
  return watched;
}

/** Makes a round trip: for the controllers' log if that is needed and readable, else a small one. */
async function askMachine(
  session: Session,
  reading: OutcomeReading | undefined,
  deadline: Deadline,
): Promise<ControllerLog | undefined> {
  const source = { namespace: "system", id: "controller-runtime" };
  const log = reading && await readLines(
    session.machine.logs({ ...source, tailLines: LOG_LINES[reading] }, deadline),
    MAX_LOG_BYTES,
  ).then(findControllerFailures, formatError);
  try {
    if (typeof log !== "object") await findOnMachine(session.state, KUBELET, deadline);
    return log;
  } catch (error) {
    watches.get(session)?.resources.close(error);
    throw error;
  }
}

async function readOutcomes(
  state: ResourceSource,
  controllers: ControllerLog,
  deadline: Deadline,
): Promise<TalosOutcomes> {
  const list = (...kind: [string, string]) => listAllOnMachine(state, kind, deadline);
  const [diagnostics, labels, taints, [filter], [nodeIp]] = await Promise.all([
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
