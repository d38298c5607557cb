// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { SERVER_TUNNEL_ADDRESS } from "../../lib/base/tunnel.ts";
import { encodeConfig, loadConfig } from "./config_load.ts";
import { detachConfig, type ServerServices } from "./detach.ts";
import { makeJoinConfig } from "./join_config.ts";

const TUNNEL = `[${SERVER_TUNNEL_ADDRESS}]`;
const PUBLIC = "https://discovery.example/";
const SERVICES: ServerServices = {
  builtIn: ["http://server:5000", "server"],
  publicDiscovery: PUBLIC,
};
const JOIN = makeJoinConfig({ apiUrl: "grpc://server:8090", eventSinkPort: 1, logServerPort: 2 });

function configOf(...documents: readonly object[]): string {
  const texts = documents.map((each) =>
    JSON.stringify(
      "kind" in each ? { apiVersion: "v1alpha1", ...each } : { version: "v1alpha1", ...each },
    )
  );
  return encodeConfig(loadConfig(texts.join("\n---\n")));
}

function detach(documents: readonly object[], services = SERVICES) {
  const config = `${configOf(...documents)}---\n${JOIN.config}`;
  const { removed, ...rest } = detachConfig(config, services);
  const hasOther = Object.fromEntries([...removed].map(([name, { hasOther }]) => [name, hasOther]));
  return { ...rest, hasOther };
}

const discovery = (endpoint: string | undefined, enabled = true) => ({
  discovery: { enabled, registries: { service: { endpoint } } },
});

Deno.test("detachConfig() keeps the other servers of the main document", () => {
  const main = (endpoints: string[], servers: string[], endpoint: string, more = {}) => ({
    machine: { time: { servers }, registries: { mirrors: { "a.io": { endpoints }, ...more } } },
    cluster: discovery(endpoint),
  });
  const own = ["http://server:5000/", `http://${TUNNEL}:8095`];
  const { text, hasOther, leftovers } = detach([
    main([...own, "http://server:5001"], ["server", "ntp"], `http://${TUNNEL}:8093`, {
      "*": { endpoints: own, skipFallback: true },
    }),
  ]);
  strictEqual(text, configOf(main(["http://server:5001"], ["ntp"], PUBLIC)));
  deepStrictEqual([hasOther, leftovers], [{ time: true, mirror: false, discovery: true }, []]);
  strictEqual(detachConfig(text, SERVICES).text, text);
});

Deno.test("detachConfig() removes documents that name only the server", () => {
  const logs = { kind: "KmsgLogConfig", name: "own", url: "tcp://logs:1" };
  const { text, hasOther } = detach([
    logs,
    { kind: "RegistryMirrorConfig", name: "*", endpoints: [{ url: "http://server:5000" }] },
    { kind: "TimeSyncConfig", bootTimeout: "1m", ntp: { servers: ["server"] } },
    { kind: "DiscoveryServiceConfig", name: "embedded", endpoint: `http://${TUNNEL}:8093` },
    { kind: "DiscoveryServiceConfig", name: "default", endpoint: PUBLIC },
  ]);
  const kept = { kind: "DiscoveryServiceConfig", name: "default", endpoint: PUBLIC };
  strictEqual(text, configOf(logs, { kind: "TimeSyncConfig", bootTimeout: "1m" }, kept));
  deepStrictEqual(hasOther, { mirror: false, time: false, discovery: true });
});

Deno.test("detachConfig() turns discovery off without a public service, and reports KubeSpan", () => {
  const machine = { network: { kubespan: { enabled: true } } };
  const { text, usesKubeSpan } = detach(
    [{ machine, cluster: discovery(`http://${TUNNEL}:8093`) }],
    {
      ...SERVICES,
      publicDiscovery: undefined,
    },
  );
  strictEqual(text, configOf({ machine, cluster: discovery(undefined, false) }));
  strictEqual(usesKubeSpan, true);
});

Deno.test("detachConfig() reports other uses of the tunnel, but not the issuer", () => {
  const issuer = `https://${TUNNEL}:10000`;
  const { leftovers } = detach([{
    machine: {
      logging: { destinations: [{ endpoint: `tcp://${TUNNEL}:1`, format: "json_lines" }] },
    },
    cluster: {
      apiServer: {
        certSANs: [SERVER_TUNNEL_ADDRESS],
        extraArgs: { "service-account-issuer": issuer, "api-audiences": issuer },
      },
    },
  }]);
  deepStrictEqual(leftovers, ["machine.logging.destinations.0.endpoint"]);
});

Deno.test("detachConfig() also replaces the server's discovery service outside the tunnel", () => {
  const services = { ...SERVICES, builtIn: ["https://server:8093"] };
  const own = "https://server:8093/";
  const document = (endpoint: string) => ({ kind: "DiscoveryServiceConfig", name: "a", endpoint });
  for (const configWith of [document, (endpoint: string) => ({ cluster: discovery(endpoint) })]) {
    const { text, hasOther } = detach([configWith(own)], services);
    deepStrictEqual([text, hasOther], [configOf(configWith(PUBLIC)), { discovery: true }]);
    deepStrictEqual(detach([configWith("https://other:8093")], services).hasOther, {});
  }
});
