// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier quick

// The risks of a firewall for the ports of workloads, and the probes that an acknowledgement drops.

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { create } from "@bufbuild/protobuf";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import { listWorkloadPorts } from "../../adapters/kubernetes/workload_ports.ts";
import { withoutExemptPorts } from "../../controllers/rollout/verification/exempt_ports.ts";
import { firewallOf } from "../../controllers/safety/config_risk/firewall.ts";
import { firewallChangeOf } from "../../controllers/safety/config_risk/firewall_change.ts";
import { findPortHold } from "../../controllers/safety/config_risk/port_hold.ts";
import { planClusterRiskStatus } from "../../controllers/safety/risk/cluster_risk_status.ts";
import { checkPorts } from "../../controllers/safety/risk/restricted_ports.ts";
import { fakeResource } from "../../lib/cosi/testing.ts";
import { ProbeSchema } from "../../proto/gen/batuta/verification_pb.ts";
import { ClusterRiskStatus } from "../../resources/risk/risk.ts";
import { parseDocuments } from "../../talos/config/documents.ts";
import { podOf } from "./workloads.ts";

const BLOCK = "NetworkDefaultActionConfig, ingress: block";
const status = { hostIP: "10.5.0.1", podIP: "10.244.0.2" };
const PODS = [
  podOf("ingress", "a", {
    kind: "DaemonSet",
    owner: "edge-1",
    spec: { hostNetwork: true },
    container: { ports: [{ containerPort: 443 }, { containerPort: 443, protocol: "UDP" }] },
    status,
  }),
  podOf("web", "a", { container: { ports: [{ containerPort: 443, hostPort: 9100 }] }, status }),
  podOf("local", "a", { container: { ports: [{ hostPort: 1, hostIP: "127.0.0.1" }] } }),
  podOf("job", "a", { kind: "Job", container: { ports: [{ hostPort: 2 }] } }),
  podOf("elsewhere", "b", { container: { ports: [{ hostPort: 3 }] } }),
];
const SERVICES = Object.entries({
  "public": { ports: [{ port: 80, nodePort: 30_080 }], externalIPs: ["10.5.0.200"] },
  "dns": { ports: [{ port: 53, protocol: "UDP" }], externalIPs: ["10.5.0.1"] },
  "stats": { ports: [{ port: 80, targetPort: 8404 }], selector: { "pod-template-hash": "1" } },
  "batuta-probe-1-node-port": { ports: [{ port: 80, nodePort: 31_000 }] },
}).map(([name, spec]) => ({ metadata: { namespace: "shop", name }, spec }));

function rule(ports: string, ...subnets: string[]): string {
  const ingress = subnets.map((subnet) => `{subnet: ${subnet}}`);
  return `NetworkRuleConfig, name: a, portSelector: {protocol: tcp, ports: [${ports}]}, ingress: [${ingress}]`;
}

function parse(documents: readonly string[]) {
  return firewallOf(
    documents.flatMap((each) => parseDocuments(`{apiVersion: v1alpha1, kind: ${each}}`)),
  );
}

/** Checks a change of the node "a". */
async function check(
  before: string[],
  after: string[],
  { pods = PODS, ipv6 = "fe80::1/64", configmaps = [] as Tree[], services = SERVICES } = {},
) {
  const change = firewallChangeOf(parse(before), parse(after));
  const node = { machine: "a", node: "a", addresses: ["10.5.0.1/24", ipv6] };
  const changes = change ? [{ ...change, ...node }] : [];
  const objects: Record<string, Tree[]> = { pods, services, configmaps };
  const { risks, bypass } = await checkPorts(
    changes,
    (path) => Promise.resolve(objects[path.replace(/^.*\/|\?.*/g, "")] ?? []),
  );
  return { changes, risks, bypass, messages: risks.map(({ risk }) => risk.reason.message) };
}

Deno.test("default deny names each declared port of the node, TCP and UDP", async () => {
  deepStrictEqual(
    (await check([], [BLOCK, rule("443", "10.5.0.0/24", "10.244.0.0/16")])).messages,
    [
      "the firewall closes port 53/udp of Service shop/dns",
      "the firewall restricts port 443/tcp of DaemonSet shop/edge-1 to 10.5.0.0/24, 10.244.0.0/16",
      "the firewall closes port 443/udp of DaemonSet shop/edge-1",
      "the firewall closes port 8404/tcp of Service shop/stats",
      "the firewall closes port 9100/tcp of Deployment shop/web",
      "the firewall closes port 30080/tcp of Service shop/public",
    ],
  );
});

Deno.test("a port is named exactly if it loses a source", async () => {
  const wide = rule("400-500", "10.0.0.0/8");
  const cases: [string[], string[], number][] = [
    [[wide], [rule("443", "10.0.0.0/9")], 1],
    [[wide], [rule("443", "10.0.0.0/8, except: 10.9.9.9/32")], 1],
    [[wide], [wide, rule("443", "192.0.2.0/24")], 1],
    [[BLOCK, wide], [BLOCK], 1],
    [[BLOCK, wide], [BLOCK, wide, rule("443", "192.0.2.0/24")], 0],
    [[wide], [rule("443", "10.0.0.0/9", "10.128.0.0/9")], 0],
    [[wide], [], 0],
    [[], [rule("444", "10.0.0.0/8")], 0],
    [[], [rule("443", "0.0.0.0/0")], 0],
  ];
  for (const [before, after, count] of cases) {
    strictEqual((await check(before, after)).risks.length, count, `${before} to ${after}`);
  }
  strictEqual(
    (await check([], [rule("443", "0.0.0.0/0")], { ipv6: "2001:db8::1/64" })).risks.length,
    1,
  );
  deepStrictEqual((await check([BLOCK], [BLOCK, wide])).changes, []);
});

