// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual, throws } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gunzipSync } from "node:zlib";
import { silentLogger } from "../../lib/base/log.ts";
import { Metadata } from "../../lib/rpc/grpc/metadata.ts";
import { findField } from "../../lib/rpc/http1/head.ts";
import { answer, routeOf } from "../../lib/rpc/http1/routes.ts";
import { startBuild } from "./builder.ts";
import { filesIn, type UiSource } from "./files.ts";
import { createUiRoutes } from "./routes.ts";

async function get(source: UiSource, path: string, ...headers: string[]) {
  const routes = createUiRoutes({
    source,
    log: silentLogger,
    mustSignIn: ({ metadata }) => metadata.has("x-signed-out"),
  });
  const { status, fields, body } = await answer(routeOf(routes, "GET", path), {
    ...{ method: "GET", path, host: "t", contentType: "", remoteAddress: "::1", remotePort: 1 },
    metadata: new Metadata(headers),
    body: new Uint8Array(),
  });
  return {
    status,
    body: Buffer.from(body),
    header: (name: string) => findField(fields, name) ?? "",
  };
}

function makeFolder(cleanup: DisposableStack): string {
  return cleanup.adopt(
    Deno.makeTempDirSync(),
    (path) => Deno.removeSync(path, { recursive: true }),
  );
}

Deno.test("every view gets the page, files are compressed and cached, nothing else is served", async () => {
  using cleanup = new DisposableStack();
  const folder = makeFolder(cleanup);
  throws(() => filesIn(folder), /--ui-dir .* has no index.html/);
  Deno.mkdirSync(`${folder}/ui`);
  for (const name of ["ui/index.html", "ui/a-12AB34CD.js", "ui/state.key", "outside.js"]) {
    Deno.writeTextFileSync(`${folder}/${name}`, name);
  }
  const ask = get.bind(null, filesIn(`${folder}/ui`));
  const page = await ask("/ui/clusters/a.js?tab=b");
  deepStrictEqual([String(page.body), page.header("cache-control")], ["ui/index.html", "no-cache"]);
  match(
    page.header("content-security-policy"),
    /^default-src 'self'(?:; [a-z-]+ '(?:none|self)')+$/,
  );
  strictEqual((await ask("/ui/", "if-none-match", `"x", ${page.header("etag")}`)).status, 304);
  Deno.writeTextFileSync(`${folder}/ui/index.html`, "new");
  strictEqual(String((await ask("/ui/", "if-none-match", page.header("etag"))).body), "new");
  const script = await ask("/ui/files/a-12AB34CD.js", "accept-encoding", "br, GZIP;q=0.5");
  strictEqual(String(gunzipSync(script.body)), "ui/a-12AB34CD.js");
  match(script.header("cache-control"), /immutable/);
  strictEqual(String((await ask("/ui/", "accept-encoding", "gzip;q=0")).body), "new");
  for (const name of ["b.js", "../outside.js", "..%2Foutside.js", "state.key", "", "constructor"]) {
    strictEqual((await ask(`/ui/files/${name}`)).status, 404, name);
  }
  strictEqual((await ask("/ui?q=a")).header("location"), "/ui/?q=a");
  strictEqual(
    (await ask("/ui/x?a=b&c", "x-signed-out", "1")).header("location"),
    "/auth/?next=%2Fui%2Fx%3Fa%3Db%26c",
  );
});

Deno.test("the manual is served without a sign-in, and an unknown page is not found", async () => {
  using cleanup = new DisposableStack();
  const folder = makeFolder(cleanup);
  for (const name of ["index.html", "help.index.html", "help.a.b.html"]) {
    Deno.writeTextFileSync(`${folder}/${name}`, name);
  }
  const read = async (path: string): Promise<string> =>
    String((await get(filesIn(folder), path, "x-signed-out", "1")).body);
  for (const path of ["/ui/help", "/ui/help/"]) strictEqual(await read(path), "help.index.html");
  for (const path of ["a/b", "a/b/", "a/b.md?c"]) {
    strictEqual(await read(`/ui/help/${path}`), "help.a.b.html");
  }
  for (const path of ["a", "../index", "%2e%2e"]) {
    match(await read(`/ui/help/${path}`), /no such page/);
  }
});

Deno.test("the build gets no secrets and runs again only after a source has changed", async () => {
  using cleanup = new DisposableStack();
  const folder = makeFolder(cleanup);
  const [runs, source] = [`${folder}/the runs`, `${folder}/main.ts`];
  const script = `echo "run$BATUTA_BUILD_SECRET" >>"$0"; echo '{"a.gz":"b2s="}'`;
  const startAndGet = async (): Promise<string> => {
    Deno.env.set("BATUTA_BUILD_SECRET", "secret");
    const files = startBuild({
      command: ["/bin/sh", "-c", script, runs],
      sources: [source],
      cacheFile: `${folder}/dist/cache`,
    });
    Deno.env.delete("BATUTA_BUILD_SECRET");
    return String((await get(files, "/ui/files/a.gz")).body);
  };
  Deno.writeTextFileSync(source, "1");
  deepStrictEqual([await startAndGet(), await startAndGet()], ["ok", "ok"]);
  strictEqual(Deno.readTextFileSync(runs), "run\n");
  Deno.writeTextFileSync(source, "22");
  strictEqual(await startAndGet(), "ok");
  strictEqual(Deno.readTextFileSync(runs), "run\nrun\n");
});

Deno.test("the build inherits NODE_EXTRA_CA_CERTS, which names the CA of an npm registry", async () => {
  using cleanup = new DisposableStack();
  const own = Deno.env.get("NODE_EXTRA_CA_CERTS");
  cleanup.defer(() => {
    if (own === undefined) Deno.env.delete("NODE_EXTRA_CA_CERTS");
    else Deno.env.set("NODE_EXTRA_CA_CERTS", own);
  });
  Deno.env.set("NODE_EXTRA_CA_CERTS", "/etc/private-ca.pem");
  const script = `test "$NODE_EXTRA_CA_CERTS" = /etc/private-ca.pem && echo '{"a.gz":"b2s="}'`;
  const files = startBuild({
    command: ["/bin/sh", "-c", script],
    sources: [],
    cacheFile: `${makeFolder(cleanup)}/cache`,
  });
  strictEqual(String((await get(files, "/ui/files/a.gz")).body), "ok");
});

Deno.test("a failed build is reported to every request and is not cached", async () => {
  using cleanup = new DisposableStack();
  const folder = makeFolder(cleanup);
  const files = startBuild({
    command: ["/bin/sh", "-c", "echo offline >&2; exit 1"],
    sources: [],
    cacheFile: `${folder}/cache`,
  });
  strictEqual((await get(files, "/ui/files/a.gz")).status, 503);
  await rejects(files("a.gz"), /web interface: offline\. Fix the cause/);
  deepStrictEqual([...Deno.readDirSync(folder)], []);
});
