// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, match, ok, strictEqual } from "node:assert/strict";
import { create, fromBinary, type MessageInitShape, toBinary } from "@bufbuild/protobuf";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { virtualClock } from "../../../lib/base/testing_clock.ts";
import { UnsubscribeRequestSchema, UpdateSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { beginFleet } from "../fleet/row.ts";
import { createApi } from "./api.ts";
import { Live } from "./live.ts";

const FLEET = { name: "fleet", what: { case: "fleet", value: {} }, begin: beginFleet } as const;

/** A tab subscribed to the fleet of a fake server that the test controls. */
async function openTab() {
  const clock = virtualClock();
  const server = { isUp: true, keys: new Set<number>(), attemptsMs: [] as number[] };
  let stream: ReadableStreamDefaultController<Uint8Array> | undefined;
  const send = (update: MessageInitShape<typeof UpdateSchema>) =>
    stream?.enqueue(toBinary(UpdateSchema, create(UpdateSchema, update)));
  const api = createApi(async function* (path, request, options) {
    if (!path.endsWith("/Follow")) {
      server.keys[path.endsWith("/Subscribe") ? "add" : "delete"](
        fromBinary(UnsubscribeRequestSchema, request).key,
      );
      return yield new Uint8Array();
    }
    server.attemptsMs.push(clock.nowMs());
    server.keys.clear();
    if (!server.isUp) throw new CodedError("unavailable", "down");
    yield* new ReadableStream<Uint8Array>({
      start(controller) {
        stream = controller;
        options?.signal?.addEventListener("abort", () => controller.error(new Error("aborted")));
        send({ session: new Uint8Array(16) });
      },
    });
  });
  const live = new Live(api, clock);
  const store = live.watch(FLEET);
  const seen: string[] = [];
  const leave = store.subscribe(() =>
    seen.push(`${store.get().status} ${store.get().value?.map(({ id }) => id) ?? ""}`)
  );
  void live.run(new AbortController().signal);
  await clock.pass(1);
  const tell = async (
    ...contents: NonNullable<MessageInitShape<typeof UpdateSchema>["content"]>[]
  ) => {
    for (const content of contents) {
      send({ key: Math.max(...server.keys), content });
      await clock.pass(200);
    }
  };
  return {
    clock,
    server,
    live,
    store,
    seen,
    leave,
    tell,
    cut: (error?: Error) => stream?.error(error),
  };
}

const SYNCED = { case: "synced", value: true } as const;

function batch(...ids: string[]) {
  return { case: "fleet", value: { ids } } as const;
}

Deno.test("Live keeps the last state while disconnected, backs off, and swaps in the complete new state", async () => {
  const { clock, server, live, seen, tell, cut } = await openTab();
  await tell(batch("a"), batch("b"), SYNCED);
  const sinceMs = clock.nowMs();
  server.isUp = false;
  cut();
  await clock.pass(120_000);
  deepStrictEqual([live.link.get().status, live.link.get().sinceMs], ["offline", sinceMs]);
  const pauses = server.attemptsMs.slice(1).map((ms, at, all) => ms - (all[at - 1] ?? sinceMs));
  ok(
    pauses.every((ms, at) =>
      ms <= Math.min(15_000, 500 * 2 ** at) && ms >= Math.min(7_500, 250 * 2 ** at)
    ),
    pauses.join(),
  );
  server.isUp = true;
  live.tryNow();
  await clock.pass(1);
  await tell(batch("c"), batch("b"), SYNCED);
  deepStrictEqual(seen, ["loading a", "loading a,b", "ready a,b", "ready b,c"]);
  deepStrictEqual(live.link.get(), { status: "online", returns: 1 });
});

Deno.test("Live shares a subscription, and drops it while suspended and after its last user", async () => {
  const { clock, server, live, leave } = await openTab();
  const leaveToo = live.watch(FLEET).subscribe(() => {});
  live.watch({ ...FLEET, name: "needy", isKeptWhileSuspended: true }).subscribe(() => {});
  const counts: number[] = [];
  for (
    const step of [leave, () => live.setSuspended(true), () => live.setSuspended(false), leaveToo]
  ) {
    step();
    await clock.pass(1_000);
    counts.push(server.keys.size);
  }
  deepStrictEqual(counts, [2, 1, 2, 1]);
});

Deno.test("Live keeps a value after a failure, but not after permission is denied", async () => {
  const { clock, store, seen, tell } = await openTab();
  await tell(batch("a"), SYNCED, { case: "failure", value: { code: 13 } }, batch("late"));
  store.get().retry();
  await clock.pass(1);
  await tell(batch("b"), SYNCED, { case: "failure", value: { code: 7 } });
  deepStrictEqual(seen.slice(1), ["ready a", "failed a", "ready b", "forbidden "]);
});

Deno.test("Live treats a silent stream as a disconnect, but not a role change", async () => {
  const { clock, live, cut } = await openTab();
  await clock.pass(30_100);
  match(formatError(live.link.get().error), /a proxy may be buffering the stream/);
  await clock.pass(1_000);
  cut(new CodedError("aborted", "other roles"));
  await clock.pass(1);
  strictEqual(live.link.get().status, "connecting");
});
