// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists and runs the probes of a machine that need no pod network. @module */

import { create } from "@bufbuild/protobuf";
import { codeOf } from "../../../lib/base/errors.ts";
import type { ContainerResult, ProbeContainer } from "../../../adapters/kubernetes/probe_pod.ts";
import { canonicalAddress } from "../../../lib/lang/ip.ts";
import {
  type Probe,
  Probe_Result as Result,
  ProbeSchema,
} from "../../../proto/gen/batuta/verification_pb.ts";
import { type ConfigDocument, configFacts } from "../../../talos/config/documents.ts";
import type { ProbeKind } from "../../../lib/lang/probe_kinds.ts";
import { settingsOf } from "../../../talos/config/kubernetes_components.ts";
import { hasMirror } from "../../../talos/config/site.ts";
import type { ProbeCalls } from "../../../talos/probes.ts";
import { hashOf } from "./deferred.ts";
import { innermost, messageOf, type Outcome, PASSED, PENDING, withoutApi } from "./results.ts";
import type { ProbeNode, ProbePorts, ProbeRun } from "./subject.ts";
import { changesRegistries, listRunningImages, type PodListing } from "./running_images.ts";

/** What a probe pod has not shown after this time has failed, in ms. */
const RUN_MS = 45_000;
const MAX_REGISTRIES = 6;
/** A kubelet pulls one image at a time, so each pull beyond one for each registry adds this, in ms. */
const FURTHER_PULL_MS = 5_000;
const COMPARED_PEERS = 2;
/** A repository of each common registry. Most registries deny access to one that does not exist. */
const PUBLIC_REPOSITORIES = [
  "registry.k8s.io/pause",
  "docker.io/library/busybox",
  "ghcr.io/siderolabs/kubelet",
  "quay.io/prometheus/busybox",
];
const [ETCD_PORTS, KUBELET_PORT, TRUSTD_PORT] = [[2379, 2380], 10_250, 50_001];
const SANDBOX_IMAGE = /\/pause[:@]/;

type ListedRun = Pick<ProbeRun, "node" | "peers" | "cluster" | "documents" | "signal">;

/** The probes of some kinds, for a machine with this desired configuration. */
export async function listProbes(
  ports: ProbePorts & { readonly kubernetes: PodListing },
  kinds: readonly ProbeKind[],
  documents: readonly ConfigDocument[],
  run: ListedRun,
): Promise<Probe[]> {
  const { node, peers } = run;
  const { sideroLinkApiUrl = "", apiServerPort } = configFacts(documents);
  const joinHost = URL.parse(sideroLinkApiUrl)?.hostname ?? "";
  const isName = joinHost !== "" &&
    canonicalAddress(joinHost.replace(/^\[|\]$/g, "")) === undefined;
  const pulls = kinds.includes("pull") ? await listPulls(ports, documents, run) : [];
  const connections = (list: number[], isFromWorker = false) =>
    peers.some((peer) => peer.isControlPlane !== isFromWorker)
      ? list.map((port) => ({ target: String(port), isFromWorker }))
      : [];
  const targets: Record<ProbeKind, readonly { target?: string; isFromWorker?: boolean }[]> = {
    dns: [{}, ...isName ? [{ target: joinHost }] : []],
    time: [{}],
    container: [{}],
    network: [],
    pull: pulls.map((target) => ({ target })),
    connect: node.isControlPlane
      ? [
        ...connections([...ETCD_PORTS, apiServerPort, KUBELET_PORT]),
        ...connections([apiServerPort, TRUSTD_PORT], true),
      ]
      : connections([KUBELET_PORT]),
  };
  return kinds.flatMap((kind) =>
    targets[kind].map((fields) => create(ProbeSchema, { kind, ...fields }))
  );
}

/**
 * A mirror with a wrong path answers 404 to everything, so only an image that exists tests it. The
 * first machine tests the change for the others, which may use registries that it does not.
 */
async function listPulls(
  { talos, kubernetes }: { readonly talos: ProbeCalls; readonly kubernetes: PodListing },
  desired: readonly ConfigDocument[],
  run: ListedRun,
): Promise<string[]> {
  const { node, peers, documents, signal } = run;
  const isMirrored = (image: string): boolean =>
    hasMirror(desired, registryOf(image)) || hasMirror(desired, "*");
  const [own = [], ...others] = await Promise.all(
    [node, ...peers].map((each) => listImages(talos, each, signal)),
  );
  const { image: kubelet } = settingsOf(documents, "kubelet");
  const used = [
    ...onePerRegistry([...own, ...others.flat().filter(isMirrored)]),
    ...kubelet === "" ? [] : [repositoryOf(kubelet), ...[kubelet].filter(isMirrored)],
  ];
  const unused = PUBLIC_REPOSITORIES.filter((each) =>
    hasMirror(desired, registryOf(each)) && !used.map(registryOf).includes(registryOf(each))
  );
  const running = changesRegistries(documents, desired)
    ? await listRunningImages(kubernetes, own, others, run)
    : [];
  return [...new Set([...used, ...unused, ...running.map(byDigest)])];
}

