// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the probes of machines, and turns their outcomes into the results that are stored. @module */

import { momentOf, stalledMs } from "../../../lib/base/listening.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { type Probe, Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { hashOf } from "./deferred.ts";
import { runJobProbes } from "./job_probes.ts";
import { runNetworkProbes } from "./network_probes.ts";
import { runProbes } from "./probes.ts";
import {
  HEALTH_CHECK,
  isDropped,
  isOpen,
  isUntested,
  JOB,
  lacksBaseline,
  messageOf,
  type Outcome,
  WORKLOAD_PORT,
} from "./results.ts";
import type { ProbePorts, ProbeSubject } from "./subject.ts";

/**
 * Runs the probes before a change, after it, or again on a machine that has passed. `early` runs those
 * that need only a kubelet, on a machine that does not get healthy. `overlap` runs near the end of the
 * stabilization period. It stores no failure, because the machine still has time to settle.
 */
export interface ProbeAction {
  readonly kind: "baseline" | "early" | "overlap" | "result" | "watch";
  readonly probes: readonly Probe[];
  /** Identifies the configuration and the boot. Each gets new pods and Services. */
  readonly run: string;
}

/** Its timers are kept in memory, and start again with the server. */
export interface ProbeRunner {
  /** Returns all probes with their new results. Call it repeatedly. */
  run(action: ProbeAction, subject: ProbeSubject, signal: AbortSignal): Promise<Probe[]>;
  /** Deletes the machine's pods and Services, and returns whether that has worked. */
  cleanUp(subject: ProbeSubject | undefined, signal: AbortSignal): Promise<boolean>;
  /** Whether this process has run probes on a machine since the last clean-up. */
  hasRun(machine: string): boolean;
}

/** The interval at which a pod that starts is polled, in ms. */
export const PROBE_POLL_MS = 250;
/** The interval at which a probe that has not passed runs again, in ms. */
export const RETRY_MS = 5_000;
/** The interval at which a machine that has passed is probed again, in ms. */
const WATCH_MS = 15_000;
/** A probe counts as untested if an outage elsewhere lasts this long, in ms. */
const OUTAGE_MS = 180_000;

interface Timers {
  readonly key: string;
  /** Set while a run waits for its pods. */
  startedMs?: number | undefined;
  endedMs: number;
  outageMs?: number | undefined;
  /** A probe has not passed in the last run. */
  hasFailed?: boolean;
}

