// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// The probes of one node on the emulated pod network, in virtual time.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { CodedError } from "../../lib/base/errors.ts";
import { listCniProbes, listNetworkProbes } from "../../controllers/safety/probes/network_tests.ts";
import {
  describeFailure,
  describeOpen,
  findUntested,
  isOpen,
  isUntested,
  lacksBaseline,
  reopen,
} from "../../controllers/safety/probes/results.ts";
import { createProbeRunner, type ProbeAction } from "../../controllers/safety/probes/runner.ts";
import type { ProbeNode, ProbePorts } from "../../controllers/safety/probes/subject.ts";
import { asTrees, parseTree, type Tree, valueAt } from "../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { BarePodTable } from "../../lab/kubernetes/bare_pods.ts";
import { admits } from "../../lab/network/firewall.ts";
import { lookupError } from "../../lab/network/resolver.ts";
import type { Probe } from "../../proto/gen/batuta/verification_pb.ts";
import { parseDocuments } from "../../talos/config/documents.ts";
import { probeClientOf } from "../support/probe_client.ts";

const BASE = [
  "KubePrismConfig, port: 7445",
  "ResolverConfig, hostDNS: {enabled: true, forwardKubeDNSToHost: true}",
];
const DEAD_RESOLVER = "ResolverConfig, nameservers: [{address: 203.0.113.200}]";
const { signal } = new AbortController();

/** Node "a" is tested, and "b" and "c" are its peers. */
async function startCluster(refusal?: string, hasBaseline = true, list = listNetworkProbes) {
  const pods = Object.assign(new BarePodTable(), { refusal });
  const parse = (fields: string[]) =>
    [...fields, ...BASE].flatMap((each) => parseDocuments(`{apiVersion: v1alpha1, kind: ${each}}`));
  const configs = new Map(["a", "b", "c"].map((name) => [name, parse([])]));
  const world = { nowMs: 0, changes: 0, isApiDown: false };
  for (const [at, name] of [...configs.keys()].entries()) {
    const address = `10.0.0.${at + 1}`;
    pods.hosts.add({
      address,
      nodeName: () => name,
      documents: () => configs.get(name) ?? [],
      sandboxError: () => undefined,
      pull: () => Promise.resolve(undefined),
      connects: (_, port) => admits(configs.get("a") ?? [], address, port),
    });
  }
  const ports = {
    // The pod network needs no other Talos call.
    talos: {
      probeDns: ({ machineId }: ProbeNode["target"], host: string) =>
        Promise.resolve(lookupError(configs.get(machineId) ?? [], host) ?? ""),
    } as unknown as ProbePorts["talos"],
    kubernetes: probeClientOf(pods, () => {
      if (world.isApiDown) throw new CodedError("unavailable", "no answer");
    }),
    clock: { nowMs: () => world.nowMs },
  };
  const nodeOf = (name: string): ProbeNode => ({
    name,
    target: { machineId: name, address: "", boot: "" },
    isControlPlane: false,
  });
  const others = new Map([["b", true], ["c", true]]);
  const subject = {
    node: nodeOf("a"),
    peers: ["b", "c"].map(nodeOf),
    others,
    cluster: {} as KubernetesTarget,
    documents: parseDocuments("{version: v1alpha1, machine: {ca: {crt: eA==, key: '******'}}}"),
    image: "registry.example/kubelet:1",
    isDrained: false,
  };
  const runner = createProbeRunner(ports, "test");
  let probes = await list(ports, subject, signal);
  const run = async (kind: ProbeAction["kind"], seconds = 30): Promise<Probe[]> => {
    for (const endMs = world.nowMs + seconds * 1_000; world.nowMs < endMs; world.nowMs += 5_000) {
      probes = await runner.run({ kind, probes, run: String(world.changes) }, subject, signal);
    }
    return probes;
  };
  if (hasBaseline) strictEqual((await run("baseline")).some(lacksBaseline), false);
  const configure = (node: string, ...fields: string[]): void => {
    configs.set(node, parse(fields));
    world.changes++;
    probes = probes.map(reopen);
  };
  return {
    pods,
    world,
    subject,
    ports,
    others,
    run,
    configure,
    cleanUp: () => runner.cleanUp(subject, signal),
  };
}

const closing = (protocol: string, ports: string): string =>
  `NetworkRuleConfig, name: a, portSelector: {protocol: ${protocol}, ports: [${ports}]}, ingress: [{subnet: 10.0.0.3/32}]`;

const BAD_SETTINGS = [
  ["SysctlConfig, params: {net.ipv4.ip_forward: '0'}", /a running pod cannot reach a pod on b/],
  [
    "SysctlConfig, params: {net.bridge.bridge-nf-call-iptables: '0'}",
    /its own node through a new Service/,
  ],
  ["KubePrismConfig, port: 7446", /nothing listens on localhost:7445/],
  ["KubeletConfig, clusterDNS: [10.96.0.53]", /a new pod cannot resolve kubernetes.default.svc/],
  ["KubeNetworkConfig, dnsDomain: other.local", /cannot resolve kubernetes.default: /],
  ["ResolverConfig, hostDNS: {enabled: true}", /as CoreDNS does, cannot resolve registry.example/],
  [closing("udp", "4789"), /cannot reach a pod on b/],
  [closing("tcp", "30000-32767"), /^probe "connect": .*NodePort/],
] as const;

