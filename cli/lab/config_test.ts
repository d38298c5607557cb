// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { prepareLab } from "./config.ts";

Deno.test("prepareLab() reuses the key and ports of a persistent directory", async () => {
  const state = await Deno.makeTempDir();
  try {
    const first = await prepareLab({ state, logLevel: "error" });
    const key = await Deno.readTextFile(`${state}/state.key`);
    const second = await prepareLab({ state, logLevel: "error" });
    assert.equal(first.isThrowAway, false);
    assert.equal(first.document, second.document);
    assert.equal(await Deno.readTextFile(`${state}/state.key`), key);
    assert.equal(((await Deno.stat(`${state}/state.key`)).mode ?? 0) & 0o077, 0);
    assert.match(first.document, /"kind":"sqlite"/);
  } finally {
    await Deno.remove(state, { recursive: true });
  }
});

Deno.test("prepareLab() binds to loopback unless another address is given", async () => {
  for (const [apiBind, isPublic] of [[undefined, false], ["0.0.0.0:9", true]] as const) {
    const { directory, document, isThrowAway } = await prepareLab({
      state: "memory",
      logLevel: "error",
      ...(apiBind === undefined ? {} : { apiBind }),
    });
    await Deno.remove(directory, { recursive: true });
    assert.equal(isThrowAway, true);
    const { api, siderolink, state } = JSON.parse(document);
    assert.deepEqual(api, { bindAddress: apiBind ?? "127.0.0.1:8080", allowPublicBind: isPublic });
    assert.match(siderolink.bindAddress, /^127\.0\.0\.1:\d+$/);
    assert.deepEqual(state, { kind: "memory" });
  }
});

Deno.test("prepareLab() gives two labs different ports for their Kubernetes proxies", async () => {
  const addresses = [];
  for (const apiBind of ["127.0.0.1:18080", "[::1]:18081"]) {
    const { directory, document } = await prepareLab({
      state: "memory",
      logLevel: "error",
      apiBind,
    });
    await Deno.remove(directory, { recursive: true });
    addresses.push(JSON.parse(document).kubernetesProxy.bindAddress);
  }
  assert.match(addresses.join(" "), /^127\.0\.0\.1:(?!8095 )\d+ \[::1\]:(?!8095$)\d+$/);
});

Deno.test("prepareLab() allows the given browser origins", async () => {
  const { parseConfig } = await import("../../server/config/parse_config.ts");
  const { directory, document } = await prepareLab({
    state: "memory",
    logLevel: "error",
    browserOrigin: ["http://localhost:4466/"],
  });
  await Deno.remove(directory, { recursive: true });
  assert.deepEqual(parseConfig(document).api.browserOrigins, ["http://localhost:4466"]);
});
