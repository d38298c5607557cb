// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { imageRegistry } from "../../../lab/images/image_registry.ts";
import { connectImageFactory } from "../../api/schematics.ts";
import { parseConfig } from "../../config/parse_config.ts";
import { readInstallerVersion } from "./installer_version.ts";

function serve(answer: (path: string, authorization: string | null) => Promise<Response>) {
  return Deno.serve({ hostname: "127.0.0.1", port: 0, onListen: () => {} }, async (request) => {
    const { pathname } = new URL(request.url);
    const response = await answer(pathname, request.headers.get("authorization"));
    response.headers.set("connection", "close");
    return response;
  });
}

Deno.test("the factory's password is not sent to the host that the factory redirects to", async () => {
  const images = imageRegistry((name, tag) =>
    name.startsWith("alt-orchestra-metal-installer/")
      ? { "alpha.talos.dev/version": tag === "v11.2" ? "v1.13.4" : tag }
      : undefined
  );
  const leaked: (string | null)[] = [];
  await using storage = serve(async (path, authorization) => {
    leaked.push(authorization);
    return await images(path) ?? new Response(null, { status: 404 });
  });
  await using factory = serve((path, authorization) => {
    const location = `http://127.0.0.1:${storage.addr.port}${path}`;
    return Promise.resolve(
      authorization === `Basic ${btoa("ann:hush")}`
        ? new Response(null, { status: 307, headers: { location } })
        : new Response(null, { status: 401, headers: { "www-authenticate": "Basic" } }),
    );
  });
  const baseUrl = `http://127.0.0.1:${factory.addr.port}`;
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
    wireguard: { advertisedEndpoint: "batuta.example.org:50180" },
    state: { kind: "memory" },
    distribution: "alt",
    imageFactory: { baseUrl, pxeBaseUrl: baseUrl, username: "ann", password: "hush" },
  }));
  const { signal } = new AbortController();
  strictEqual(await readInstallerVersion(config, "11.2", signal), "1.13.4");
  await rejects(readInstallerVersion(config, "11.3", signal), /has no Talos release in its label/);
  await rejects(connectImageFactory(config.imageFactory).versions(signal), /status 307/);
  ok(leaked.length > 0);
  deepStrictEqual(new Set(leaked), new Set([null]));
});