/** @param owner Keeps the objects of one controller apart from those of the others. */
export function createProbeRunner(
  ports: ProbePorts & { readonly clock: Pick<Clock, "nowMs"> },
  owner: string,
): ProbeRunner {
  const timersOf = new Map<string, Timers>();
  const groupOf = ({ node }: ProbeSubject): string =>
    hashOf(`${owner} ${node.target.machineId}`).slice(0, 10);
  return {
    hasRun: (machine) => timersOf.has(machine),
    cleanUp: async (subject, signal) => {
      timersOf.delete(subject?.node.target.machineId ?? "");
      if (subject?.cluster === undefined) return true;
      return await ports.kubernetes.deleteProbeObjects(subject.cluster, groupOf(subject), {
        signal,
      })
        .then(() => true, (error) => !messageOf(error, signal));
    },
    run: async ({ kind, probes, run }, subject, signal) => {
      const [id, key, nowMs] = [
        subject.node.target.machineId,
        `${kind} ${run}`,
        ports.clock.nowMs(),
      ];
      const since = (ms = nowMs): number =>
        Math.abs(nowMs - ms) - stalledMs(momentOf(ports.clock), ms);
      const known = timersOf.get(id);
      const timers = known?.key === key ? known : { key, endedMs: nowMs };
      timersOf.set(id, timers);
      if (kind === "watch" && since(timers.endedMs) < WATCH_MS) return [...probes];
      if (kind === "overlap" && timers.hasFailed) return [...probes];
      // A baseline is not repeated, so it must not fail for lack of an API server that will return.
      if (kind === "baseline" && subject.isApiRebooting) {
        timers.startedMs = undefined;
        return [...probes];
      }
      const startedMs = timers.startedMs ??= nowMs;
      const context = {
        ...subject,
        // After an upgrade, the kubelet's new image needs a download, and may lack Perl.
        image: probes.find(({ image }) => image !== "")?.image ?? subject.image,
        group: groupOf(subject),
        mark: hashOf(run),
        isBaseline: kind === "baseline",
        startedMs,
        elapsedMs: since(startedMs),
        signal,
      };
      const { due = [], onHost = [], jobs = [] } = Object.groupBy(
        probes.filter(IS_DUE[kind]),
        (probe) => probe.kind === JOB ? "jobs" : probe.test ? "due" : "onHost",
      );
      const parts = await Promise.all([
        runProbes(ports, onHost, context),
        runNetworkProbes(ports, { due, all: probes }, context),
        // A Job can take minutes, and the other probes must be repeated meanwhile.
        runJobProbes(ports, due.length + onHost.length === 0 ? jobs : [], context),
      ]);
      const outcomes = new Map(parts.flatMap((part) => [...part]));
      const has = (wanted: Result): boolean =>
        outcomes.values().some(({ result }) => result === wanted);
      timers.hasFailed = has(Result.FAILED) || has(Result.UNKNOWN);
      const waitedMs = since(timers.outageMs);
      if (!has(Result.PENDING)) {
        timers.startedMs = undefined;
        timers.endedMs = nowMs;
        // An outage that is awaited to its end uses up no time of the one that follows it.
        const isCounted = outcomes.values().some(({ result, maxWaitMs }) =>
          result === Result.UNKNOWN && maxWaitMs !== Infinity
        );
        timers.outageMs = isCounted ? timers.outageMs ?? nowMs : undefined;
      }
      return probes.map((probe) => ({
        ...withLostPeer(withOutcome(probe, outcomes.get(probe), kind, waitedMs), probe, subject),
        ...probe.test !== "" && lacksBaseline(probe) && { image: context.image },
      })).filter((probe) => kind !== "baseline" || !isDropped(probe));
    },
  };
}

/** Whether an action of each kind runs a probe. */
export const IS_DUE: Readonly<Record<ProbeAction["kind"], (probe: Probe) => boolean>> = {
  baseline: lacksBaseline,
  early: (probe) => probe.kind === "container" && isOpen(probe),
  // The user's own checks may react slowly, so they get the whole period.
  overlap: (probe) => isOpen(probe) && probe.kind !== JOB && probe.test !== HEALTH_CHECK,
  result: isOpen,
  // A workload's port that has passed gets no further connection.
  watch: ({ test, baseline, result }) =>
    test !== "" && baseline === Result.PASSED &&
    (test !== WORKLOAD_PORT || result !== Result.PASSED),
};

function withOutcome(
  probe: Probe,
  outcome: Outcome | undefined,
  kind: ProbeAction["kind"],
  waitedMs: number,
): Probe {
  if (outcome === undefined || outcome.result === Result.PENDING) return probe;
  const { result, message } = outcome;
  if (kind === "overlap" && result !== Result.PASSED) return probe;
  if (kind === "baseline") {
    return { ...probe, message, baseline: result === Result.PASSED ? result : Result.FAILED };
  }
  const isGivenUp = kind === "result" && result === Result.UNKNOWN &&
    waitedMs >= (outcome.maxWaitMs ?? OUTAGE_MS);
  return { ...probe, result, message, ...isGivenUp && { baseline: Result.FAILED } };
}

/** Marks a probe that has just become untested while its other node leaves the cluster. */
function withLostPeer(probe: Probe, before: Probe, { others, leaving = [] }: ProbeSubject): Probe {
  const isLost = probe.peer !== "" && (!others.has(probe.peer) || leaving.includes(probe.peer));
  return isLost && isUntested(probe) && !isUntested(before)
    ? { ...probe, hasLostPeer: true }
    : probe;
}

/** When the probes that are open after a change run next, in ms. */
export function nextRunMs(probes: readonly Probe[]): number {
  return probes.filter(isOpen).every(({ result }) => result === Result.PENDING)
    ? PROBE_POLL_MS
    : RETRY_MS;
}
