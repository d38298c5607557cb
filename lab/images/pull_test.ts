// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { createAuthority, issue } from "../../lib/rpc/stream/testing_certificates.ts";
import { normalizeKey } from "../../lib/rpc/stream/tls.ts";
import { createBoot } from "../boot/boot.ts";
import { readMachineConfig } from "../machine_config.ts";
import { paceAt } from "../machine_core.ts";
import { createCore } from "../machine_options.ts";
import { imageRegistry } from "./image_registry.ts";
import { pullImage } from "./pull.ts";

/** Pulls `a.io/NAME:1` on an air-gapped machine that has these configuration documents. */
function pull(name: string, ...documents: object[]) {
  const core = createCore({ kernelArgs: "", isAirGapped: true, pace: paceAt(1e6) });
  const boot = createBoot(core, new AbortController().signal);
  const texts = documents.map((each) => JSON.stringify({ apiVersion: "v1alpha1", ...each }));
  if (texts.length > 0) boot.config = readMachineConfig(texts.join("\n---\n"));
  return pullImage(boot, `a.io/${name}:1`);
}

function mirror(name: string, ...endpoints: object[]): object {
  return { kind: "RegistryMirrorConfig", name, endpoints };
}

function startRegistry(tls?: { readonly cert: string; readonly key: string }) {
  const images = imageRegistry((name) => name === "app" ? { name } : undefined);
  const requests: string[] = [];
  const options = { hostname: "127.0.0.1", port: 0, onListen() {}, ...tls };
  const server = Deno.serve(options, async ({ method, url }) => {
    const { pathname, search } = new URL(url);
    requests.push(`${method} ${pathname.replace(/sha256:\w+/, "DIGEST")}${search}`);
    return await images(pathname) ?? new Response(null, { status: 404 });
  });
  const host = `127.0.0.1:${server.addr.port}`;
  return { host, requests, [Symbol.asyncDispose]: () => server.shutdown() };
}

Deno.test("an air-gapped machine pulls every part of an image from its mirrors, in their order", async () => {
  await using registry = startRegistry();
  const url = `http://${registry.host}`;
  await rejects(pull("app"), /a\.io:443: network is unreachable/);
  await rejects(pull("app", mirror("b.io", { url })), /network is unreachable/);
  const endpoints = [{ url: `${url}/harbor`, overridePath: true }, { url }];
  deepStrictEqual(await pull("app", mirror("*"), mirror("a.io", ...endpoints)), { name: "app" });
  deepStrictEqual(registry.requests, [
    "HEAD /harbor/app/manifests/1?ns=a.io",
    "HEAD /v2/app/manifests/1?ns=a.io",
    ...Array(2).fill("GET /v2/app/manifests/DIGEST?ns=a.io"),
    ...Array(2).fill("GET /v2/app/blobs/DIGEST?ns=a.io"),
  ]);
  await rejects(pull("other", mirror("*", { url })), { code: "notFound" });
});

Deno.test("an air-gapped machine trusts a mirror's private CA only if it is configured", async () => {
  const authority = await createAuthority();
  const { cert, key } = await issue(authority, "CN=mirror");
  await using registry = startRegistry({ cert, key: normalizeKey(key) });
  const own = mirror("*", { url: `https://${registry.host}` });
  await rejects(pull("app", own), /failed to verify certificate/);
  const roots = { kind: "TrustedRootsConfig", name: "site", certificates: authority.cert };
  const tls = { kind: "RegistryTLSConfig", name: registry.host, ca: authority.cert };
  for (const trust of [roots, tls]) deepStrictEqual(await pull("app", own, trust), { name: "app" });
});
