// SPDX-License-Identifier: AGPL-3.0-or-later

// Protobuf merges an embedded message that occurs several times, and two concatenated messages
// decode as one. So each test sends two halves and expects the merged message.

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import {
  create,
  type DescMessage,
  fromBinary,
  type MessageInitShape,
  toBinary,
} from "@bufbuild/protobuf";
import {
  CreateRequestSchema,
  DestroyRequestSchema,
  ListRequestSchema,
  UpdateRequestSchema,
  WatchRequestSchema,
  WatchResponseSchema,
} from "../../../proto/gen/cosi/resource_pb.ts";
import { decodeEvents } from "./event_wire.ts";
import { readListRequest, readRefRequest, readWatchRequest, readWriteRequest } from "./requests.ts";

function inPieces<S extends DescMessage>(
  schema: S,
  ...pieces: readonly MessageInitShape<S>[]
): Uint8Array {
  const parts = pieces.map((piece) => toBinary(schema, create(schema, piece)));
  return Uint8Array.from(parts.flatMap((part) => [...part]));
}

const FIRST = {
  metadata: {
    namespace: "default",
    type: "T",
    phase: "running",
    created: { seconds: 5n },
    labels: { a: "1" },
    finalizers: ["x"],
  },
  spec: { protoSpec: Uint8Array.of(1, 2) },
};
const SECOND = {
  metadata: {
    id: "one",
    version: "3",
    created: { nanos: 7 },
    labels: { b: "2" },
    finalizers: ["y"],
  },
  spec: { yamlSpec: "text" },
};
const METADATA = {
  namespace: "default",
  type: "T",
  id: "one",
  version: 3,
  owner: "",
  phase: "running",
  created: { seconds: 5n, nanos: 7 },
  updated: undefined,
  finalizers: ["x", "y"],
  labels: { a: "1", b: "2" },
  annotations: {},
};

for (
  const [schema, bytes, field] of [
    [
      CreateRequestSchema,
      inPieces(
        CreateRequestSchema,
        { resource: FIRST, options: { owner: "me" } },
        { resource: SECOND, options: {} },
      ),
      1,
    ],
    [
      UpdateRequestSchema,
      inPieces(
        UpdateRequestSchema,
        { newResource: FIRST, options: { owner: "me" } },
        { newResource: SECOND, options: {} },
      ),
      2,
    ],
  ] as const
) {
  Deno.test(`readWriteRequest() merges the pieces of a ${schema.name}`, () => {
    const { draft, owner } = readWriteRequest(bytes, field);
    deepStrictEqual(draft.metadata, METADATA);
    deepStrictEqual([...draft.protoSpec], [1, 2]);
    strictEqual(draft.yamlSpec, "text");
    strictEqual(owner, "me");
  });
}

Deno.test("readRefRequest() merges the pieces of options", () => {
  const bytes = inPieces(DestroyRequestSchema, { id: "one", options: { owner: "me" } }, {
    options: {},
  });
  deepStrictEqual(readRefRequest(bytes), { namespace: "", type: "", id: "one", owner: "me" });
});

Deno.test("readListRequest() merges the pieces of options", () => {
  const bytes = inPieces(
    ListRequestSchema,
    { type: "T", options: { idQuery: { regexp: "^a" }, labelQuery: [{ terms: [{ key: "a" }] }] } },
    { options: { idQuery: {}, labelQuery: [{ terms: [{ key: "b" }] }] } },
  );
  const { idRegexp, labelQueries } = readListRequest(bytes);
  strictEqual(idRegexp, "^a");
  deepStrictEqual(labelQueries.map(({ terms }) => terms[0]?.key), ["a", "b"]);
});

Deno.test("readWatchRequest() merges the pieces of options", () => {
  const bytes = inPieces(
    WatchRequestSchema,
    { type: "T", options: { bootstrapContents: true, labelQuery: [{ terms: [{ key: "a" }] }] } },
    { options: { aggregated: true, idQuery: { regexp: "^a" } } },
    { options: { labelQuery: [{ terms: [{ key: "b" }] }], idQuery: {} } },
  );
  const { bootstrapContents, aggregated, idRegexp, labelQueries } = readWatchRequest(bytes);
  deepStrictEqual([bootstrapContents, aggregated, idRegexp], [true, true, "^a"]);
  deepStrictEqual(labelQueries.map(({ terms }) => terms[0]?.key), ["a", "b"]);
});

Deno.test("decodeEvents() merges the pieces of a resource", () => {
  // Events are a repeated field, so both pieces must be inside the same event.
  const halves = [FIRST, SECOND].map((resource) =>
    toBinary(WatchResponseSchema, create(WatchResponseSchema, { event: [{ resource }] }))
  );
  const inner = halves.flatMap((half) => [...half.subarray(2)]);
  const bytes = Uint8Array.of(1 << 3 | 2, inner.length | 0x80, inner.length >> 7, ...inner);
  strictEqual(fromBinary(WatchResponseSchema, bytes).event[0]?.resource?.metadata?.id, "one");
  const [event] = decodeEvents(bytes);
  deepStrictEqual(event?.resource.metadata, METADATA);
  strictEqual(event?.resource.yamlSpec, "text");
});
