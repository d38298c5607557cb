// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { silentLogger } from "../../lib/base/log.ts";
import { virtualClock } from "../../lib/base/testing_clock.ts";
import { UpdateSchema } from "../../proto/gen/batuta/view_pb.ts";
import { type CallContext, decodeMessage } from "../../lib/rpc/grpc/service.ts";
import { createAuthorizer } from "../api/authorizer.ts";
import { UpdateThrottle } from "./subscription.ts";
import { Session } from "./session.ts";

Deno.test("Session queues nothing for a browser that does not read, and ends with the server", async () => {
  const [clock, stop, pacer] = [virtualClock(), new AbortController(), new UpdateThrottle()];
  const room = Promise.withResolvers<void>();
  const sent: string[] = [];
  const send = (message: Uint8Array): Promise<void> => {
    const { key, content } = decodeMessage(UpdateSchema, message);
    sent.push(`${key} ${content.case === "lines" ? content.value.lines : content.case ?? ""}`);
    return room.promise;
  };
  const session = new Session(
    { authorizer: createAuthorizer([]), clock, log: silentLogger, signal: stop.signal },
    { signal: new AbortController().signal } as CallContext,
    {
      send,
      sendParts: () => undefined,
    },
  );
  const running = session.run();
  let level = 0;
  session.subscribe(
    1,
    (subscription) => () =>
      pacer.run(
        subscription,
        () => subscription.send({ case: "lines", value: { lines: [`${level}`] } }),
      ),
  );
  session.subscribe(2, (subscription) => () => subscription.send({ case: "synced", value: true }));
  for (; level < 100; level++) {
    pacer.wake();
    await clock.pass(1_000);
  }
  session.unsubscribe(2);
  deepStrictEqual(sent.splice(0), ["0 "]);
  room.resolve();
  await clock.pass(15_000);
  deepStrictEqual(sent, ["1 0", "1 synced", "1 100", "0 "]);
  stop.abort();
  await rejects(running, { code: "unavailable" });
});
