// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the tests of a node's pod network.
 *
 * After a change, the pods that predate it go first, and no pod is started on the node until they
 * have passed: a CNI plugin can repair the node, for example by turning IP forwarding on again.
 *
 * A CNI's agent is Ready before its data path works, so only a new pod shows that it does. A boot
 * ends the earlier pods, and the tests wait for their successors. After a change of the CNI, they
 * wait for a new pod on each probed node.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";
import type { Endpoint, NetworkPod } from "../../../adapters/kubernetes/network_probe.ts";
import type { Attempt } from "../../../adapters/kubernetes/probe_program.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { type Probe, Probe_Result as Result } from "../../../proto/gen/batuta/verification_pb.ts";
import { PROBE_POLICY_LINK } from "../network/policies.ts";
import { BASELINE_MARK, type NetworkTest, peerPod, testOf } from "./network_tests.ts";
import {
  CNI_POD,
  innermost,
  isAdditional,
  isUntested,
  messageOf,
  NO_ANSWER_MS,
  type Outcome,
  PASSED,
  PENDING,
  withoutApi,
  WORKLOAD_PORT,
} from "./results.ts";
import type { ProbePorts, ProbeRun } from "./subject.ts";
import { runWorkloadPortProbes } from "./workload_ports.ts";

/**
 * A probe pod has this long to start, which covers its image's download and a CNI that is starting.
 *
 * @limit Rollouts
 */
const POD_START_MS = 120_000;
/** A baseline is not repeated after a failure. */
const LIMITS = {
  baseline: { startMs: POD_START_MS, attemptSeconds: 15 },
  /** The first machine has tested the change, so a later one does not wait long for its pods. */
  follower: { startMs: 20_000, attemptSeconds: 3 },
  result: { startMs: POD_START_MS, attemptSeconds: 5 },
};
/**
 * A probe waits this long for another node that is not ready, whose kubelet may be restarting.
 *
 * @limit Rollouts
 */
const PEER_RESTART_MS = 30_000;

interface Round extends ProbeRun, ProbePorts {
  readonly cluster: KubernetesTarget;
  /** The pods on other nodes that are ready. */
  readonly peerPods: readonly NetworkPod[];
  readonly isFollower: boolean;
}

type Test = NetworkTest & { readonly probe: Probe };
type Endpoints = ReadonlyMap<string, Endpoint>;
type Outcomes = Map<Probe, Outcome>;

/** The error of each test that a pod has tried, or why it could not try any. */
interface Answer {
  readonly errors?: ReadonlyMap<Test, string>;
  readonly failure?: string;
  readonly isTransient?: boolean;
}

/** Runs the due probes, or polls their pods. A probe that must wait for another has no outcome. */
export async function runNetworkProbes(
  { talos, kubernetes }: ProbePorts,
  { due, all }: { readonly due: readonly Probe[]; readonly all: readonly Probe[] },
  run: ProbeRun,
): Promise<Outcomes> {
  const { cluster, node, others, isBaseline } = run;
  if (cluster === undefined) {
    return new Map(due.map((probe) => [probe, failed("the cluster has no control plane")]));
  }
  const peers = new Set(all.filter((probe) => !isUntested(probe)).map(({ peer }) => peer));
  const peerPods = [...peers].filter((peer) => others.get(peer)).map(peerPod);
  const round = {
    ...run,
    talos,
    kubernetes,
    cluster,
    peerPods,
    isFollower: all.every((probe) => !probe.test || isAdditional(probe)),
  };
  const ofCni = isBaseline ? [] : due.filter(({ test }) => test === CNI_POD);
  const { lost = [], first = [], second = [] } = Object.groupBy(
    (ofCni.length > 0 ? ofCni : due).map((probe) => ({ ...testOf(probe, node.name), probe })),
    ({ probe: { peer }, from }) =>
      peer !== "" && !others.get(peer)
        ? "lost"
        : isBaseline || from.earlierMark
        ? "first"
        : "second",
  );
  const outcomes = await runTests(first, round);
  // The new pods get their own time to start, in the next run.
  const mayStartPods = first.length === 0 ||
    run.elapsedMs === 0 && outcomes.values().every(({ result }) => result === Result.PASSED);
  return new Map([
    ...lost.map(({ probe }) => [probe, withoutPeer(probe, run)] as const),
    ...outcomes,
    ...mayStartPods ? await runTests(second, round) : [],
  ]);
}