function registryOf(image: string): string {
  return image.replace(/\/.*/, "");
}

function repositoryOf(image: string): string {
  return image.replace(/@.*/, "").replace(/:[^:/]*$/, "");
}

/** A pull by digest cannot move a tag that pods use. */
function byDigest(image: string): string {
  return repositoryOf(image) + /@.*/.exec(image);
}

/** The sandbox image is public. */
function onePerRegistry(images: readonly string[]): string[] {
  const sorted = images.toSorted((a, b) =>
    Number(SANDBOX_IMAGE.test(b)) - Number(SANDBOX_IMAGE.test(a))
  );
  return [...Map.groupBy(sorted, registryOf).values()]
    .slice(0, MAX_REGISTRIES).map(([image = ""]) => byDigest(image));
}

/** A machine whose container runtime is down has no images. */
function listImages(talos: ProbeCalls, { target }: ProbeNode, signal: AbortSignal) {
  return talos.listPodImages(target, { signal }).catch((error): string[] => {
    if (signal.aborted || codeOf(error) === undefined) throw error;
    return [];
  });
}

/** Runs probes, or polls their pods. The pods are deleted when no result is pending. */
export async function runProbes(
  ports: ProbePorts,
  probes: readonly Probe[],
  subject: ProbeRun,
): Promise<Map<Probe, Outcome>> {
  const { node, peers, signal } = subject;
  const sourcesOf = ({ kind, isFromWorker }: Probe): readonly ProbeNode[] =>
    kind !== "connect" ? [node] : peers.filter((peer) => peer.isControlPlane !== isFromWorker)
      // Each etcd member must reach a control plane.
      .slice(0, node.isControlPlane && !isFromWorker ? undefined : 1);
  // A kubelet starts containers in their order, and a pull may be slow.
  const inPods = probes.filter(needsPod).sort((a, b) =>
    Number(a.kind === "pull") - Number(b.kind === "pull")
  );
  const sources = [...new Set(inPods.flatMap(sourcesOf))];
  const [direct, byPod] = await Promise.all([
    Promise.all(
      probes.filter((probe) => !needsPod(probe)).map(async (probe) =>
        [probe, await callTalos(ports.talos, probe, node, signal)] as const
      ),
    ),
    Promise.all(
      sources.map((source) =>
        runPod(ports, source, inPods.filter((probe) => sourcesOf(probe).includes(source)), subject)
      ),
    ),
  ]);
  const outcomes = inPods.map((probe) =>
    [probe, worstOf(byPod.flatMap((each) => each.get(probe) ?? []))] as const
  );
  const isOver = outcomes.every(([, { result }]) => result !== Result.PENDING);
  // A pod's containers must stay the same until all of them have a result.
  if (isOver && subject.cluster !== undefined) {
    for (const source of sources) {
      await ports.kubernetes.deleteProbePod(subject.cluster, podName(node, source), { signal })
        .catch((error) => messageOf(error, signal));
    }
  }
  const known = [
    ...direct,
    ...outcomes.map(([probe, own]) => [probe, isOver ? own : PENDING] as const),
  ];
  return new Map(
    await Promise.all(
      known.map(async ([probe, own]) =>
        [probe, await compareWithPeers(ports.talos, probe, own, subject)] as const
      ),
    ),
  );
}

/** A resolver, time server or registry that fails for other machines too is down by itself. */
async function compareWithPeers(
  talos: ProbeCalls,
  probe: Probe,
  outcome: Outcome,
  { peers, isBaseline, signal }: ProbeRun,
): Promise<Outcome> {
  const isOfService = ["dns", "time", "pull"].includes(probe.kind);
  if (outcome.result !== Result.FAILED || isBaseline || !isOfService) return outcome;
  const asked = probe.kind === "pull" ? { ...probe, target: repositoryOf(probe.target) } : probe;
  const controls = await Promise.all(
    peers.slice(0, COMPARED_PEERS).map((peer) => callTalos(talos, asked, peer, signal)),
  );
  // They may have the change too, so the rollout does not go on without a result.
  return controls.length > 0 && controls.every(({ result }) => result === Result.FAILED)
    ? { ...outcome, result: Result.UNKNOWN, maxWaitMs: Infinity }
    : outcome;
}

/** Talos itself asks for a repository without a tag or digest, such as the kubelet's. */
function needsPod({ kind, target }: Probe): boolean {
  return kind === "container" || kind === "connect" ||
    kind === "pull" && target !== repositoryOf(target);
}

