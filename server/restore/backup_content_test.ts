// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, ok, rejects, strictEqual } from "node:assert/strict";
import { Buffer } from "node:buffer";
import { codeOf } from "../../lib/base/errors.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { caseCount, SEED } from "../../lib/base/testing_seed.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { newMetadata } from "../../lib/cosi/typed.ts";
import { decodeContent, encodeContent } from "./backup_content.ts";

const HEAD = { version: "1", stateFormat: 5, configuration: "a: b", files: [], stateKeys: [] };

function resourcesOf(count: number, bytes: number): RawResource[] {
  return Array.from({ length: count }, (_, at) =>
    new RawResource(
      { ...newMetadata({ namespace: "default", type: "Things" }, `id-${at}`), version: at + 1 },
      new Uint8Array(bytes).fill(at),
    ));
}

Deno.test("decodeContent() returns every resource, and notices a missing part", async () => {
  const resources = resourcesOf(50, 10_000);
  const parts = await Array.fromAsync(encodeContent(HEAD, resources));
  ok(parts.length > 3);
  const found: RawResource[] = [];
  const head = await decodeContent(ReadableStream.from(parts), (each) => found.push(each));
  strictEqual(head.configuration, HEAD.configuration);
  deepStrictEqual(found.map(({ wire }) => wire.toHex()), resources.map(({ wire }) => wire.toHex()));
  for (const kept of [parts.slice(0, -1), parts.slice(1), []]) {
    await rejects(decodeContent(ReadableStream.from(kept), () => {}), { code: "dataLoss" });
  }
});

Deno.test("decodeContent() fails only with dataLoss on random damage", async () => {
  const random = seededRandom(SEED);
  const below = (limit: number): number => Math.floor(random() * limit);
  for (const size of [20, 1000]) {
    const whole = Buffer.concat(await Array.fromAsync(encodeContent(HEAD, resourcesOf(5, size))));
    for (let round = 0; round < caseCount(200, 2000); round++) {
      const bytes = Uint8Array.from(whole.subarray(0, round % 4 ? undefined : below(whole.length)));
      for (let count = 1 + below(3); count > 0; count--) bytes[below(bytes.length)] = below(256);
      await decodeContent(ReadableStream.from([bytes]), () => {})
        .catch((error) => strictEqual(codeOf(error), "dataLoss", `seed ${SEED}: ${error}`));
    }
  }
});