function failed(message: string): Outcome {
  return { result: Result.FAILED, message };
}

function untested(message: string, maxWaitMs = 0): Outcome {
  return { result: Result.UNKNOWN, message, maxWaitMs };
}

function withoutPeer({ peer }: Probe, { isBaseline, elapsedMs }: ProbeRun): Outcome {
  // A baseline runs only once.
  return isBaseline && elapsedMs < PEER_RESTART_MS
    ? PENDING
    : untested(`node ${peer} is not ready`, PEER_RESTART_MS);
}

function limitsOf({ isBaseline, isFollower }: Round) {
  return !isBaseline ? LIMITS.result : isFollower ? LIMITS.follower : LIMITS.baseline;
}

async function runTests(tests: readonly Test[], round: Round): Promise<Outcomes> {
  if (tests.length === 0) return new Map();
  let endpoints: Endpoints;
  try {
    endpoints = await syncObjects(tests, round);
  } catch (error) {
    return new Map(tests.map(({ probe }) => [probe, withoutApi(probe, error, round)]));
  }
  const blocked = new Map(tests.map((test) => [test, findBlocker(test, endpoints, round)]));
  // One command in each pod runs all of its tests.
  if (blocked.values().some((outcome) => outcome === PENDING)) {
    return new Map(tests.map((test) => [test.probe, blocked.get(test) ?? PENDING]));
  }
  const { ready = [], ofWorkloads = [] } = Object.groupBy(
    tests.filter((test) => blocked.get(test) === undefined),
    ({ probe }) => probe.test === WORKLOAD_PORT ? "ofWorkloads" : "ready",
  );
  const [answers, ...ports] = await Promise.all([
    askPods(Map.groupBy(ready, ({ from }) => from.name), endpoints, round),
    ...[...Map.groupBy(ofWorkloads, ({ from }) => from.name)].map(([pod, own]) =>
      runWorkloadPortProbes(own.map(({ probe }) => probe), pod, round)
    ),
  ]);
  const outcomes = new Map(
    tests.map((test) => [test.probe, blocked.get(test) ?? outcomeOf(test, answers, round)]),
  );
  for (const [probe, outcome] of ports.flat()) outcomes.set(probe, outcome);
  const failures = ready.filter(({ probe }) => outcomes.get(probe)?.result === Result.FAILED);
  if (round.isBaseline || failures.length === 0) return outcomes;
  const asked = new Map(
    round.peerPods.map(({ name }) => [name, failures.filter(({ needs }) => needs)]),
  );
  const controls = await askPods(asked, endpoints, round);
  for (const test of failures) {
    const { message = "" } = outcomes.get(test.probe) ?? {};
    const hasRun = answers.get(test.from.name)?.errors !== undefined;
    if (!await isExplained(test, hasRun, controls, round)) continue;
    outcomes.set(test.probe, { result: Result.UNKNOWN, message });
  }
  return outcomes;
}

function syncObjects(tests: readonly Test[], round: Round): Promise<Endpoints> {
  const { kubernetes, cluster, group, node, image, signal } = round;
  const pods = [...round.peerPods, ...tests.flatMap(({ from, to = from }) => [from, to])];
  return kubernetes.syncProbeObjects(cluster, {
    group,
    image,
    node: node.name,
    mark: round.isBaseline ? BASELINE_MARK : round.mark,
    awaitsCni: !round.isBaseline,
    pods: [...new Map(pods.map((pod) => [pod.name, pod])).values()],
    services: tests.flatMap(({ through }) => through ?? []),
  }, { signal });
}

/** The outcome of a test whose pods or Service are not ready. */
function findBlocker(
  { from, to, through, usesSecondFamily, probe }: Test,
  endpoints: Endpoints,
  round: Round,
): Outcome | undefined {
  const peer = to && endpoints.get(to.name);
  if (usesSecondFamily && peer?.kind === "ready" && !peer.secondHost) {
    return untested(`the pod on ${to?.node} has no address in the second address family`);
  }
  const outcomes = [from, to, through].flatMap((object) => {
    const endpoint = object && endpoints.get(object.name);
    if (object === undefined || endpoint === undefined || endpoint.kind === "ready") return [];
    if (endpoint.error !== undefined && !round.isBaseline) {
      return withoutApi(probe, endpoint.error, round);
    }
    if (endpoint.kind === "pending" && round.elapsedMs < limitsOf(round).startMs) return PENDING;
    const cause = innermost(endpoint.message).replaceAll(/batuta-probe-[\w-]+/g, "batuta-probe");
    if (!("node" in object)) return failed(`cannot create a Service: ${cause}`);
    if (object.node === round.node.name) {
      return failed(
        `a pod does not start on the ${object.isOnHost ? "host" : "pod"} network: ${cause}`,
      );
    }
    // Only a change of the CNI reaches other nodes too.
    return (probe.test === CNI_POD ? failed : untested)(
      `a pod does not start on ${object.node}: ${cause}`,
    );
  });
  return outcomes.find((outcome) => outcome !== PENDING) ?? outcomes[0];
}