/** The outcome of a probe from several machines. At least one of them must have run it. */
function worstOf(outcomes: readonly Outcome[]): Outcome {
  const [worst] = [Result.FAILED, Result.PENDING, Result.PASSED, Result.UNKNOWN]
    .flatMap((wanted) => outcomes.filter(({ result }) => result === wanted));
  return worst ?? { result: Result.UNKNOWN, message: "no other machine is ready" };
}

async function callTalos(
  talos: ProbeCalls,
  probe: Probe,
  { target }: ProbeNode,
  signal: AbortSignal,
): Promise<Outcome> {
  const call = probe.kind === "dns"
    ? talos.probeDns(target, probe.target, { signal })
    : probe.kind === "time"
    ? talos.probeTime(target, { signal })
    : talos.probeRegistry(target, probe.target, { signal });
  try {
    const cause = await call;
    return cause === "" ? PASSED : { result: Result.FAILED, message: describe(probe, cause) };
  } catch (error) {
    const message = `the probe "${probe.kind}" cannot run: ${innermost(messageOf(error, signal))}`;
    return { result: Result.UNKNOWN, message };
  }
}

async function runPod(
  { talos, kubernetes }: ProbePorts,
  source: ProbeNode,
  probes: readonly Probe[],
  { node, peers, cluster, group, mark, isBaseline, startedMs, elapsedMs, signal }: ProbeRun,
): Promise<Map<Probe, Outcome>> {
  /** A text says why the pod cannot be created. */
  const run = async (): Promise<readonly ContainerResult[] | string> => {
    if (cluster === undefined || source.name === "") return "the machine has no node";
    const sandbox = await findSandboxImage(talos, [source, ...peers], signal);
    if (sandbox === undefined) return "the container runtime lists no sandbox image";
    const host = source === node
      ? ""
      : await kubernetes.readNodeAddress(cluster, node.name, { signal });
    if (source !== node && host === "") return "the node has no address";
    const containers = probes.map(({ kind, target }): ProbeContainer =>
      kind === "pull" ? { image: target, isPulled: true } : {
        image: sandbox,
        ...kind === "connect" && { connectsTo: { host, port: Number(target) } },
      }
    );
    const ownMark = hashOf(JSON.stringify([mark, startedMs, containers]));
    const pod = {
      name: podName(node, source),
      group,
      node: source.name,
      mark: ownMark,
      containers,
    };
    return await kubernetes.runProbePod(cluster, pod, { signal });
  };
  let results: readonly ContainerResult[] | string;
  try {
    results = await run();
  } catch (error) {
    // A baseline is not repeated.
    const waitMs = isBaseline ? RUN_MS : undefined;
    return new Map(
      probes.map((probe) => [probe, withoutApi(probe, error, { elapsedMs, signal }, waitMs)]),
    );
  }
  const pulls = probes.filter(({ kind }) => kind === "pull").length;
  const limitMs = RUN_MS + FURTHER_PULL_MS * Math.max(0, pulls - MAX_REGISTRIES);
  // The pods of all nodes need the API server of the only control plane.
  const mayBlockSource = node.isControlPlane && !peers.some((peer) => peer.isControlPlane);
  return new Map(probes.map((probe, at): [Probe, Outcome] => {
    if (typeof results === "string") return [probe, { result: Result.UNKNOWN, message: results }];
    const { kind = "pending", message = "" } = results[at] ?? {};
    if (kind === "passed") return [probe, PASSED];
    const isFinal = kind === "failed" || kind === "unconnected" || elapsedMs >= limitMs;
    // A pod that does not start on another node says nothing about this one.
    const isOfSource = source !== node &&
      (kind === "failed" || kind === "pending" && !mayBlockSource);
    const failure = isOfSource ? Result.UNKNOWN : Result.FAILED;
    const cause = source === node ? message : `${message} (from ${source.name})`;
    return [probe, { result: isFinal ? failure : Result.PENDING, message: describe(probe, cause) }];
  }));
}

/** A node that has run no pod yet pulls the sandbox image for the first one, so a peer names it. */
async function findSandboxImage(
  talos: ProbeCalls,
  nodes: readonly ProbeNode[],
  signal: AbortSignal,
): Promise<string | undefined> {
  for (const node of nodes) {
    const image = (await listImages(talos, node, signal)).find((each) => SANDBOX_IMAGE.test(each));
    if (image !== undefined) return image.replace(/(:[^:/]*)@.*/, "$1");
  }
  return undefined;
}

function podName(node: ProbeNode, source: ProbeNode): string {
  return `batuta-probe-${hashOf(`${node.target.machineId} ${source.target.machineId}`)}`;
}

function describe({ kind, target }: Probe, cause: string): string {
  const subject = {
    dns: target === "" ? "no resolver answers" : `cannot resolve ${target}`,
    time: "no time server answers",
    container: "a new container does not start",
    pull: `cannot pull ${repositoryOf(target)}`,
    connect: `port ${target}`,
  }[kind];
  return `${subject}: ${innermost(cause)}`;
}
