// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import * as z from "zod";
import { operation } from "../operations/operation.ts";
import { readInput } from "./request.ts";

const RUN = operation({
  route: "POST /things/{name}",
  right: null,
  summary: "",
  input: {
    name: z.string(),
    limit: z.int().default(1),
    covens: z.array(z.string()).optional(),
    dry_run: z.boolean().default(false),
    note: z.string().optional(),
  },
  query: ["limit", "covens"],
  alsoIn: { dry_run: "query" },
  run: () => {},
});

function read(query: string, body: BodyInit = ""): Promise<object> {
  const request = new Request(`http://keeper.test/?${query}`, { method: "POST", body });
  return readInput(RUN, request, { name: "one" });
}

Deno.test("readInput() converts query values, and leaves invalid ones for the validation", async () => {
  for (
    const [query, input] of Object.entries({
      "limit=-3&dry_run=FALSE": { limit: -3, dry_run: false },
      "covens=a,+b,&covens=c": { covens: ["a", "b", "c"] },
      "limit=": { limit: undefined },
      "limit=1e3&dry_run=yes": { limit: "1e3", dry_run: "yes" },
      "limit=1&limit=2&other=1": { limit: ["1", "2"], other: "1" },
    })
  ) assert.deepEqual(await read(query), { name: "one", ...input }, query);
});

Deno.test("readInput() keeps a dry run that either the query or the body asks for", async () => {
  assert.deepEqual(await read("dry_run=1", '{"dry_run": false}'), { name: "one", dry_run: true });
  assert.deepEqual(await read("dry_run=0", '{"dry_run": true}'), { name: "one", dry_run: true });
});

Deno.test("readInput() says where a misplaced field belongs", async () => {
  await assert.rejects(read("note=a"), /"note" must be sent in the body, not the query/);
  await assert.rejects(read("", '{"limit": 1}'), /"limit" must be sent in the query/);
  await assert.rejects(read("", '{"name": "two"}'), /"name" must be sent in the path/);
});

Deno.test("readInput() takes one JSON object of at most 1 MiB, and quotes no other body", async () => {
  const latin1 = Uint8Array.from('{"note": "é"}', (letter) => letter.charCodeAt(0));
  for (const body of ["[]", "null", "7", '{"note": hunter2}', latin1]) {
    await assert.rejects(read("", body), { message: "The body must be one JSON object in UTF-8" });
  }
  await assert.rejects(read("", '{\n"note": 1,}'), /UTF-8 \(line 2 column 11\)$/);
  assert.deepEqual(await read("", " ".repeat(2 ** 20)), { name: "one" });
  await assert.rejects(read("", " ".repeat(2 ** 20 + 1)), /at most 1 MiB/);
});