Deno.test("a port that Cilium forwards in eBPF is never called closed", async () => {
  const cilium = (isOn: boolean) => ({
    configmaps: [{
      metadata: { name: "cilium-config" },
      data: { "kube-proxy-replacement": String(isOn) },
    }],
  });
  const { messages, bypass = "" } = await check([], [BLOCK], cilium(true));
  deepStrictEqual(messages.join().match(/\d+\/\w+/g), ["443/tcp", "443/udp", "8404/tcp"]);
  deepStrictEqual(bypass.match(/\d+\/\w+/g), ["53/udp", "9100/tcp", "30080/tcp"]);
  const nodePorts = [rule("30000-32767", "192.0.2.7/32")];
  const unused = await check([], nodePorts, { ...cilium(true), services: [] });
  match(unused.bypass ?? "", /no effect on NodePorts: Cilium/);
  strictEqual((await check([], [rule("443", "192.0.2.7/32")], cilium(true))).bypass, undefined);
  const withProxy = await check([], nodePorts, cilium(false));
  deepStrictEqual([withProxy.risks.length, withProxy.bypass], [1, undefined]);
});

Deno.test("a health port that is probed on loopback has no clients to lose", async () => {
  const countRisks = async (name: string, host?: string): Promise<number> => {
    const container = {
      ports: [{ name, containerPort: 9879 }],
      livenessProbe: { httpGet: { host, port: name } },
    };
    const pods = [podOf("agent", "a", { spec: { hostNetwork: true }, container })];
    return (await check([], [BLOCK], { pods, services: [] })).risks.length;
  };
  strictEqual(await countRisks("health", "127.0.0.1"), 0);
  strictEqual(await countRisks("health"), 1);
  strictEqual(await countRisks("http", "127.0.0.1"), 1);
});

async function startRollout(firewall: string[]) {
  const [change] = (await check([], firewall)).changes;
  ok(change);
  let current = fakeResource(ClusterRiskStatus, "c", {});
  const acceptance = { cluster: "c", acknowledged: [] as string[] };
  const declared = await listWorkloadPorts(() => Promise.resolve({ items: PODS.slice(0, 2) }), "a");
  const probes = [
    ...declared.map(({ id }) => create(ProbeSchema, { test: "workload-port", target: id })),
    create(ProbeSchema, { test: "node-port", target: "node-port" }),
  ];
  return {
    publish: async (pods: Tree[] = PODS): Promise<number> => {
      const firewalls = await check([], firewall, { pods });
      const plan = planClusterRiskStatus({
        pending: [],
        acknowledgements: [],
        acceptance,
        current,
        firewalls,
        nowMs: 0,
      });
      ok(plan.kind === "write");
      current = fakeResource(ClusterRiskStatus, "c", plan.spec);
      return current.spec.risks.length;
    },
    acknowledge: (port: string): void => {
      acceptance.acknowledged.push(
        current.spec.risks.find(({ message }) => message.includes(port))?.id ?? "",
      );
    },
    hold: () => findPortHold("a", change, current, acceptance)?.code,
    probed: () =>
      withoutExemptPorts(probes, { machine: "a", change, status: current, acceptance })
        .map(({ target }) => target.replace(/^\S+ /, "")),
  };
}

Deno.test("an acknowledgement outlasts its pod, and covers no port that appears later", async () => {
  const { publish, acknowledge, hold } = await startRollout([rule("443, 9100", "10.9.9.9/32")]);
  strictEqual(hold(), "WaitingForDependency");
  await publish(PODS.slice(1));
  strictEqual(hold(), "FirewallBlocksWorkload");
  acknowledge("9100/tcp");
  strictEqual(hold(), undefined);
  await publish();
  strictEqual(hold(), "FirewallBlocksWorkload");
  deepStrictEqual([await publish([]), hold()], [1, undefined]);
});

Deno.test("the gate leaves out exactly the acknowledged ports", async () => {
  const { publish, acknowledge, probed } = await startRollout([BLOCK]);
  const all = ["host 443", "host 9100", "pod 443", "node-port"];
  deepStrictEqual(probed(), all);
  await publish();
  acknowledge("443/udp");
  deepStrictEqual(probed(), all);
  acknowledge("443/tcp");
  deepStrictEqual(probed(), all.slice(1));
  acknowledge("30080/tcp");
  deepStrictEqual(probed(), ["host 9100", "pod 443"]);

  const narrow = await startRollout([rule("30080", "10.9.9.9/32")]);
  await narrow.publish();
  narrow.acknowledge("30080/tcp");
  deepStrictEqual(narrow.probed(), all);
});
