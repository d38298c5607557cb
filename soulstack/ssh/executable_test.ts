// SPDX-License-Identifier: AGPL-3.0-or-later

import { match, notStrictEqual, ok, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { gunzipSync, zstdDecompressSync } from "node:zlib";
import { archiveOf } from "../../lib/base/bundles.ts";
import { openFolder } from "../soul/testing.ts";
import { AgentExecutable } from "./executable.ts";

/** Longer than a block, and different in each block. */
const RUNTIME = Array.from({ length: 250_000 }, (_, at) => at).join();

function pack(bundles: Record<string, string>): string {
  return RUNTIME + Buffer.concat(archiveOf(bundles)).toString();
}

async function assertUploads(executable: AgentExecutable, content: string): Promise<void> {
  ok(gunzipSync(await executable.compress("gzip")).toString() === content);
  ok(zstdDecompressSync(await executable.compress("zstd")).toString() === content);
  match(await executable.id(), new RegExp(`^${content.length}-`));
}

Deno.test("an upload has the runtime and the agent, and other roles only for an installation", async () => {
  using folder = openFolder();
  const [path, whole] = [folder.at("batuta"), pack({ program: "all", agent: "one", ui: "page" })];
  Deno.writeTextFileSync(path, whole);
  const executable = new AgentExecutable(path);
  const id = await executable.id();
  strictEqual(executable.isUploaded, false);
  await assertUploads(executable, `${RUNTIME}one[["program",3]]00000015`);
  strictEqual(executable.isUploaded, true);
  await assertUploads(new AgentExecutable(path, { isWhole: true }), whole);

  Deno.writeTextFileSync(path, pack({ program: "all", agent: "two", ui: "page" }));
  notStrictEqual(await new AgentExecutable(path).id(), id);
});

Deno.test("an executable without a bundle for the agent is uploaded as it is", async () => {
  using folder = openFolder();
  for (const content of [pack({ program: "all" }), RUNTIME, "#!/bin/sh\n", ""]) {
    Deno.writeTextFileSync(folder.at("batuta"), content);
    await assertUploads(new AgentExecutable(folder.at("batuta")), content);
  }
});
