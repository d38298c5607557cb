// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds machines that no time server answers. Talos cannot tell: it reports the time as
 * synchronized after its boot timeout, and for the rest of a boot after one answer.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { lookup, many, type ReaderOf } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { isReady } from "../../../resources/machine/machine_state.ts";
import { IndependenceReason } from "../../../resources/reasons/independence.ts";
import { ClusterClockStatus } from "../../../resources/risk/independence.ts";
import type { ProbeCalls } from "../../../talos/probes.ts";
import { findTarget, OTHER_TARGETS } from "../../shared/talos_target.ts";

/** How often a ready machine queries its time servers for the server. @limit Machines */
const CHECK_EVERY_MS = 6 * 3_600_000;

/** How often a machine without an answer is asked again. */
const RECHECK_MS = 5 * 60_000;

/** The time between two rounds of a cluster, and from a machine's last change to its check. */
const ROUND_MS = 60_000;

/** The machines of a cluster whose time servers are checked in one minute. @limit Machines */
const MAX_PER_ROUND = 8;

/** One lost UDP packet is no fault. */
const FAILURES_TO_REPORT = 2;

const INPUTS = {
  members: many(ClusterMachineStatus, LABEL_CLUSTER),
  targets: OTHER_TARGETS,
  names: lookup(MachineStatus),
};

type Member = Resource<typeof ClusterMachineStatus>;

/** The last check of a machine. */
interface Check {
  readonly atMs: number;
  /** In a row. */
  readonly failures: number;
  readonly error: string;
  /** Whether the machine has answered the server. */
  readonly isAnswered: boolean;
}

/** The checks of a cluster since the server's start. */
interface Rounds {
  nextMs: number;
  readonly checks: Map<string, Check>;
}

interface Ports {
  readonly talos: Pick<ProbeCalls, "probeTime">;
  readonly clock: Clock;
}

interface Findings {
  readonly unconfirmed: readonly { id: string; name: string; error: string }[];
  readonly waitMs: number;
}

export function clusterClockStatusController(ports: Ports): Controller {
  const byCluster = new Map<string, Rounds>();
  return defineController({
    name: "risk.ClusterClockStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterClockStatus,
    keepsPrimary: false,
    isEager: false,
    concurrency: 4,
    debounceMs: 1_000,
    gather: async ({ metadata: { id } }, reader, { inputs: { members }, signal }) => {
      const rounds = byCluster.get(id) ?? { nextMs: 0, checks: new Map() };
      if (members.length === 0) byCluster.delete(id);
      else byCluster.set(id, rounds);
      const probe = async (id: string): Promise<string | undefined> => {
        const machine = await reader.find(Machine, id);
        if (machine === undefined) return undefined;
        return await ports.talos.probeTime(await findTarget(machine, reader), { signal });
      };
      const waitMs = await runRound(rounds, members, ports.clock, probe);
      return { waitMs, unconfirmed: await listUnconfirmed(rounds, reader) };
    },
    plan: (_cluster, findings) => planClusterClockStatus(findings),
  });
}

/** A reboot and a new configuration both change the status, and so cause a check. */
function dueMsOf({ metadata }: Member, check: Check | undefined): number {
  const changedMs = writtenMs(metadata);
  if (check === undefined || check.atMs < changedMs) return changedMs + ROUND_MS;
  if (!check.isAnswered) return check.atMs + RECHECK_MS;
  if (check.failures === 0) return check.atMs + CHECK_EVERY_MS;
  return check.atMs + (check.failures < FAILURES_TO_REPORT ? 0 : RECHECK_MS);
}

/** Checks the machines that are due, and returns the time until the next round. */
async function runRound(
  rounds: Rounds,
  members: readonly Member[],
  clock: Clock,
  probe: (id: string) => Promise<string | undefined>,
): Promise<number> {
  const { checks } = rounds;
  const ready = members.filter(isReady);
  const ids = new Set(ready.map(({ metadata }) => metadata.id));
  for (const id of checks.keys()) if (!ids.has(id)) checks.delete(id);
  const dueMs = (member: Member): number => dueMsOf(member, checks.get(member.metadata.id));
  const failuresOf = ({ metadata }: Member): number => checks.get(metadata.id)?.failures ?? 0;
  const nowMs = clock.nowMs();
  // A first failure is confirmed first, so that a large cluster reports it as soon as a small one.
  const rank = (member: Member): number => failuresOf(member) === 1 ? 0 : dueMs(member);
  const due = nowMs < rounds.nextMs ? [] : ready.filter((member) => dueMs(member) <= nowMs)
    .sort((a, b) => rank(a) - rank(b)).slice(0, MAX_PER_ROUND);
  if (due.length > 0) rounds.nextMs = nowMs + ROUND_MS;
  await Promise.all(due.map(async (member) => {
    const { id } = member.metadata;
    // A machine that does not answer the server says nothing about its time servers.
    const error = await probe(id).catch(() => undefined);
    const failures = error ? failuresOf(member) + 1 : error === "" ? 0 : failuresOf(member);
    const check = { failures, error: error ?? checks.get(id)?.error ?? "", atMs: clock.nowMs() };
    checks.set(id, { ...check, isAnswered: error !== undefined });
  }));
  const nextMs = ready.reduce((first, member) => Math.min(first, dueMs(member)), Infinity);
  return Math.max(nextMs, rounds.nextMs) - clock.nowMs();
}

async function listUnconfirmed(
  { checks }: Rounds,
  reader: ReaderOf<typeof INPUTS>,
): Promise<Findings["unconfirmed"]> {
  const failed = [...checks].filter(([, { failures }]) => failures >= FAILURES_TO_REPORT);
  const named = await Promise.all(failed.map(async ([id, { error }]) => {
    const name = (await reader.find(MachineStatus, id))?.spec.network?.hostname || id;
    return { id, name, error };
  }));
  return named.sort((a, b) => a.name.localeCompare(b.name));
}

function planClusterClockStatus(
  { unconfirmed, waitMs }: Findings,
): Plan<typeof ClusterClockStatus> {
  const [first] = unconfirmed;
  const names = listedNames(unconfirmed.map(({ name }) => name));
  return {
    kind: "write",
    spec: { unconfirmed: Object.fromEntries(unconfirmed.map(({ id, error }) => [id, error])) },
    ...first && { waiting: IndependenceReason.ClockUnconfirmed(names, first.error) },
    ...waitMs < Infinity && { retryAfterMs: Math.max(waitMs, 1_000) },
  };
}