function attemptOf(test: Test, endpoints: Endpoints): Attempt | undefined {
  const { attempt, through, to, usesSecondFamily } = test;
  const endpoint = endpoints.get((through ?? to)?.name ?? "");
  return endpoint?.kind === "ready"
    ? {
      verb: "transfer",
      host: usesSecondFamily && endpoint.secondHost || endpoint.host,
      port: endpoint.port,
    }
    : attempt;
}

async function askPods(
  testsByPod: ReadonlyMap<string, readonly Test[]>,
  endpoints: Endpoints,
  round: Round,
): Promise<Map<string, Answer>> {
  const { kubernetes, cluster, group, signal } = round;
  const ask = async (pod: string, all: readonly Test[]): Promise<Answer> => {
    const tests = all.filter((test) => attemptOf(test, endpoints) !== undefined);
    const attempts = tests.flatMap((test) => attemptOf(test, endpoints) ?? [])
      .map((attempt) => attempt.verb === "log" ? { ...attempt, host: round.mark } : attempt);
    const run = { group, pod, attempts, seconds: limitsOf(round).attemptSeconds };
    try {
      const errors = await kubernetes.runInProbePod(cluster, run, { signal });
      return { errors: new Map(tests.map((test, at) => [test, errors[at] ?? ""])) };
    } catch (error) {
      return { failure: messageOf(error, signal), isTransient: codeOf(error) === "unavailable" };
    }
  };
  return new Map(
    await Promise.all(
      [...testsByPod].map(async ([pod, tests]) => [pod, await ask(pod, tests)] as const),
    ),
  );
}

function outcomeOf(test: Test, answers: ReadonlyMap<string, Answer>, round: Round): Outcome {
  const mayWaitFor = (pod: NetworkPod | undefined): boolean =>
    round.elapsedMs < NO_ANSWER_MS && answers.get(pod?.name ?? "")?.isTransient === true;
  if (mayWaitFor(test.from)) return PENDING;
  const { errors, failure } = answers.get(test.from.name) ?? {};
  if (failure !== undefined) {
    return failed(`exec in a pod on ${test.from.node} fails: ${innermost(failure)}`);
  }
  const error = errors?.get(test) ?? "";
  if (error === "") return PASSED;
  // A pod that runs no command may have ended with a reboot, and then serves nothing either.
  if (mayWaitFor(test.to)) return PENDING;
  const hint = round.isBaseline && test.probe.test === "pod"
    ? ` (if a network policy denies that, see ${PROBE_POLICY_LINK})`
    : "";
  return failed(`${test.problem}: ${innermost(error)}${hint}`);
}

/** Whether an outage elsewhere explains a failure. `controls` are the other nodes' answers. */
async function isExplained(
  test: Test,
  hasRun: boolean,
  controls: ReadonlyMap<string, Answer>,
  { talos, node, peers: [other], isDrained, signal }: Round,
): Promise<boolean> {
  const { peer, target } = test.probe;
  if (peer !== "" && controls.get(peerPod(peer).name)?.errors === undefined) return true;
  const needs = hasRun ? test.needs : "controlPlane";
  // A change of one control plane can break this for all nodes.
  if (needs === undefined || needs === "controlPlane" && node.isControlPlane) return false;
  if (needs === "nodeDns") {
    return other !== undefined &&
      "" !==
        await talos.probeDns(other.target, target, { signal }).catch((error) =>
          messageOf(error, signal)
        );
  }
  if (controls.size === 0) return needs === "clusterDns" && isDrained;
  return controls.values().every(({ errors }) =>
    errors === undefined || hasRun && errors.get(test)
  );
}
