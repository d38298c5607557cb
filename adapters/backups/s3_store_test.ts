// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { systemClock } from "../../lib/base/clock.ts";
import { createArchives, nameOfBackup } from "./archive.ts";
import { openS3Store } from "./s3_store.ts";
import { backupOf, fakeSnapshot } from "./testing.ts";

const { signal } = new AbortController();
const OWNER = { uuid: "u", key: new Uint8Array(32) };

/**
 * A mock S3 server, for responses that a real one cannot be made to send. Records the method and
 * first query parameter of each request.
 */
function serve(answer: (call: string, body: ArrayBuffer, headers: Headers) => string | Response) {
  const calls: string[] = [];
  const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, async (request) => {
    const body = await request.arrayBuffer();
    const call = `${request.method} ${[...new URL(request.url).searchParams.keys()][0] ?? ""}`
      .trim();
    calls.push(call);
    const given = answer(call, body, request.headers);
    return typeof given === "string" ? new Response(given) : given;
  });
  const endpoint = `http://127.0.0.1:${server.addr.port}`;
  const bucket = {
    bucket: "b",
    region: "",
    endpoint,
    accessKeyId: "a",
    secretAccessKey: "s",
    sessionToken: "",
  };
  return { calls, bucket, [Symbol.asyncDispose]: () => server.shutdown() };
}

Deno.test("no request is sent without credentials, and no redirect is followed", async () => {
  await using s3 = serve(() => new Response("", { status: 307, headers: { location: "/other" } }));
  await rejects(
    openS3Store({ ...s3.bucket, accessKeyId: " " }).list("u", signal),
    /needs an access key/,
  );
  await rejects(openS3Store(s3.bucket).list("u", signal), /answers 307/);
  strictEqual(s3.calls.length, 1);
});

Deno.test("listing follows pages, retries a 503, and rejects an HTML response", async () => {
  const page = (name: string, more = "") =>
    `<ListBucketResult><Contents><Key>u/${name}</Key><Size>1</Size></Contents>${more}</ListBucketResult>`;
  const answers = [
    page("a", "<NextContinuationToken>t</NextContinuationToken>"),
    new Response("", { status: 503 }),
    page("b"),
  ];
  await using s3 = serve(() => answers.shift() ?? "<html></html>");
  deepStrictEqual((await openS3Store(s3.bucket).list("u", signal)).map(({ name }) => name), [
    "a",
    "b",
  ]);
  await rejects(openS3Store(s3.bucket).list("u", signal), /did not return an S3 response/);
});

Deno.test("a failed upload is aborted, and a file that fails verification is removed", async () => {
  await using s3 = serve((call) =>
    call === "POST uploads"
      ? "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>"
      : "<ListBucketResult/>"
  );
  const archive = createArchives({ clock: systemClock, recoveryKeys: [] })(s3.bucket);
  ok(archive);
  await rejects(
    archive.save(OWNER, backupOf(fakeSnapshot(6 << 20).subarray(0, -1)), signal),
    /truncated/,
  );
  deepStrictEqual(s3.calls.slice(-2), ["PUT partNumber", "DELETE uploadId"]);
  await rejects(archive.save(OWNER, backupOf(fakeSnapshot(512)), signal), /Cannot read backup/);
  deepStrictEqual(s3.calls.slice(-3), ["PUT", "GET", "DELETE"]);
});

Deno.test("each part has its SHA-256, and also its MD5 once the bucket has refused one without", async () => {
  const refusal = "<Error><Code>InvalidRequest</Code></Error>";
  for (const hasObjectLock of [false, true]) {
    const parts: string[] = [];
    await using s3 = serve((call, body, headers) => {
      if (call !== "PUT partNumber") {
        return "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>";
      }
      const hash = (name: string) => createHash(name).update(new Uint8Array(body));
      const hasSha256 = headers.get("x-amz-content-sha256") === hash("sha256").digest("hex");
      const hasMd5 = headers.get("content-md5") === hash("md5").digest("base64");
      parts.push(`${hasSha256 ? "sha256" : ""}${hasMd5 ? "+md5" : ""}`);
      return hasObjectLock && !hasMd5 ? new Response(refusal, { status: 400 }) : "";
    });
    await openS3Store(s3.bucket).write(
      "u/a",
      ReadableStream.from([new Uint8Array(6 << 20)]),
      signal,
    );
    deepStrictEqual(
      parts,
      hasObjectLock ? ["sha256", "sha256+md5", "sha256+md5"] : ["sha256", "sha256"],
    );
    strictEqual(s3.calls.at(-1), "POST uploadId");
  }
});

