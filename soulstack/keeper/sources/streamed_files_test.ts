// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { create } from "@bufbuild/protobuf";
import { RenderedTaskSchema } from "../../../proto/gen/soul/keeper_pb.ts";
import { StaticFile } from "../../destiny/source/static_files.ts";
import { readCommitFiles } from "./commit_files.ts";
import { indexBatch } from "./large_blobs.ts";
import { fileFinder, StreamedFiles } from "../../ssh/streamed_files.ts";

function digestOf(text: string): string {
  return createHash("sha256").update(text).digest("hex");
}

Deno.test("indexBatch() finds each blob wherever the output is split", async () => {
  const texts = ["one\n", "", "\n2 blob 1\nthree"];
  const blobs = texts.map((text, id) => ({ id: String(id), size: text.length, mode: "100644" }));
  const output = texts.map((text, id) => `${id} blob ${text.length}\n${text}\n`).join("");
  for (let size = 1; size <= output.length; size++) {
    const parts = output.matchAll(new RegExp(`[^]{1,${size}}`, "g")).map(([part]) =>
      Buffer.from(part)
    );
    const found = await indexBatch(ReadableStream.from(parts), blobs, () => Promise.reject());
    deepStrictEqual(
      [...found.values()].map(({ sha256, offset }) => [sha256(), offset]),
      texts.map((text, index) => [digestOf(text), [9, 23, 34][index]]),
    );
  }
});

Deno.test("an agent gets only the files that its request names", async () => {
  using files = new StreamedFiles();
  const sources = new Map(
    ["named", "other"].map((text) => [text, new StaticFile(5, false, () => Buffer.from(text))]),
  );
  const params = { stream: `${digestOf("named")}:5` };
  const find = fileFinder([sources], [
    create(RenderedTaskSchema, { module: "core.file.present", params }),
  ]);
  const ask = (text: string, offset = 0) =>
    files.answer({ sha256: `file:${digestOf(text)}`, offset }, find);
  strictEqual(String((await ask("named", 1)).data), "amed");
  ok((await ask("other")).error);
  ok((await ask("named", 6)).error);
});

Deno.test("a commit's files beyond the memory budget are streamed, and one above 1 GiB is refused unread", async () => {
  const sizes = [2 ** 30 + 1, 2 ** 30, ...Array(10).fill(5 << 20)];
  const lines = sizes.map((size, id) => `100644 blob ${id} ${size}\tfiles/${id}`);
  const files = await readCommitFiles(
    ["100644 blob a 1\tdestiny.yml", ...lines].join("\0"),
    () => Promise.resolve(new Map()),
    (large) => {
      deepStrictEqual(large.map(({ id }) => id), ["1", "11"]);
      return Promise.resolve(new Map());
    },
  );
  match(String(files.get("files/0")), /1073741825 bytes, and the limit is 1 GiB/);
});
