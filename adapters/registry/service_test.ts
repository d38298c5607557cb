// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { silentLogger } from "../../lib/base/log.ts";
import { listenTcp } from "../../lib/rpc/stream/tcp.ts";
import { blobDirectory, listNames } from "./blobs.ts";
import { openPullThroughCache } from "./cache.ts";
import { serveFiles } from "./http.ts";
import { importBundle } from "./import.ts";
import { digestOf, OCI_INDEX } from "./manifest.ts";
import { registryHandler } from "./service.ts";
import { openBundleStore } from "./store.ts";
import { bundleImages, HURRIED, startOrigin, temporaryDirectory } from "./testing.ts";

const LAYER = Uint8Array.from({ length: 100_000 }, (_, index) => index % 251);
const MAX_BYTES = 250_000;

/** A registry with a bundle of `a.io/team/app:1`, and a cache for `cached.io`. */
async function setUp() {
  await using stack = new AsyncDisposableStack();
  const { path: directory } = stack.use(temporaryDirectory());
  const origin = stack.use(startOrigin());
  const index = origin.push("team/app:1", { amd64: LAYER });
  const images = ["a.io/team/app:1"];
  await importBundle(directory, await bundleImages(origin.url, { directory, name: "one", images }));
  origin.downloads.length = 0;
  const cache = await openPullThroughCache({
    ...HURRIED,
    directory: `${directory}/cache`,
    origins: new Map([["cached.io", origin.url]]),
    maxBytes: MAX_BYTES,
    log: silentLogger,
  });
  const store = await openBundleStore(directory);
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const handler = registryHandler({ store, cache, log: silentLogger, count() {} });
  const serving = serveFiles(listener, handler);
  stack.defer(async () => {
    listener.close();
    await serving;
    await cache.settle();
  });
  const open = (path: string, init: RequestInit = {}) =>
    fetch(`http://127.0.0.1:${listener.port}/v2/${path}`, init);
  const get = async (path: string, init?: RequestInit) => {
    const response = await open(path, init);
    const bytes = await response.bytes();
    const { status, headers } = response;
    return { status, headers, bytes, text: new TextDecoder().decode(bytes) };
  };
  return Object.assign(stack.move(), { origin, index, cache, directory, open, get });
}

Deno.test("the registry serves a manifest under its original host, and no other", async () => {
  await using site = await setUp();
  for (
    const path of [
      "team/app/manifests/1?ns=a.io",
      "a.io/team/app/manifests/1",
      "team/app/manifests/1",
    ]
  ) {
    const { headers, bytes } = await site.get(path);
    deepStrictEqual(
      [digestOf(bytes), headers.get("docker-content-digest"), headers.get("content-type")],
      [site.index, site.index, OCI_INDEX],
    );
  }
  const other = await site.get("team/app/manifests/1?ns=b.io");
  strictEqual(other.status, 404);
  match(other.text, /MANIFEST_UNKNOWN.*no imported bundle has b\.io\/team\/app:1/);
  strictEqual((await site.get(`team/app/manifests/${digestOf(LAYER)}`)).status, 404);
  strictEqual((await site.get("team/app/blobs/sha256:..%2F..%2Flock")).status, 400);
  strictEqual((await site.get("team/app/blobs/uploads/", { method: "POST" })).status, 405);
  deepStrictEqual(JSON.parse((await site.get("team/app/tags/list")).text).tags, ["1"]);
  deepStrictEqual(site.origin.downloads, []);
});

Deno.test("the registry serves ranges of a blob", async () => {
  await using site = await setUp();
  const path = `team/app/blobs/${digestOf(LAYER)}?ns=a.io`;
  const part = await site.get(path, { headers: { range: "bytes=70000-" } });
  deepStrictEqual([part.status, part.headers.get("content-range")], [
    206,
    "bytes 70000-99999/100000",
  ]);
  strictEqual(digestOf(part.bytes), digestOf(LAYER.slice(70_000)));
  strictEqual((await site.get(path, { headers: { range: "bytes=100000-" } })).status, 416);
  strictEqual((await site.get(path, { method: "HEAD" })).headers.get("content-length"), "100000");
});

