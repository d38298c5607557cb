// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual, throws } from "node:assert/strict";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { writeAtomically, writeAtomicallySync } from "./atomic_write.ts";

Deno.test("a failed write changes no file, and leaves no draft", async () => {
  using cleanup = new DisposableStack();
  const folder = cleanup.adopt(
    Deno.makeTempDirSync(),
    (path) => Deno.removeSync(path, { recursive: true }),
  );
  const key = join(folder, "tls.key");
  writeAtomicallySync([[key, "old"]]);
  throws(() => writeAtomicallySync([[key, "new"], [join(folder, "missing/tls.pem"), "new"]]));
  await rejects(writeAtomically(key, async (file) => {
    await file.write(new Uint8Array(1));
    throw new Error("The download ends");
  }));
  strictEqual(Deno.readTextFileSync(key), "old");
  deepStrictEqual(readdirSync(folder), ["tls.key"]);
  await writeAtomically(key, async (file) => void await file.write(Uint8Array.of(65)));
  deepStrictEqual([Deno.readTextFileSync(key), (Deno.statSync(key).mode ?? 0) & 0o777], [
    "A",
    0o600,
  ]);
});
