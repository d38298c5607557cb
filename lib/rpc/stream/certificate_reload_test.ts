// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { CertificateFiles, checkedPem } from "../../base/certificate_files.ts";
import { systemClock } from "../../base/clock.ts";
import { createReloadingClient, fetchBuffered } from "../../base/http_client.ts";
import { silentLogger } from "../../base/log.ts";
import { createAuthority, issue } from "./testing_certificates.ts";
import { normalizeKey } from "./tls.ts";

async function makeFolder(cleanup: AsyncDisposableStack): Promise<string> {
  return cleanup.adopt(await Deno.makeTempDir(), (path) => Deno.remove(path, { recursive: true }));
}

Deno.test("a half-renewed pair is reported, and the whole one replaces the old", async () => {
  await using cleanup = new AsyncDisposableStack();
  const [folder, authority] = [await makeFolder(cleanup), await createAuthority()];
  const [old, renewed] = [await issue(authority, "O=old"), await issue(authority, "O=new")];
  const paths = { cert: `${folder}/cert`, key: `${folder}/key` };
  for (const part of ["cert", "key"] as const) Deno.writeTextFileSync(paths[part], old[part]);
  let warnings = 0;
  const files = new CertificateFiles(paths, checkedPem, {
    ...silentLogger,
    warn: () => warnings++,
  });
  Deno.writeTextFileSync(paths.cert, renewed.cert);
  files.reload();
  deepStrictEqual([files.current().cert, warnings], [old.cert, 1]);
  Deno.writeTextFileSync(paths.key, normalizeKey(renewed.key));
  files.reload();
  deepStrictEqual([files.current().cert, warnings], [renewed.cert, 1]);
});

Deno.test("an HTTP client trusts the CA that replaces the one in its file", async () => {
  await using cleanup = new AsyncDisposableStack();
  const path = `${await makeFolder(cleanup)}/ca.pem`;
  const [old, renewed] = [await createAuthority(), await createAuthority()];
  const { cert, key } = await issue(renewed, "O=server");
  const place = { hostname: "127.0.0.1", port: 0, onListen() {}, cert, key: normalizeKey(key) };
  const { addr } = cleanup.use(Deno.serve(place, () => new Response("ok")));
  Deno.writeTextFileSync(path, old.cert);
  const client = cleanup.use(createReloadingClient(path));
  const get = () => fetchBuffered(`https://127.0.0.1:${addr.port}`, { client });
  await rejects(get());
  Deno.writeTextFileSync(path, renewed.cert);
  for (let round = 0; round < 300 && client.current().pem !== renewed.cert; round++) {
    await systemClock.sleep(50);
  }
  strictEqual(await (await get()).text(), "ok");
});