Deno.test("a backup that the bucket returns changed or truncated is removed", async () => {
  const faults = [
    (file: Uint8Array<ArrayBuffer>) => file.fill(0, 600_000, 600_016),
    (file: Uint8Array<ArrayBuffer>) => file.subarray(0, -1),
  ];
  for (const damage of faults) {
    let stored = new Uint8Array();
    await using s3 = serve((call, body) => {
      if (call === "PUT") stored = damage(new Uint8Array(body));
      return call === "GET" ? new Response(stored) : "<ListBucketResult/>";
    });
    const archive = createArchives({ clock: systemClock, recoveryKeys: [] })(s3.bucket);
    ok(archive);
    await rejects(archive.save(OWNER, backupOf(fakeSnapshot(1 << 20)), signal), {
      code: "dataLoss",
    });
    deepStrictEqual(s3.calls.slice(-3), ["PUT", "GET", "DELETE"]);
  }
});

Deno.test("a broken response body and a RequestTimeout are retried", async () => {
  const broken = new ReadableStream<Uint8Array>({
    start: (controller) => controller.enqueue(new TextEncoder().encode("<List")),
    pull: async (controller) => {
      await systemClock.sleep(0);
      controller.close();
    },
  });
  const answers = [
    new Response(broken, { headers: { "content-length": "100" } }),
    new Response("<Error><Code>RequestTimeout</Code></Error>", { status: 400 }),
  ];
  await using s3 = serve(() => answers.shift() ?? "<ListBucketResult/>");
  deepStrictEqual(await openS3Store(s3.bucket).list("u", signal), []);
  strictEqual(s3.calls.length, 3);
});

Deno.test("etcdBackup.s3Addressing puts the bucket in the path or in the host name", () => {
  const bucket = {
    bucket: "etcd",
    region: "",
    endpoint: "https://s3.example.com:9000/",
    accessKeyId: "a",
    secretAccessKey: "s",
    sessionToken: "",
  };
  const placeOf = (s3Addressing: "path" | "virtualHosted") =>
    createArchives({ clock: systemClock, recoveryKeys: [], s3Addressing })(bucket)?.place;
  strictEqual(placeOf("path"), "https://s3.example.com:9000/etcd");
  strictEqual(placeOf("virtualHosted"), "https://etcd.s3.example.com:9000");
});

Deno.test("backups in the folder stay restorable after a bucket is added, also while it is down", async () => {
  await using cleanup = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  cleanup.defer(() => Deno.remove(folder, { recursive: true }));
  const findArchive = createArchives({ folder, clock: systemClock, recoveryKeys: [] });
  const snapshot = fakeSnapshot(512);
  const old = await findArchive(undefined)?.save(OWNER, backupOf(snapshot), signal);
  const newer = nameOfBackup(Date.now() + 60_000);
  let answer: () => string | Response = () =>
    `<ListBucketResult><Contents><Key>u/${newer}</Key><Size>1</Size></Contents></ListBucketResult>`;
  const archive = findArchive(cleanup.use(serve(() => answer())).bucket);
  ok(old && archive?.kind === "s3");
  const listed = async () => {
    const { backups, error } = await archive.listRestorable("u", signal);
    return [backups.map(({ name }) => name), error !== ""];
  };
  deepStrictEqual(await listed(), [[newer, old.name], false]);
  // Retention lists with this method.
  deepStrictEqual((await archive.list("u", signal)).map(({ name }) => name), [newer]);
  answer = () => new Response("", { status: 403 });
  deepStrictEqual(await listed(), [[old.name], true]);
  strictEqual((await archive.verify(OWNER, old.name, signal)).cluster, "one");
  ok(
    snapshot.equals(
      await new Blob(
        await Array.fromAsync(archive.read(OWNER, old.name, signal), (chunk) => chunk.slice()),
      ).bytes(),
    ),
  );
  await rejects(archive.verify(OWNER, newer, signal), /Cannot read backup/);
});