Deno.test("the cache downloads a blob once, and passes it on while it arrives", async () => {
  await using site = await setUp();
  const layer = LAYER.toReversed();
  site.origin.push("other:1", { amd64: layer });
  const released = Promise.withResolvers<void>();
  site.origin.tamper = (bytes) =>
    new ReadableStream({
      start: (controller) => controller.enqueue(bytes.slice(0, 1000)),
      pull: async (controller) => {
        await released.promise;
        controller.enqueue(bytes.slice(1000));
        controller.close();
      },
    });
  const path = `other/blobs/${digestOf(layer)}?ns=cached.io`;
  const responses = await Promise.all([1, 2, 3].map(() => site.open(path)));
  released.resolve();
  for (const response of responses) strictEqual(digestOf(await response.bytes()), digestOf(layer));
  site.origin.isDown = true;
  strictEqual(digestOf((await site.get(path)).bytes), digestOf(layer));
  strictEqual(site.origin.downloads.filter((line) => line.startsWith("GET")).length, 1);
});

Deno.test("the cache follows a moved tag, and serves the last one during an outage", async () => {
  await using site = await setUp();
  const pull = (tag: string) => site.get(`other/manifests/${tag}?ns=cached.io`);
  let digest = "";
  for (const size of [1, 2]) {
    digest = site.origin.push("other:1", { amd64: new Uint8Array(size) });
    strictEqual(digestOf((await pull("1")).bytes), digest);
  }
  strictEqual((await pull("2")).status, 404);
  site.origin.isDown = true;
  strictEqual(digestOf((await pull("1")).bytes), digest);
  strictEqual((await pull("2")).status, 502);
});

Deno.test("no client of the cache receives all of a blob with the wrong digest", async () => {
  await using site = await setUp();
  const layer = LAYER.toReversed();
  site.origin.push("other:1", { amd64: layer });
  site.origin.tamper = (bytes) => bytes.with(5, 255);
  await rejects(async () => {
    const { status } = await site.get(`other/blobs/${digestOf(layer)}?ns=cached.io`);
    if (status === 502) throw new Error("refused before the first byte");
  });
  await site.cache.settle();
  strictEqual(site.cache.usedBytes, 0);
  deepStrictEqual(await listNames(blobDirectory(`${site.directory}/cache`)), []);
});

Deno.test("the cache stays within its limit, and deletes the least recently used blob", async () => {
  await using site = await setUp();
  const blob = (fill: number, size = 100_000) => new Uint8Array(size).fill(fill);
  const pull = (layer: Uint8Array<ArrayBuffer>) => {
    site.origin.push("other:1", { amd64: layer });
    return site.get(`other/blobs/${digestOf(layer)}?ns=cached.io`);
  };
  for (const fill of [1, 2, 1, 3]) strictEqual((await pull(blob(fill))).status, 200);
  const refusal = await pull(blob(4, MAX_BYTES + 1));
  ok(refusal.status === 503 && refusal.text.includes("maximumSize"), refusal.text);
  deepStrictEqual(
    (await listNames(blobDirectory(`${site.directory}/cache`))).map((name) => `sha256:${name}`),
    [digestOf(blob(1)), digestOf(blob(3))].sort(),
  );
});

Deno.test("the cache revalidates a tag with HEAD", async () => {
  await using site = await setUp();
  const digest = site.origin.push("other:1", { amd64: LAYER });
  site.origin.manifestRequests.length = 0;
  for (let count = 0; count < 3; count++) {
    strictEqual(digestOf((await site.get("other/manifests/1?ns=cached.io")).bytes), digest);
  }
  deepStrictEqual(site.origin.manifestRequests, ["GET", "HEAD", "HEAD"]);
});

Deno.test("the cache pulls from a registry that refuses HEAD for blobs", async () => {
  await using site = await setUp();
  const layer = LAYER.toReversed();
  site.origin.push("other:1", { amd64: layer });
  site.origin.refusesHead = true;
  const digest = digestOf(layer);
  strictEqual(
    await site.cache.blobSize({ host: "cached.io", name: "other" }, digest),
    layer.length,
  );
  strictEqual(digestOf((await site.get(`other/blobs/${digest}?ns=cached.io`)).bytes), digest);
});
