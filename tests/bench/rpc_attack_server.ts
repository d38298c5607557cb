// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The target server of `rpc_attack_test.ts` and `rpc_attack_bench.ts`. It prints its port. `/state`
 * reports the number of open connections and the memory in use after garbage collection.
 *
 * @module
 */

import { createLogger } from "../../lib/base/log.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { rawService } from "../../lib/rpc/grpc/service.ts";
import { listenTcp } from "../../lib/rpc/stream/tcp.ts";

/** The response of `/state`. */
export interface ServerState {
  /** Open connections, including the one of this request. */
  readonly open: number;
  /** Heap and external memory in use, in bytes. */
  readonly used: number;
}

const LARGE = new Uint8Array(256 * 1024);

const service = rawService("test.Attack", {
  Echo: { unary: (request) => request },
  Large: { unary: () => LARGE },
  Take: {
    clientStream: async (requests) => {
      for await (const _ of requests);
      return new Uint8Array(0);
    },
  },
});

function collect(): void {
  // `gc` exists only with the V8 flag `--expose-gc`.
  (globalThis as { gc?: () => void }).gc?.();
}

if (import.meta.main) {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  let open = 0;
  const server = createRpcServer({
    services: [service],
    log: createLogger(),
    limits: { prefaceTimeoutMs: 1500, maxConnections: 10_000, maxConnectionsPerPeer: 10_000 },
    http: {
      "/state": () => {
        collect();
        const { heapUsed, external } = Deno.memoryUsage();
        const body = JSON.stringify({ open, used: heapUsed + external } satisfies ServerState);
        return { status: 200, contentType: "application/json", body };
      },
    },
  });
  console.log(listener.port);
  for await (const incoming of listener) {
    open++;
    void server.handle(incoming).then(() => open--);
  }
}
