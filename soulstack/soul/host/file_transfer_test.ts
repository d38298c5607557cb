// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { FromKeeperSchema, SoulprintFactsSchema } from "../../../proto/gen/soul/keeper_pb.ts";
import { runSession } from "../session.ts";
import { converge, expect, openFolder, refuse, task } from "../testing.ts";

const BYTES = new Uint8Array(6 << 20).fill(7);
const SHA256 = createHash("sha256").update(BYTES).digest("hex");
const stream = `${SHA256}:${BYTES.length}`;

Deno.test("a streamed file is transferred only if its checksum differs, and never in a dry run", async () => {
  let transfers = 0;
  using host = openFolder("", async function* () {
    transfers++;
    yield BYTES;
  });
  const path = host.at("f");
  await converge(host, task("file.present", { path, stream }));
  await converge(host, task("file.present", { path, stream, mode: "0600" }));
  strictEqual(transfers, 1);
  await host.sh("printf x | dd of=f bs=1 seek=4000000 conv=notrunc");
  await converge(host, task("file.present", { path, stream }));
  strictEqual(await host.sh("sha256sum f; stat -c %a f"), `${SHA256}  f\n600`);
});

Deno.test("a broken, wrong or invalid transfer leaves the old file and nothing else", async () => {
  let rest: Uint8Array | Error = new Error("connection lost");
  using host = openFolder("", async function* () {
    yield BYTES.subarray(1);
    if (rest instanceof Error) throw rest;
    yield rest;
  });
  await host.sh("echo old >f");
  const copy = task("file.present", { path: host.at("f"), stream, validate: "false %s" });
  await refuse(host, copy, /connection lost/, "changed");
  rest = Uint8Array.of(8);
  await refuse(host, copy, /file.checksum/, "changed");
  rest = Uint8Array.of(7);
  await refuse(host, copy, /validation_failed/, "changed");
});

Deno.test("a transfer removes the partial file of a killed agent, but not that of a running one", async () => {
  const [begun, resumed] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  using slow = openFolder("", async function* () {
    yield BYTES;
    begun.resolve();
    await resumed.promise;
  });
  using fast = openFolder("", () => ReadableStream.from([BYTES]));
  const first = expect(slow, "changed", [task("file.present", { path: slow.at("a"), stream })]);
  await begun.promise;
  await slow.sh(`echo part >.soul-${crypto.randomUUID()}.part~`);
  await expect(fast, "changed", [task("file.present", { path: slow.at("b"), stream })]);
  resumed.resolve();
  await first;
  strictEqual(await slow.sh("ls -A"), "a\nb");
});

Deno.test("a session whose sender goes away ends its transfer, and removes the partial file", async () => {
  using host = openFolder();
  const tasks = [task("file.present", { path: host.at("f"), stream }, { timeout: "20s" })];
  const asked = Promise.withResolvers<void>();
  async function* messages() {
    yield create(FromKeeperSchema, { payload: { case: "applyRequest", value: { tasks } } });
    await asked.promise;
  }
  let code: string | undefined;
  await runSession({
    facts: create(SoulprintFactsSchema),
    messages: messages(),
    signal: new AbortController().signal,
    send({ payload }) {
      if (payload?.case === "pluginRequest") asked.resolve();
      if (payload?.case === "taskEvent") code = payload.value.error?.code;
    },
  });
  strictEqual(code, "file.transfer_failed");
  strictEqual(await host.sh("ls -A"), "");
});

Deno.test("purge keeps the streamed files of a tree", async () => {
  using host = openFolder("", () => ReadableStream.from([BYTES]));
  await host.sh("mkdir d; touch d/stray");
  const tree = { files: {}, streams: { "bin/run": stream }, executables: ["bin/run"], purge: true };
  await converge(host, task("directory.present", { path: host.at("d"), ...tree }));
  strictEqual(await host.sh("find d -type f -printf '%p %m %s'"), "d/bin/run 755 6291456");
});
