// SPDX-License-Identifier: AGPL-3.0-or-later

import { match } from "node:assert/strict";
import { configOf, document } from "./testing.ts";

const PROBES = document("KubeAPIServerConfig", "image: a");
const NO_PROBES = document("KubeAPIServerConfig", "image: a, startupProbes: false");
const KUBE_PRISM = document("KubePrismConfig", "port: 7445, readinessCheck: true");

function anonymous(fields: string): string {
  return document("KubeAuthenticationConfig", `configuration: {anonymous: {${fields}}}`);
}

Deno.test("health checks that need anonymous access are refused without it", () => {
  const paths = (...names: string[]) =>
    anonymous(`enabled: true, conditions: [${names.map((name) => `{path: /${name}}`)}]`);
  const cases: [patches: string[], RegExp][] = [
    [[PROBES, anonymous("enabled: false")], /anonymous does not admit .* \/livez and \/readyz$/],
    [[PROBES, paths("livez", "healthz")], /the probes of \/readyz$/],
    [[PROBES, paths("livez", "readyz"), KUBE_PRISM], /^$/],
    [[PROBES, anonymous("enabled: true")], /^$/],
    [[PROBES, document("KubeAuthenticationConfig", "configuration: {jwt: []}")], /^$/],
    [[NO_PROBES, anonymous("enabled: false")], /^$/],
    [[NO_PROBES, anonymous("enabled: false"), KUBE_PRISM], /^KubePrismConfig.readinessCheck/],
    [[KUBE_PRISM], /^KubePrismConfig.readinessCheck/],
    [[KUBE_PRISM, "cluster: {apiServer: {extraArgs: {anonymous-auth: 'true'}}}"], /^$/],
    [[KUBE_PRISM, "machine: {type: worker}"], /^$/],
  ];
  for (const [patches, expected] of cases) {
    const found = configOf(patches).unusable.filter(({ isCertain }) => isCertain)
      .map(({ path, problem }) => `${path} ${problem}`);
    match(found.join(), expected, patches.join());
  }
});
