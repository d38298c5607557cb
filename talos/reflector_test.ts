// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects, strictEqual } from "node:assert/strict";
import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import { CodedError } from "../lib/base/errors.ts";
import { nextTick } from "../lib/base/tick.ts";
import {
  EventType,
  WatchRequestSchema,
  WatchResponseSchema,
} from "../proto/gen/cosi/resource_pb.ts";
import type { CallEvents } from "../lib/rpc/grpc/client_call.ts";
import { type EventHandler, reflectMachine, type ReflectorEvent } from "./reflector.ts";

/** Caches a fake machine whose watch events the test controls. */
async function follow(...types: string[]) {
  const watches: { events: CallEvents; state: string; request: Uint8Array }[] = [];
  const subscribe = (_path: string, request: Uint8Array, events: CallEvents) => {
    const watch = { events, state: "open", request };
    watches.push(watch);
    const set = (state: string) => () => void (watch.state = state);
    return { pause: set("paused"), resume: set("open"), cancel: set("cancelled") };
  };
  const stop = new AbortController();
  const taken: (readonly ReflectorEvent[])[] = [];
  let followMore: Parameters<EventHandler>[1] | undefined;
  const writing = Promise.withResolvers<void>();
  const kinds = types.map((type) => ({
    namespace: "runtime",
    type,
    isOptional: type === "Optional",
    ...type === "Large" && { idRegexp: "^one$" },
  }));
  const ended = reflectMachine(
    { connect: () => Promise.resolve(), subscribe },
    kinds,
    (events, follow) => {
      followMore = follow;
      taken.push(events);
      return writing.promise;
    },
    stop.signal,
  );
  const tell = (index: number, eventType: EventType, count = 1): void => {
    const event = Array.from(
      { length: count },
      (_, id) => ({ eventType, resource: { metadata: { type: "Other", id: `${id}` } } }),
    );
    watches[index]?.events.onMessage(
      toBinary(WatchResponseSchema, create(WatchResponseSchema, { event })),
    );
  };
  const refuse = (index: number, text: string) =>
    watches[index]?.events.onEnd(new CodedError("permissionDenied", text));
  const add = (type: string) => followMore?.([{ namespace: "runtime", type }]);
  await nextTick();
  return { watches, taken, writing, stop, ended, tell, refuse, add };
}

Deno.test("reflectMachine() delivers one complete first batch, under the requested types", async () => {
  const { taken, writing, stop, ended, tell, refuse } = await follow("Known", "Unknown");
  writing.resolve();
  tell(0, EventType.CREATED);
  tell(0, EventType.BOOTSTRAPPED);
  await nextTick();
  strictEqual(taken.length, 0);
  refuse(1, 'resource type "Unknown" is not supported');
  await nextTick();
  deepStrictEqual(
    taken[0]?.map((event) => event.kind === "snapshot" ? event.resources[0]?.type : event.kind),
    ["Known", "absent"],
  );
  stop.abort();
  await ended;
});

Deno.test("reflectMachine() frees a long list, and keeps its specs", async () => {
  const { watches, taken, writing, stop, ended, tell } = await follow("Known");
  writing.resolve();
  const spec = { protoSpec: Uint8Array.of(1, 2, 3), yamlSpec: "a".repeat(20_000) };
  const event = [{ resource: { metadata: { id: "a" }, spec } }];
  const message = toBinary(WatchResponseSchema, create(WatchResponseSchema, { event })).slice();
  watches[0]?.events.onMessage(message);
  strictEqual(message.length, 0);
  tell(0, EventType.BOOTSTRAPPED);
  await nextTick();
  const [list] = taken.flat();
  deepStrictEqual(list?.kind === "snapshot" && list.resources[0]?.protoSpec, spec.protoSpec);
  stop.abort();
  await ended;
});

Deno.test("reflectMachine() goes on without an optional type that is forbidden", async () => {
  const { taken, writing, stop, ended, refuse } = await follow("Optional");
  writing.resolve();
  refuse(0, "not authorized");
  await nextTick();
  deepStrictEqual(taken[0]?.map(({ kind }) => kind), ["absent"]);
  stop.abort();
  await ended;
});

Deno.test("reflectMachine() does not report a forbidden type as absent", async () => {
  const { watches, ended, refuse } = await follow("Open", "Secret");
  refuse(1, "not authorized");
  await rejects(ended, { code: "permissionDenied" });
  strictEqual(watches[0]?.state, "cancelled");
});

Deno.test("reflectMachine() pauses reading while events are not consumed", async () => {
  const { watches, taken, writing, stop, ended, tell } = await follow("Things");
  tell(0, EventType.BOOTSTRAPPED);
  await nextTick();
  tell(0, EventType.UPDATED, 2_000);
  await nextTick();
  strictEqual(watches[0]?.state, "paused");
  writing.resolve();
  await nextTick();
  deepStrictEqual([watches[0]?.state, taken[1]?.length], ["open", 2_000]);
  stop.abort();
  await ended;
});

Deno.test("reflectMachine() fails when a machine lists too many resources", async () => {
  const { ended, tell } = await follow("Things");
  tell(0, EventType.CREATED, 10_001);
  await rejects(ended, { code: "resourceExhausted" });
});

Deno.test("reflectMachine() ends when the machine reports a watch overflow", async () => {
  const { ended, tell, writing } = await follow("Things");
  writing.resolve();
  tell(0, EventType.BOOTSTRAPPED);
  tell(0, EventType.ERRORED);
  await rejects(ended, { code: "unavailable" });
});

Deno.test("reflectMachine() opens no watch without a connection, or after it was stopped", async () => {
  const kinds = [{ namespace: "runtime", type: "Things" }];
  let watches = 0;
  const subscribe = (): never => {
    throw new Error(`Watch ${++watches} was opened`);
  };
  const take = () => Promise.resolve();
  const stop = new AbortController();
  const refuse = () => Promise.reject(new CodedError("unavailable", "Cannot reach it"));
  await rejects(reflectMachine({ connect: refuse, subscribe }, kinds, take, stop.signal), /reach/);
  const dial = Promise.withResolvers<void>();
  const ended = reflectMachine(
    { connect: () => dial.promise, subscribe },
    kinds,
    take,
    stop.signal,
  );
  stop.abort();
  await ended;
  dial.resolve();
  await nextTick();
  strictEqual(watches, 0);
});

Deno.test("reflectMachine() delivers changes while an added type is still being listed", async () => {
  const { watches, taken, writing, stop, ended, tell, add } = await follow("Things");
  writing.resolve();
  tell(0, EventType.BOOTSTRAPPED);
  await nextTick();
  add("Slow");
  tell(0, EventType.UPDATED);
  await nextTick();
  tell(1, EventType.BOOTSTRAPPED);
  await nextTick();
  deepStrictEqual(taken.map(([event]) => event?.kind), ["snapshot", "put", "snapshot"]);
  stop.abort();
  await ended;
  deepStrictEqual(watches.map(({ state }) => state), ["cancelled", "cancelled"]);
});

Deno.test("reflectMachine() lets the machine select the resources of a large type", async () => {
  const { watches, stop, ended } = await follow("Large", "Other");
  deepStrictEqual(
    watches.map(({ request }) => fromBinary(WatchRequestSchema, request).options?.idQuery?.regexp),
    ["^one$", undefined],
  );
  stop.abort();
  await ended;
});
