// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual, throws } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { CertificateFiles } from "./certificate_files.ts";
import { readKeyFile, readTextFile } from "./text_file.ts";

function withFile(bytes: Uint8Array, use: (path: string) => void): void {
  using cleanup = new DisposableStack();
  const path = cleanup.adopt(Deno.makeTempFileSync(), Deno.removeSync);
  Deno.writeFileSync(path, bytes);
  use(path);
}

Deno.test("a file reads the same with a byte order mark, and in UTF-16", () => {
  const text = "-----BEGIN CERTIFICATE-----\n";
  const marked = `\ufeff${text}`;
  const utf16 = Buffer.from(marked, "utf16le");
  for (
    const bytes of [Buffer.from(text), Buffer.from(marked), utf16, Buffer.from(utf16).swap16()]
  ) {
    withFile(bytes, (path) => {
      deepStrictEqual([readTextFile(path), readKeyFile(path)], [text, text]);
      deepStrictEqual(new CertificateFiles({ cert: path }, (pem) => pem).current(), { cert: text });
    });
  }
});

Deno.test("another encoding is refused in a text, and accepted between certificates", () => {
  withFile(Buffer.from("\nfriendlyName: Zürich\nkey", "latin1"), (path) => {
    throws(() => readTextFile(path), /line 2 is not UTF-8/);
    strictEqual(readKeyFile(path).split("\n").at(-1), "key");
  });
});
