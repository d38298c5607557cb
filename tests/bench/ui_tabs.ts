// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the server load of open browser tabs, with simulated tabs that only count what they
 * receive.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { systemClock } from "../../lib/base/clock.ts";
import {
  SubscribeRequestSchema,
  UpdateSchema,
  ViewService,
} from "../../proto/gen/batuta/view_pb.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { decodeMessage, encodeMessage } from "../../lib/rpc/grpc/service.ts";
import { cpuMs, report, sized } from "./figures.ts";
import type { LineProcess } from "./line_process.ts";

const TABS = sized(20, 10);
const WATCH_MS = sized(3_000, 2_000);
const SUBSCRIPTIONS = [
  { case: "fleet", value: {} },
  { case: "fleet", value: { onlyNeedsYou: true } },
  { case: "resources", value: { type: ClusterStatus.type } },
];

/** Opens a simulated tab. Returns the bytes received until all its subscriptions were synced. */
async function openTab(url: string, cookie: string, signal: AbortSignal): Promise<number> {
  const call = (method: string, message: Uint8Array): Promise<Response> => {
    const body = Buffer.concat([Buffer.alloc(5), message]);
    body.writeUInt32BE(message.length, 1);
    const headers = { cookie, origin: url, "content-type": "application/grpc-web+proto" };
    return fetch(`${url}/${ViewService.typeName}/${method}`, {
      method: "POST",
      headers,
      body,
      signal,
    });
  };
  const whole = Promise.withResolvers<number>();
  const read = async (): Promise<void> => {
    let [rest, bytes, synced] = [Buffer.alloc(0), 0, 0];
    for await (const chunk of (await call("Follow", new Uint8Array())).body ?? []) {
      bytes += chunk.length;
      rest = Buffer.concat([rest, chunk]);
      while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
        if (rest[0] !== 0) throw new Error(`The stream has ended: ${rest.subarray(5)}`);
        const message = rest.subarray(5, 5 + rest.readUInt32BE(1));
        rest = rest.subarray(5 + message.length);
        if (message.length > 32) continue;
        const { session, content } = decodeMessage(UpdateSchema, message);
        if (content.case === "synced" && ++synced === SUBSCRIPTIONS.length) whole.resolve(bytes);
        for (const [key, what] of session.length > 0 ? SUBSCRIPTIONS.entries() : []) {
          await (await call(
            "Subscribe",
            encodeMessage(SubscribeRequestSchema, { session, key, what }),
          )).bytes();
        }
      }
    }
  };
  read().catch(whole.reject);
  return await whole.promise;
}

/** Measures a server whose fleet rows are already computed, because a tab has just shown them. */
export async function measureTabs(server: LineProcess, url: string): Promise<void> {
  const stop = new AbortController();
  const open = async (person: number) =>
    openTab(url, String(await server.ask(["cookie", person])), stop.signal);
  const load = async (perSecond: number): Promise<number> => {
    if (perSecond > 0) await server.ask(["churn", perSecond]);
    await systemClock.sleep(1_000);
    const before = await cpuMs(server.pid);
    await systemClock.sleep(WATCH_MS);
    const used = await cpuMs(server.pid) - before;
    await server.ask(["rest"]);
    return 100 * used / WATCH_MS;
  };
  try {
    report("sent to a new tab: machines and clusters", await open(1) / 1024, "KiB");
    const busy = await load(500);
    const memory = Number(await server.ask(["memory"]));
    report("idle server, 1 tab: CPU", await load(0), "%");
    const before = await cpuMs(server.pid);
    for (let tab = 0; tab < TABS; tab++) await open(tab + 2);
    report(
      "server, each further tab: CPU to open it",
      (await cpuMs(server.pid) - before) / TABS,
      "ms",
    );
    report(
      "server, each further tab: memory",
      (Number(await server.ask(["memory"])) - memory) / TABS / 1024,
      "KiB",
    );
    report(`idle server, ${TABS + 1} tabs: CPU`, await load(0), "%");
    report(
      "server, each further tab: CPU at 500 changes a second",
      (await load(500) - busy) / TABS,
      "%",
    );
  } finally {
    stop.abort();
  }
}
