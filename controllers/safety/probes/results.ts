// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the stored results of probes mean. @module */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { type Probe, Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";

/** The result of one run of a probe. */
export interface Outcome {
  /** `UNKNOWN`: something other than the machine explains the failure. */
  readonly result: Result;
  readonly message: string;
  /** Shortens the wait for an outage elsewhere, after which the probe is untested. */
  readonly maxWaitMs?: number;
}

export const PENDING: Outcome = { result: Result.PENDING, message: "" };
export const PASSED: Outcome = { result: Result.PASSED, message: "" };

/** The test of a port that a workload declares. */
export const WORKLOAD_PORT = "workload-port";
/** The test of a node port, through a Service of the probes. */
export const NODE_PORT = "node-port";
/** The test between a later machine of a rollout and one that has the change already. */
export const CHANGED_PEER = "changed-peer";
/** The test of a new pod on a node whose CNI has changed. All other tests wait for it. */
export const CNI_POD = "cni-pod";

/** A call that gets no answer is repeated for this long, in ms. */
export const NO_ANSWER_MS = 20_000;

const MAX_CAUSE_LENGTH = 220;

/** The test that sends the request of a health check with `from: node`. */
export const HEALTH_CHECK = "health-check";

/** The kind of the probe that runs the Job of a KubernetesHealthCheck. */
export const JOB = "job";

/**
 * Whether a probe only adds to those that test a change. If it fails before the change, as under a
 * NetworkPolicy, the change still counts as tested.
 */
export function isAdditional({ kind, test }: Pick<Probe, "kind" | "test">): boolean {
  return kind === JOB || [WORKLOAD_PORT, CHANGED_PEER, HEALTH_CHECK].includes(test);
}

/** Whether a probe runs a user's health check. */
export function isOfHealthCheck({ kind, test }: Probe): boolean {
  return kind === JOB || test === HEALTH_CHECK;
}

/** Whether a probe of the server's own could not run. A user's check has its own status. */
export function isOwnProbeUntested(probe: Probe): boolean {
  return isUntested(probe) && !isOfHealthCheck(probe);
}

/** Whether a probe is dropped after its baseline. Users must see that their own check is ignored. */
export function isDropped(probe: Probe): boolean {
  return isAdditional(probe) && isOwnProbeUntested(probe);
}

/** Whether a probe has yet to run before the change. */
export function lacksBaseline({ baseline }: Probe): boolean {
  return baseline === Result.PENDING;
}

/** Whether a probe says nothing about the change. */
export function isUntested({ baseline }: Probe): boolean {
  return baseline === Result.FAILED;
}

/**
 * The probe that stands for an essential test that has not run; absent if pods tested the change.
 *
 * A new pod must have started, and reached another node if there is one. A test that passed before
 * the change needs a result after it. For a test with several peers, one of them is enough.
 */
export function findUntested(probes: readonly Probe[]): Probe | undefined {
  const tested = probes.filter((probe) => !isUntested(probe));
  const hasNewPod = tested.some(({ test }) => test === "new-pod");
  return probes.filter(isUntested).find(({ kind, test, target, result }) =>
    !isAdditional({ kind, test }) &&
    (test === "new-pod" || test === "pod" || kind === "container" && !hasNewPod ||
      result === Result.UNKNOWN) &&
    !tested.some((other) => other.kind === kind && other.test === test && other.target === target)
  );
}

/** Whether the reason for an untested probe says nothing about other machines, so the next may run it. */
export function mayRunElsewhere({ wasUnready, hasLostPeer }: Probe): boolean {
  return wasUnready || hasLostPeer;
}

/** Whether a probe must run, or run again, after the change. */
export function isOpen({ baseline, result }: Probe): boolean {
  return baseline === Result.PASSED
    ? result !== Result.PASSED
    : baseline !== Result.FAILED && result === Result.PENDING;
}

/** Whether a change has broken a probe. The message stays until the probe runs again. */
export function hasFailed({ baseline, result, message }: Probe): boolean {
  return baseline === Result.PASSED && result !== Result.UNKNOWN && message !== "";
}

/** The probe, due again after a further change. */
export function reopen(probe: Probe): Probe {
  const isExplained = probe.result === Result.UNKNOWN && !isUntested(probe);
  return { ...probe, result: Result.PENDING, message: isExplained ? "" : probe.message };
}

/** A cluster that wants no test of new containers gets no pods on its pod network either. */
export function isSkipped(kind: string, skipped: readonly string[] = []): boolean {
  return skipped.includes(kind) || ["network", JOB].includes(kind) && skipped.includes("container");
}

/** `network` stands for all probes on the pod network, also those of other kinds. */
export function withoutSkipped(probes: readonly Probe[], skipped: readonly string[] = []): Probe[] {
  return probes.filter(({ kind, test }) =>
    !isSkipped(kind, skipped) && !(test !== "" && isSkipped("network", skipped))
  );
}

/** Whether a user has accepted that a probe is untested, by skipping it. */
export function isWaived(
  probe: Probe | undefined,
  skipped: readonly string[] | undefined,
): boolean {
  return probe !== undefined && withoutSkipped([probe], skipped).length === 0;
}

/** The first probe that has failed in its last run; empty if there is none. */
export function describeFailure(probes: readonly Probe[]): string {
  const failed = probes.filter(isOpen).find(({ result }) => result === Result.FAILED);
  return failed === undefined ? "" : `probe "${failed.kind}": ${failed.message}`;
}

/** Why the probes have not passed yet. */
export function describeOpen(probes: readonly Probe[]): string {
  const unknown = probes.filter(isOpen).find(({ result }) => result === Result.UNKNOWN);
  return describeFailure(probes) ||
    (unknown
      ? `the probes wait for an outage elsewhere to end: ${unknown.message}`
      : "the probes are running");
}

/** The kubelet and containerd wrap an error many times, so the end of a long text has the cause. */
export function innermost(error: string): string {
  // Each attempt has a new sandbox ID, which would make the same failure look like a new one.
  const cause = error.replaceAll(/\b[0-9a-f]{64}\b/g, "...");
  if (cause.length <= MAX_CAUSE_LENGTH) return cause;
  return cause.slice(-MAX_CAUSE_LENGTH).replace(/^.{0,120}?: /s, "");
}

/** The text of a failed call. Rethrows a cancellation and a programming error. */
export function messageOf(error: unknown, signal: AbortSignal): string {
  if (signal.aborted || codeOf(error) === undefined) throw error;
  return formatError(error);
}

/**
 * The outcome of a probe whose objects the Kubernetes API has refused, or has not answered for. That
 * says nothing about the node. An outage is awaited, and a refusal makes the probe untested.
 */
export function withoutApi(
  probe: Probe,
  error: unknown,
  { elapsedMs, signal }: { readonly elapsedMs: number; readonly signal: AbortSignal },
  waitMs = NO_ANSWER_MS,
): Outcome {
  const message = innermost(messageOf(error, signal));
  if (!isUnanswered(error)) return { result: Result.UNKNOWN, message };
  // An API server may be restarting. An earlier failure would count as lasting meanwhile.
  return elapsedMs < waitMs && probe.result !== Result.FAILED
    ? PENDING
    : { result: Result.UNKNOWN, message, maxWaitMs: Infinity };
}

function isUnanswered(error: unknown): boolean {
  return codeOf(error) === "unavailable" || codeOf(error) === "deadlineExceeded";
}
