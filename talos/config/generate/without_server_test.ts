// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { parseContract } from "../contract.ts";
import { applyConvertedPatches } from "../convert/convert.ts";
import { configFacts, parseDocuments } from "../documents.ts";
import { generateBundle } from "../secrets/bundle.ts";
import { validateConfig } from "../validate/validate.ts";
import { generateManagedBase } from "./managed.ts";
import { withBootSettings } from "./without_server.ts";
import { listHostAddresses } from "./testing.ts";
import { routeInText, type WorkerRoute } from "./worker_endpoint.ts";

const BUNDLE = await generateBundle({ contract: parseContract("v1.6"), nowMs: Date.now() });
const [SERVER, BALANCER] = ["fdae:41e4:649b:9303::1", "https://[fdae:41e4:649b:9303::1]:10000"];
const VERSIONS = ["v1.11", "v1.13", "v1.14"];
const TIME = "apiVersion: v1alpha1\nkind: TimeSyncConfig\n";

function generate(talosVersion: string, patches: string[], route?: WorkerRoute): string {
  const contract = parseContract(talosVersion);
  const base = generateManagedBase({
    bundle: BUNDLE,
    contract,
    clusterName: "c",
    endpoint: BALANCER,
    kubernetesVersion: "1.34.1",
    machineType: "worker",
  }, {});
  const text = withBootSettings(applyConvertedPatches(base, patches), contract, route);
  const problems = validateConfig(text, { talosVersion, mode: "cloud" });
  deepStrictEqual(problems.filter(({ severity }) => severity === "error"), []);
  return text;
}

Deno.test("the boot timeout takes the form of the patches, and a user's own value wins", () => {
  const cases: [patch: string | undefined, timeouts: string[]][] = [
    [undefined, ["2m0s"]],
    ["machine: {time: {servers: [192.0.2.123]}}", ["2m0s"]],
    ["machine: {time: {bootTimeout: 10m}}", ["10m0s"]],
    ["machine: {time: {disabled: true}}", []],
    [`${TIME}ntp: {servers: [192.0.2.123]}`, ["2m0s"]],
    [`${TIME}bootTimeout: 30s`, ["30s"]],
    [`${TIME}enabled: false`, []],
  ];
  for (const version of VERSIONS) {
    for (const [patch, timeouts] of cases) {
      if (version === "v1.11" && patch?.startsWith(TIME)) continue;
      const text = generate(version, patch === undefined ? [] : [patch]);
      deepStrictEqual(text.match(/(?<=bootTimeout: )\S+/g) ?? [], timeouts, `${version} ${patch}`);
      strictEqual(text.includes("192.0.2.123"), patch?.includes("192.0.2.123") ?? false);
    }
  }
});

Deno.test("a worker's name leads to its control planes and the server, beside a user's entries", () => {
  const own = "machine: {network: {extraHostEntries: [{ip: 192.0.2.1, aliases: [nas.example]}]}}";
  for (const version of VERSIONS) {
    for (const usesName of [true, false]) {
      const text = generate(version, [own], { addresses: ["192.0.2.1", "2001:db8::2"], usesName });
      const documents = parseDocuments(text);
      deepStrictEqual(listHostAddresses(documents), ["192.0.2.1", "2001:db8::2", SERVER]);
      const endpoint = usesName ? "https://control-plane.batuta.internal:6443" : BALANCER;
      strictEqual(configFacts(documents).endpoint, endpoint);
      deepStrictEqual(routeInText(text), { addresses: ["192.0.2.1", "2001:db8::2"], usesName });
      strictEqual(text.match(/nas\.example/g)?.length, 1);
    }
  }
});

Deno.test("a worker without KubePrism keeps the load balancer as its endpoint", () => {
  const off = "machine: {features: {kubePrism: {enabled: false}}}";
  for (const version of VERSIONS) {
    const text = generate(version, [off], { addresses: ["192.0.2.1"], usesName: true });
    strictEqual(configFacts(parseDocuments(text)).endpoint, BALANCER, version);
    strictEqual(text.includes("batuta.internal"), false);
  }
});