for (const [setting, expected] of BAD_SETTINGS) {
  Deno.test(`the probes fail with ${setting}, and all pass after its revert`, async () => {
    const { pods, run, configure, cleanUp } = await startCluster();
    configure("a", setting);
    match(describeFailure(await run("result")), expected);
    configure("a");
    deepStrictEqual((await run("result")).filter((each) => isOpen(each) || isUntested(each)), []);
    deepStrictEqual([await cleanUp(), pods.size], [true, 0]);
  });
}

Deno.test("a kubelet without a serving certificate fails before Talos's diagnostic", async () => {
  const { pods, run } = await startCluster();
  for (const host of pods.hosts) host.lacksCertificate = () => host.nodeName() === "a";
  match(describeFailure(await run("result", 5)), /exec in a pod on a fails/);
});

Deno.test("pods that a reboot has ended fail no probe, unless their status stays stale", async () => {
  const { pods, run } = await startCluster();
  const host = pods.network.hostOf({ spec: { nodeName: "a" } });
  ok(host);
  pods.hosts.delete(host);
  pods.hosts.add({ ...host });
  pods.hasStaleStatuses = true;
  strictEqual(describeOpen(await run("result", 15)), "the probes are running");
  match(
    describeFailure(await run("result", 15)),
    /exec in a pod on a fails: .*container not found/,
  );
  pods.hasStaleStatuses = false;
  deepStrictEqual((await run("result")).filter((each) => isOpen(each) || isUntested(each)), []);
});

Deno.test("a CNI that is slow after a boot is a wait, and a failure only after two minutes", async () => {
  for (const recovers of [true, false]) {
    const { pods, run } = await startCluster();
    const host = pods.network.hostOf({ spec: { nodeName: "a" } });
    ok(host);
    let isStarting = true;
    pods.hosts.delete(host);
    pods.hosts.add({ ...host, isCniStarting: () => isStarting });
    strictEqual(describeOpen(await run("result", 110)), "the probes are running");
    isStarting = !recovers;
    const probes = await run("result", 60);
    if (recovers) deepStrictEqual(probes.filter((each) => isOpen(each) || isUntested(each)), []);
    else match(describeFailure(probes), /does not start on the pod network: .*its agent/);
  }
});

Deno.test("after a change of the CNI, nothing passes before each probed node has started a pod", async () => {
  for (const slow of ["a", "c"]) {
    const { pods: { network }, run } = await startCluster(undefined, true, listCniProbes);
    // The earlier data path works until the new agent has loaded its own, which serves no Services.
    network.startingAgents.add(slow);
    ok((await run("result", 60)).every(isOpen));
    network.startingAgents.clear();
    network.withoutServiceProxy.add("a");
    match(describeFailure(await run("result")), /host network cannot reach the Service/);
    network.withoutServiceProxy.clear();
    deepStrictEqual((await run("result")).filter((each) => isOpen(each) || isUntested(each)), []);
  }
});

Deno.test("a change of the CNI fails if another node starts no pod", async () => {
  const { pods, run } = await startCluster(undefined, true, listCniProbes);
  pods.network.startingAgents.add("c");
  match(describeFailure(await run("result", 150)), /a pod does not start on c: .*its agent/);
});

