// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, rejects, strictEqual } from "node:assert/strict";
import { formatError } from "../../lib/base/errors.ts";
import { Secret } from "../../lib/base/redact.ts";
import { blobPath, hasBlob } from "./blobs.ts";
import { collectFile, collectImage } from "./collect.ts";
import { digestOf } from "./manifest.ts";
import { connectOrigins, type Endpoint } from "./origin.ts";
import { parseReference } from "./reference.ts";
import { HURRIED, startOrigin, temporaryDirectory } from "./testing.ts";

const LAYER = Uint8Array.from({ length: 1000 }, (_, index) => index % 251);
const OTHER = new Uint8Array(10);
const CONTENT = { digest: digestOf(LAYER), size: LAYER.length };

function collect(root: string, endpoint: Endpoint, architectures = ["amd64"]) {
  const collection = { ...HURRIED, root, origins: connectOrigins(() => endpoint) };
  return collectImage(collection, parseReference("a.io/app:1"), architectures);
}

function failsWith(work: Promise<unknown>, pattern: RegExp): Promise<void> {
  return rejects(work, (error) => (match(formatError(error), pattern), true));
}

Deno.test("an image keeps its index, and only the chosen architectures are downloaded", async () => {
  using root = temporaryDirectory();
  await using origin = startOrigin("dXNlcjpwdw==");
  const digest = origin.push("app:1", { amd64: LAYER, arm64: OTHER });
  await failsWith(collect(root.path, origin), /a\.io\/app:1.* 401 \(it is private/);
  const endpoint = { url: origin.url, credentials: new Secret("dXNlcjpwdw==") };
  const image = await collect(root.path, endpoint);
  deepStrictEqual([image.digest, image.architectures], [digest, ["amd64"]]);
  ok(await hasBlob(root.path, CONTENT));
  ok(!origin.downloads.join().includes(digestOf(OTHER)));
  strictEqual(origin.hasLeaked, false, "the storage host gets no credentials");
  await failsWith(collect(root.path, endpoint, ["riscv64"]), /not built for linux\/riscv64/);
});

Deno.test("a download continues where it stopped, also in a later run", async () => {
  using root = temporaryDirectory();
  await using origin = startOrigin();
  origin.push("app:1", { amd64: LAYER });
  let withheld = 700;
  origin.tamper = (bytes, digest) =>
    digest === CONTENT.digest ? bytes.slice(0, Math.min(150, bytes.length - withheld)) : bytes;
  await failsWith(collect(root.path, origin), /ended after 300 of 1000 bytes/);
  withheld = 0;
  await collect(root.path, origin);
  await collect(root.path, origin);
  const requests = origin.downloads.filter((line) => line.includes(CONTENT.digest));
  const offsets = requests.map((line) => Number(/bytes=(\d+)-$/.exec(line)?.[1] ?? 0));
  deepStrictEqual(offsets, [0, 150, 300, 300, 300, 300, 300, 450, 600, 750, 900]);
  deepStrictEqual(await Deno.readFile(blobPath(root.path, CONTENT.digest)), LAYER);
});

Deno.test("a blob with the wrong digest or too many bytes is never stored", async () => {
  using root = temporaryDirectory();
  await using origin = startOrigin();
  origin.push("app:1", { amd64: LAYER });
  for (const [size, pattern] of [[1000, /is damaged/], [1001, /exceeds 1000 bytes/]] as const) {
    origin.tamper = (bytes, digest) => digest === CONTENT.digest ? new Uint8Array(size) : bytes;
    await failsWith(collect(root.path, origin), pattern);
    strictEqual(await hasBlob(root.path, CONTENT), false);
  }
});

Deno.test("a file without a digest is continued only if its entity tag is unchanged", async () => {
  const ranges: (string | null)[] = [];
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, ({ headers }) => {
    ranges.push(headers.get("range"));
    const isRest = headers.get("if-range") === '"1"';
    const rest = { "content-range": "bytes 400-999/1000" };
    return new Response(isRest ? LAYER.slice(400) : LAYER, {
      status: isRest ? 206 : 200,
      headers: { etag: '"1"', connection: "close", ...isRest && rest },
    });
  });
  await using _ = { [Symbol.asyncDispose]: () => server.shutdown() };
  const url = `http://127.0.0.1:${server.addr.port}/kernel`;
  for (
    const [etag, start] of [['"1"', LAYER.slice(0, 400)], ['"0"', new Uint8Array(400)]] as const
  ) {
    using root = temporaryDirectory();
    const partial = `${root.path}/partial/${digestOf(url).slice("sha256:".length)}`;
    await Deno.mkdir(`${root.path}/partial`);
    await Deno.writeFile(partial, start);
    await Deno.writeTextFile(`${partial}.etag`, etag);
    const collection = { ...HURRIED, root: root.path, origins: connectOrigins(() => ({ url })) };
    deepStrictEqual(await collectFile(collection, url, {}), CONTENT);
    deepStrictEqual(await collectFile(collection, url, {}), CONTENT);
  }
  deepStrictEqual(ranges, ["bytes=400-", "bytes=400-"]);
});
