// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The server that `rpc_bench.ts` and `rpc_client_bench.ts` measure. It prints its port; with a path it
 * listens on a Unix socket too.
 *
 * @module
 */

import { createLogger } from "../../lib/base/log.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { rawService } from "../../lib/rpc/grpc/service.ts";
import { listenTcp, listenUnix } from "../../lib/rpc/stream/tcp.ts";

const REPLY = new Uint8Array(560);
const SMALL = new Uint8Array(32);

/** The first four bytes of a request as a number. */
function numberOf(request: Uint8Array): number {
  if (request.length < 4) return 0;
  return new DataView(request.buffer, request.byteOffset).getUint32(0);
}

const service = rawService("bench.Rpc", {
  Get: { unary: () => REPLY },
  Download: { unary: (request) => new Uint8Array(numberOf(request)) },
  Count: {
    serverSink: async (request, _context, sink) => {
      for (let left = numberOf(request); left > 0; left--) {
        const sent = sink.send(SMALL);
        if (sent !== undefined) await sent;
      }
    },
  },
});

if (import.meta.main) {
  const listener = listenTcp({ hostname: "127.0.0.1", port: 0 });
  const server = createRpcServer({ services: [service], log: createLogger() });
  const [path] = Deno.args;
  if (path !== undefined) void server.serve(listenUnix(path));
  console.log(listener.port);
  await server.serve(listener);
}