Deno.test("pods that cannot reach each other before a change point to the network policy", async () => {
  const { pods, run } = await startCluster(undefined, false);
  pods.network.isolated.add("a");
  match(findUntested(await run("baseline"))?.message ?? "", /rollout-rules.md#network-policies/);
});

Deno.test("a refused pod is untested, before the change and after it", async () => {
  const refused = await (await startCluster("denied by a policy")).run("result");
  deepStrictEqual([refused.every(isUntested), refused.some(isOpen)], [true, false]);
  const { pods, run } = await startCluster();
  pods.refusal = "denied by a policy";
  match(describeOpen(await run("result")), /^the probes wait .*denied by a policy/);
  const probes = await run("result", 400);
  deepStrictEqual(probes.filter(isOpen), []);
  match(findUntested(probes)?.message ?? "", /denied by a policy/);
});

Deno.test("an outage that other nodes have too is no failure, and no endless wait", async () => {
  const { run, configure } = await startCluster();
  for (const node of ["a", "b", "c"]) configure(node, DEAD_RESOLVER);
  match(describeOpen(await run("result")), /^the probes wait for an outage elsewhere/);
  const probes = await run("result", 400);
  deepStrictEqual(probes.filter(isOpen), []);
  deepStrictEqual(probes.filter(isUntested).map(({ test }) => test), [
    "node-resolver",
    "new-node-resolver",
  ]);
});

Deno.test("a peer that goes down fails no probe", async () => {
  const { pods, others, run } = await startCluster();
  for (const host of pods.hosts) if (host.nodeName() === "c") pods.hosts.delete(host);
  match(describeOpen(await run("result")), /^the probes wait for an outage elsewhere/);
  others.set("c", false);
  deepStrictEqual((await run("result")).filter(isOpen), []);
});

for (const kind of ["baseline", "result"] as const) {
  Deno.test(`the ${kind} waits for a peer whose kubelet restarts, and not for a dead one`, async () => {
    for (const returns of [true, false]) {
      const { others, run } = await startCluster(undefined, kind === "result");
      others.set("c", false);
      await run(kind, 15);
      others.set("c", returns);
      await run(kind);
      const probes = await run("result");
      deepStrictEqual(probes.filter(isOpen), []);
      deepStrictEqual(probes.filter(isUntested).map(({ peer }) => peer), returns ? [] : ["c", "c"]);
    }
  });
}

Deno.test("without the Kubernetes API, the probes neither pass nor fail", async () => {
  const { world, run, cleanUp } = await startCluster();
  world.isApiDown = true;
  const probes = await run("result", 400);
  deepStrictEqual([probes.every(isOpen), describeFailure(probes), await cleanUp()], [
    true,
    "",
    false,
  ]);
});

Deno.test("a peer gets its whole time to recover after an outage of the API", async () => {
  const { world, others, run } = await startCluster();
  world.isApiDown = true;
  await run("result", 400);
  world.isApiDown = false;
  others.set("b", false);
  deepStrictEqual((await run("result", 15)).filter(isUntested), []);
});

Deno.test("a node that has passed is probed again", async () => {
  const { pods, run } = await startCluster();
  await run("result");
  pods.network.isolated.add("a");
  match(describeFailure(await run("watch")), /cannot reach a pod/);
  pods.network.isolated.clear();
  strictEqual(describeFailure(await run("watch")), "");
});

Deno.test("a node that loses the logs of its pods fails", async () => {
  const { pods, run } = await startCluster();
  pods.network.hidesLogs.add("a");
  match(describeFailure(await run("result")), /log is lost: it is empty/);
});

function listPods(pods: BarePodTable): readonly Tree[] {
  const query = new URLSearchParams({ labelSelector: "app.kubernetes.io/name=batuta-probe" });
  const path = "/api/v1/namespaces/kube-system/pods";
  const reply = pods.answer({ method: "GET", path, query, body: "", user: undefined });
  return asTrees(parseTree(String(reply?.body)).items);
}

Deno.test("the probes keep the image of their baseline through an upgrade", async () => {
  const { pods, subject, run } = await startCluster();
  subject.image = "registry.example/kubelet:2";
  await run("result");
  const images = listPods(pods).map((pod) => asTrees(valueAt(pod, "spec", "containers"))[0]?.image);
  deepStrictEqual([...new Set(images)], ["registry.example/kubelet:1"]);
});

Deno.test("a dry run finds a refusal, and creates no pod", async () => {
  const { pods, ports, subject: { cluster, image } } = await startCluster(undefined, false);
  const ask = () => ports.kubernetes.findProbeRefusal(cluster, { node: "a", image });
  deepStrictEqual([await ask(), pods.size], ["", 0]);
  pods.refusal = "denied by a policy";
  match(await ask(), /403: denied by a policy/);
});

Deno.test("a dual-stack cluster is probed in both address families, or the second is untested", async () => {
  for (const secondHost of ["", "fd00::2"]) {
    const { ports, subject } = await startCluster(undefined, false);
    const podSubnets = ["10.244.0.0/16", "fd00::/56"];
    const config = JSON.stringify({ version: "v1alpha1", cluster: { network: { podSubnets } } });
    const dual = { ...subject, documents: parseDocuments(config) };
    const hosts: string[] = [];
    const kubernetes: ProbePorts["kubernetes"] = {
      ...ports.kubernetes,
      syncProbeObjects: (_, { pods }) =>
        Promise.resolve(
          new Map(
            pods.map((
              { name },
            ) => [name, { kind: "ready", host: "10.244.0.2", port: 1, secondHost }]),
          ),
        ),
      runInProbePod: (_, { attempts }) => {
        hosts.push(...attempts.map(({ host }) => host));
        return Promise.resolve([]);
      },
    };
    const listed = (await listNetworkProbes(ports, dual, signal))
      .filter(({ peer, test }) => peer === "b" && ["pod", "second-family"].includes(test));
    const probes = await createProbeRunner({ ...ports, kubernetes }, "test")
      .run({ kind: "baseline", probes: listed, run: "" }, dual, signal);
    deepStrictEqual(
      [hosts, probes.filter(isUntested).map(({ message }) => message)],
      secondHost
        ? [["10.244.0.2", "fd00::2"], []]
        : [["10.244.0.2"], ["the pod on b has no address in the second address family"]],
    );
  }
});

Deno.test("a probe that fails within the stabilization period fails only when it runs after it", async () => {
  const { run, configure } = await startCluster();
  configure("a", "SysctlConfig, params: {a: b}");
  strictEqual((await run("overlap")).some(isOpen), false);
  const [[setting, expected]] = BAD_SETTINGS;
  configure("a", setting);
  strictEqual(describeFailure(await run("overlap")), "");
  match(describeFailure(await run("result")), expected);
});
