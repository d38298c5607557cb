// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the network policies that keep one probe pod from reaching another. It evaluates
 * Kubernetes's NetworkPolicies and Cilium's policies.
 *
 * @module
 */

import { type ListObjects, noneIfNotFound } from "../../../adapters/kubernetes/collections.ts";
import {
  asText,
  asTree,
  asTrees,
  matchesSelector,
  PROBE_LABELS,
  PROBE_PORT,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";

/** What a policy that selects the probe pods does to one direction of their traffic. */
interface Verdict {
  readonly isolates: boolean;
  readonly allows: boolean;
  /** A deny rule wins over every rule that allows. */
  readonly denies?: boolean;
}

type Direction = typeof DIRECTIONS[number];

/** Where the manual has a policy that admits the probe pods. */
export const PROBE_POLICY_LINK = "docs/reference/rollout-rules.md#network-policies";

const NAMESPACE = "kube-system";
const NAMESPACE_LABELS = { "kubernetes.io/metadata.name": NAMESPACE };
const CILIUM_LABELS = {
  ...PROBE_LABELS,
  "io.kubernetes.pod.namespace": NAMESPACE,
  "io.cilium.k8s.namespace.labels.kubernetes.io/metadata.name": NAMESPACE,
  "io.cilium.k8s.policy.serviceaccount": "default",
};
const DIRECTIONS = [
  { rules: "ingress", peers: "from", type: "Ingress" },
  { rules: "egress", peers: "to", type: "Egress" },
] as const;
const PATHS = {
  NetworkPolicy: `/apis/networking.k8s.io/v1/namespaces/${NAMESPACE}/networkpolicies`,
  CiliumNetworkPolicy: `/apis/cilium.io/v2/namespaces/${NAMESPACE}/ciliumnetworkpolicies`,
  CiliumClusterwideNetworkPolicy: "/apis/cilium.io/v2/ciliumclusterwidenetworkpolicies",
};

/** No ports, like the port 0, mean all ports. */
function hasProbePort(ports: readonly Tree[]): boolean {
  return ports.length === 0 ||
    ports.some(({ protocol = "TCP", port = 0, endPort }) =>
      ["TCP", "ANY"].includes(asText(protocol)) &&
      (Number(port) === 0 || Number(port) <= PROBE_PORT && PROBE_PORT <= Number(endPort || port))
    );
}

function judgeKubernetes(spec: Tree, { rules, peers, type }: Direction): Verdict[] {
  const applies = [spec.policyTypes].flat().includes(type);
  if (!applies || !matchesSelector(asTree(spec.podSelector), PROBE_LABELS)) return [];
  const isProbe = ({ ipBlock, podSelector, namespaceSelector }: Tree): boolean =>
    ipBlock === undefined && matchesSelector(asTree(podSelector), PROBE_LABELS) &&
    matchesSelector(asTree(namespaceSelector), NAMESPACE_LABELS);
  const allows = asTrees(spec[rules]).some((rule) =>
    hasProbePort(asTrees(rule.ports)) &&
    (asTrees(rule[peers]).length === 0 || asTrees(rule[peers]).some(isProbe))
  );
  return [{ isolates: true, allows }];
}

/** The key of a label may start with its source. */
function selectsProbe(selector: unknown): boolean {
  const labels = ["", "k8s:", "any:"].flatMap((source) =>
    Object.entries(CILIUM_LABELS).map(([key, value]) => [source + key, value])
  );
  return selector !== undefined && matchesSelector(asTree(selector), Object.fromEntries(labels));
}

/** Unlike in Kubernetes, an empty rule allows nothing. */
function judgeCilium(spec: Tree, { rules, peers }: Direction): Verdict[] {
  const [allowing, denying] = [asTrees(spec[rules]), asTrees(spec[`${rules}Deny`])];
  if (allowing.length + denying.length === 0 || !selectsProbe(spec.endpointSelector)) return [];
  const matches = (rule: Tree): boolean => {
    const hasOnlyPorts = Object.keys(rule).join() === "toPorts";
    const entities = [rule[`${peers}Entities`]].flat();
    return hasProbePort(asTrees(rule.toPorts).flatMap(({ ports }) => asTrees(ports))) &&
      (hasOnlyPorts || entities.includes("all") || entities.includes("cluster") ||
        asTrees(rule[`${peers}Endpoints`]).some(selectsProbe));
  };
  const isolates = valueAt(spec, "enableDefaultDeny", rules) !== false;
  return [{ isolates, allows: allowing.some(matches), denies: denying.some(matches) }];
}

/** The policy, as `KIND NAME`, that denies the probes: by a rule, or by default if none admits them. */
export async function findDenyingPolicy(list: ListObjects): Promise<string | undefined> {
  const policies = await Promise.all(
    Object.entries(PATHS).map(async ([kind, path]) => {
      const objects = await list(path).catch(noneIfNotFound);
      return objects.map(({ metadata, spec, specs }) => ({
        name: `${kind} ${valueAt(metadata, "name")}`,
        specs: asTrees([spec ?? [], specs ?? []].flat()),
        judge: kind === "NetworkPolicy" ? judgeKubernetes : judgeCilium,
      }));
    }),
  );
  return DIRECTIONS.map((direction) => {
    const verdicts = policies.flat().flatMap(({ name, specs, judge }) =>
      specs.flatMap((spec) => judge(spec, direction)).map((verdict) => ({ ...verdict, name }))
    );
    const isAllowed = verdicts.some(({ allows }) => allows);
    return verdicts.find(({ isolates, denies }) => denies || isolates && !isAllowed)?.name;
  }).find(Boolean);
}
