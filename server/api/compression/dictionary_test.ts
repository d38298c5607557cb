// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, rejects, strictEqual, throws } from "node:assert/strict";
import { zstdCompressSync } from "node:zlib";
import { type Clock, systemClock } from "../../../lib/base/clock.ts";
import { silentLogger } from "../../../lib/base/log.ts";
import { downloadDictionary } from "../../config/dictionary_file.ts";
import { createDecompressor } from "./dictionary.ts";
import { openDictionarySupply, type SupplyOptions } from "./dictionary_supply.ts";
import { DICTIONARY_PATH, NO_DICTIONARY } from "../../../lib/lang/zstd/testing.ts";

/** A frame header that refers to dictionary 1, without content. */
const NAMES_DICTIONARY = Uint8Array.of(0x28, 0xb5, 0x2f, 0xfd, 0x21, 1, 0, 1, 0, 0);
const never = new AbortController().signal;

/** Opens a supply in a folder of its own, and runs a test on it. */
async function inFolder(
  test: (path: string, open: (options?: Partial<SupplyOptions>) => Opened) => Promise<void>,
): Promise<void> {
  const folder = await Deno.makeTempDir();
  const path = `${folder}/config.1.zdict`;
  const surroundings = { path, clock: systemClock, log: silentLogger, signal: never };
  try {
    await test(
      path,
      async (options) =>
        createDecompressor(await openDictionarySupply({ ...surroundings, ...options })),
    );
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

type Opened = Promise<ReturnType<typeof createDecompressor>>;

Deno.test("createDecompressor() reads plain frames without the dictionary and names the command for others", () => {
  const { note, decompress, prepare } = createDecompressor();
  match(String(note), /batuta dictionary --fetch/);
  const text = new TextEncoder().encode("machine: {}\n");
  const plain = new Uint8Array(zstdCompressSync(text));
  deepStrictEqual(decompress(plain), text);
  strictEqual(prepare(plain), undefined);
  throws(() => decompress(NAMES_DICTIONARY), {
    code: "invalidArgument",
    message: /batuta dictionary --fetch/,
  });
});

Deno.test("createDecompressor() limits the decompressed size of a field", () => {
  const bomb = new Uint8Array(zstdCompressSync(new Uint8Array(8 << 20)));
  throws(() => createDecompressor().decompress(bomb), /more than 4194304 bytes/);
});

Deno.test("openDictionarySupply() refuses a file that is another dictionary", async () => {
  await inFolder(async (path, open) => {
    await Deno.writeFile(path, new Uint8Array(65_536));
    await rejects(open(), { code: "invalidArgument", message: /SHA-256/ });
  });
});

Deno.test("openDictionarySupply() reports a failed download, and delays the retry", async () => {
  await inFolder(async (_path, open) => {
    let [now, asked] = [0, 0];
    const clock: Clock = { ...systemClock, nowMs: () => now };
    const download = (): Promise<Uint8Array> => {
      asked++;
      return Promise.reject(new Error("no route to host"));
    };
    const decompressor = await open({ clock, download });
    await decompressor.prepare(NAMES_DICTIONARY);
    strictEqual(asked, 1);
    throws(() => decompressor.decompress(NAMES_DICTIONARY), /no route to host.*--file/);
    await decompressor.prepare(NAMES_DICTIONARY);
    strictEqual(asked, 1);
    now = 60_000;
    await decompressor.prepare(NAMES_DICTIONARY);
    strictEqual(asked, 2);
  });
});

Deno.test("downloadDictionary() rejects a response that is not the dictionary", async () => {
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {} },
    ({ url }) => new Response(url.endsWith("/large") ? new Uint8Array(2 << 20) : "<html>"),
  );
  const base = `http://127.0.0.1:${server.addr.port}`;
  for (const path of ["/page", "/large"]) {
    await rejects(downloadDictionary(base + path, never), { code: "unavailable" });
  }
  await server.shutdown();
  await rejects(downloadDictionary(base, never), { code: "unavailable" });
});

Deno.test({
  name: `openDictionarySupply() downloads the file once and keeps it${NO_DICTIONARY}`,
  ignore: NO_DICTIONARY !== "",
  async fn() {
    await inFolder(async (path, open) => {
      const bytes = await Deno.readFile(DICTIONARY_PATH);
      let asked = 0;
      const server = Deno.serve({ hostname: "127.0.0.1", port: 0, onListen() {} }, () => {
        asked++;
        return new Response(bytes);
      });
      const download = (signal: AbortSignal): Promise<Uint8Array> =>
        downloadDictionary(`http://127.0.0.1:${server.addr.port}/config.1.zdict`, signal);
      const first = await open({ download });
      await first.prepare(NAMES_DICTIONARY);
      deepStrictEqual(first.decompress(NAMES_DICTIONARY), new Uint8Array());
      strictEqual(first.note, undefined);
      deepStrictEqual(await Deno.readFile(path), bytes);
      strictEqual((await open({ download })).note, undefined);
      strictEqual(asked, 1);
      await server.shutdown();
    });
  },
});

Deno.test({
  name: `openDictionarySupply() finds a file that was copied in manually${NO_DICTIONARY}`,
  ignore: NO_DICTIONARY !== "",
  async fn() {
    await inFolder(async (path, open) => {
      const decompressor = await open();
      await decompressor.prepare(NAMES_DICTIONARY);
      throws(() => decompressor.decompress(NAMES_DICTIONARY), { code: "invalidArgument" });
      await Deno.copyFile(DICTIONARY_PATH, path);
      await decompressor.prepare(NAMES_DICTIONARY);
      deepStrictEqual(decompressor.decompress(NAMES_DICTIONARY), new Uint8Array());
    });
  },
});
