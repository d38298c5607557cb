// SPDX-License-Identifier: AGPL-3.0-or-later

import { ok, strictEqual } from "node:assert/strict";
import { parse } from "yaml";
import { CodedError } from "../../../lib/base/errors.ts";
import { findDenyingPolicy } from "./policies.ts";

const PROBES = "{matchLabels: {app.kubernetes.io/name: batuta-probe}}";
const DENY = policy(
  "CiliumClusterwideNetworkPolicy",
  "endpointSelector: {}, ingress: [{}], egress: [{}]",
);
const PLAIN_DENY = policy("NetworkPolicy", "podSelector: {}, policyTypes: [Ingress, Egress]");

function policy(kind: string, spec: string): string {
  return `{kind: ${kind}, metadata: {name: p}, spec: {${spec}}}`;
}

function find(...policies: string[]): Promise<string | undefined> {
  return findDenyingPolicy((path) => {
    const items = policies.map((text) => parse(text))
      .filter(({ kind }) => path.endsWith(`/${kind.toLowerCase().replace(/y$/, "ies")}`));
    return items.length > 0
      ? Promise.resolve(items)
      : Promise.reject(new CodedError("notFound", "No kind"));
  });
}

Deno.test("a default deny is named unless some policy admits the probes in both directions", async () => {
  const cilium = (spec: string) => policy("CiliumNetworkPolicy", spec);
  const dnsOnly =
    "egress: [{toEndpoints: [{}], toPorts: [{ports: [{port: '53', protocol: ANY}]}]}]";
  strictEqual(await find(DENY), "CiliumClusterwideNetworkPolicy p");
  strictEqual(await find(PLAIN_DENY), "NetworkPolicy p");
  ok(await find(DENY, cilium(`endpointSelector: ${PROBES}, ingress: [{fromEntities: [cluster]}]`)));
  ok(await find(cilium(`endpointSelector: {}, ${dnsOnly}`)));
  const harmless = [
    [],
    [cilium(`endpointSelector: {}, ${dnsOnly}, enableDefaultDeny: {egress: false}`)],
    [cilium("nodeSelector: {}, ingress: [{}]")],
    [cilium("endpointSelector: {}, ingress: [{fromEndpoints: [{}]}]")],
    [DENY.replace(
      "{}",
      "{matchExpressions: [{key: 'k8s:io.kubernetes.pod.namespace', operator: NotIn, values: [kube-system]}]}",
    )],
    [policy("NetworkPolicy", "podSelector: {matchLabels: {app: web}}, policyTypes: [Ingress]")],
    [
      DENY,
      cilium(
        `endpointSelector: ${PROBES}, ingress: [{fromEntities: [cluster]}], egress: [{toEntities: [all]}]`,
      ),
    ],
  ];
  for (const policies of harmless) strictEqual(await find(...policies), undefined, policies.join());
});

Deno.test("a deny rule of Cilium wins over every policy that admits the probes", async () => {
  const allow = policy(
    "CiliumNetworkPolicy",
    "endpointSelector: {}, ingress: [{fromEntities: [all]}], egress: [{toEntities: [all]}]",
  );
  const denying = (rules: string) =>
    policy("CiliumClusterwideNetworkPolicy", `endpointSelector: {}, ${rules}`);
  const name = "CiliumClusterwideNetworkPolicy p";
  strictEqual(await find(allow, denying("ingressDeny: [{fromEntities: [cluster]}]")), name);
  strictEqual(await find(allow, denying("egressDeny: [{toEndpoints: [{}]}]")), name);
  strictEqual(await find(allow, denying("ingressDeny: [{fromEntities: [world]}]")), undefined);
});

Deno.test("the manual's policy admits the probes", async () => {
  const page = await Deno.readTextFile(
    new URL("../../../docs/reference/rollout-rules.md", import.meta.url),
  );
  const [, admitting = ""] = /### Network policies.*?```yaml\n(.*?)```/s.exec(page) ?? [];
  strictEqual(await find(DENY, PLAIN_DENY, admitting), undefined);
});
