// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { Registry } from "prom-client";
import { LoadLevel } from "../../lib/base/overload.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { createChannel } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { openApiPort } from "./api_port.ts";
import { createDecompressor } from "../api/compression/dictionary.ts";
import { parseConfig } from "../config/parse_config.ts";
import { createGuardedClock } from "../../lib/base/guarded_clock.ts";
import { engineMetrics } from "./metrics.ts";
import { Announcements } from "../view/announcement_feed.ts";

Deno.test("the API port counts the calls that it refuses while the server starts", async () => {
  const config = parseConfig(JSON.stringify({
    machineApiAdvertisedUrl: "grpc://batuta.example.org:8090",
    wireguard: { enabled: false, advertisedEndpoint: "batuta.example.org:50180" },
    api: { bindAddress: "127.0.0.1:0" },
    state: { kind: "memory" },
  }));
  const started: string[] = [];
  await using cleanup = new AsyncDisposableStack();
  const { port } = await openApiPort({
    config,
    log: silentLogger,
    clock: createGuardedClock(),
    load: new LoadLevel(),
    announcements: new Announcements(),
    readinessNotes: [],
    expendable: [],
    tlsListeners: [],
    engineMetrics: engineMetrics(new Registry()),
    signal: new AbortController().signal,
    registry: new Registry(),
    telemetry: undefined,
    decompressor: createDecompressor(),
    observer: {
      callStarted: ({ name }) => started.push(name),
      callEnded: () => {},
      messageReceived: () => {},
      messageSent: () => {},
      panicked: () => {},
    },
    fail: (error) => {
      throw error;
    },
    cleanup,
  });
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: "test",
  });
  cleanup.defer(() => channel.close());
  await rejects(channel.rawCall("/cosi.resource.State/Get", new Uint8Array()), {
    code: "unavailable",
  });
  deepStrictEqual(started, ["Get"]);
  const reply = await fetch(`http://127.0.0.1:${port}/api/v1/changes`, { method: "POST" });
  deepStrictEqual([reply.status, (await reply.json()).error.code], [503, "unavailable"]);
});
