// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, throws } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { archiveOf, openArchive, runBundle } from "./bundles.ts";
import { openEmbeddedFile } from "./testing_embedded_file.ts";

Deno.test("an archive is read from the end of a file, also after the file is removed", () => {
  const path = Deno.makeTempFileSync();
  const bytes = Buffer.concat([Buffer.from("runtime"), ...archiveOf({ a: "μs", b: "", c: "end" })]);
  Deno.writeFileSync(path, bytes);
  using file = Deno.openSync(path, { read: true, write: true });
  Deno.removeSync(path);
  const { start, read } = openArchive(file);
  deepStrictEqual(start, "runtime".length);
  const texts = ["c", "a", "b", "d"].map(read).map((each) => each && Buffer.from(each).toString());
  deepStrictEqual(texts, ["end", "μs", "", undefined]);
  file.truncateSync(bytes.length - 1);
  throws(() => openArchive(file), /does not end with the index/);
});

Deno.test("an archive is read from a file that deno compile has embedded", () => {
  const bytes = Buffer.concat(archiveOf({ a: "first", b: "second" }));
  const { read } = openArchive(openEmbeddedFile(bytes));
  deepStrictEqual(["b", "a"].map((name) => new TextDecoder().decode(read(name))), [
    "second",
    "first",
  ]);
  throws(() => openArchive(openEmbeddedFile(bytes.subarray(1))).read("a"), /truncated/);
});

Deno.test("runBundle() rejects if a bundle does not compile, or fails later", async () => {
  const run = (text: string) => runBundle("test", new TextEncoder().encode(text));
  await rejects(run("{"), SyntaxError);
  await rejects(run("Promise.reject(new RangeError())"), RangeError);
});
