// SPDX-License-Identifier: AGPL-3.0-or-later

/** An HTTP server on loopback that records the requests of notifications. @module */

/** One recorded request. */
export interface ReceivedRequest {
  readonly path: string;
  readonly headers: Record<string, string>;
  readonly body: string;
}

/** The server. */
export interface Receiver extends AsyncDisposable {
  readonly url: string;
  /** The requests that were answered with a 2xx status. */
  readonly accepted: readonly ReceivedRequest[];
  answer: (request: ReceivedRequest) => Response;
}

/** Starts the server, with TLS if a certificate and a key are given. */
export function startReceiver(tls?: { readonly cert: string; readonly key: string }): Receiver {
  const accepted: ReceivedRequest[] = [];
  const server = Deno.serve(
    { hostname: "127.0.0.1", port: 0, onListen() {}, ...tls },
    async (request) => {
      const { pathname, search } = new URL(request.url);
      const headers = Object.fromEntries(request.headers);
      const received = { path: pathname + search, headers, body: await request.text() };
      const response = receiver.answer(received);
      if (response.ok) accepted.push(received);
      return response;
    },
  );
  const receiver: Receiver = {
    url: `${tls ? "https" : "http"}://127.0.0.1:${server.addr.port}`,
    accepted,
    answer: () => new Response("ok"),
    [Symbol.asyncDispose]: () => server.shutdown(),
  };
  return receiver;
}
