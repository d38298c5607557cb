// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The legitimate client of `rpc_attack_bench.ts`, as a process: `rpc_attack_client.ts PORT`.
 *
 * Each line on standard input starts 1,000 calls; the line `until` makes calls until the next line
 * arrives. The client then prints an {@linkcode Answer} as a line of JSON.
 *
 * @module
 */

import { createChannel } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { TextLineStream } from "../support/line_stream.ts";

/** The client's measurements. */
export interface Answer {
  readonly calls: number;
  /** The 99th percentile of how long a call took, in ms. */
  readonly p99Ms: number;
}

const COUNT = 1000;

async function callWhile(port: number, goesOn: (calls: number) => boolean): Promise<Answer> {
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: "good",
  });
  const times: number[] = [];
  const payload = new Uint8Array(500);
  try {
    while (goesOn(times.length)) {
      const start = performance.now();
      const reply = await channel.rawCall("/test.Attack/Echo", payload, { timeoutMs: 10_000 });
      if (reply.length !== payload.length) throw new Error("The reply does not match the request");
      times.push(performance.now() - start);
    }
  } finally {
    channel.close();
  }
  return { calls: times.length, p99Ms: p99(times) };
}

function p99(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[Math.floor(times.length * 0.99)] ?? NaN;
}

if (import.meta.main) {
  const port = Number(Deno.args[0]);
  const lines = Deno.stdin.readable.pipeThrough(new TextDecoderStream())
    .pipeThrough(new TextLineStream())[Symbol.asyncIterator]();
  for (;;) {
    const { value: line, done } = await lines.next();
    if (done) break;
    let answer: Promise<Answer>;
    if (line === "until") {
      let told = false;
      answer = callWhile(port, () => !told);
      await Promise.race([lines.next(), answer]);
      told = true;
    } else answer = callWhile(port, (calls) => calls < COUNT);
    console.log(JSON.stringify(await answer));
  }
}
