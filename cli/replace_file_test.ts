// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { join } from "node:path";
import { replacePrivateFile, withFileLock } from "./replace_file.ts";

Deno.test("withFileLock() admits one change at a time, and leaves no lock behind", () => {
  const folder = Deno.makeTempDirSync();
  using cleanup = new DisposableStack();
  cleanup.defer(() => Deno.removeSync(folder, { recursive: true }));
  const path = join(folder, "new", "config");
  withFileLock(path, () => {
    replacePrivateFile(path, "first");
    throws(
      () => withFileLock(path, () => replacePrivateFile(path, "second"), 0),
      /it is locked; .* delete ".*config\.lock"/,
    );
  });
  strictEqual(Deno.readTextFileSync(path), "first");
  throws(() => withFileLock(path, () => JSON.parse("{")), SyntaxError);
  withFileLock(path, () => replacePrivateFile(path, "third"), 0);
  strictEqual(Deno.readTextFileSync(path), "third");
  deepStrictEqual([...Deno.readDirSync(join(folder, "new"))].map(({ name }) => name), ["config"]);
});
