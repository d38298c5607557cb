// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The JSON API under `/api/v1`.
 *
 * It only translates. Every route calls gRPC methods of the same port with the client's headers, so
 * authentication, permissions, validation, audit and the revocation of streams are theirs. It has no
 * access to the state. Cookies are not passed on.
 *
 * @module
 */

import type { JsonValue } from "@bufbuild/protobuf";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { Decompress } from "../../resources/yaml_spec.ts";
import type { Service, ServiceMethod } from "../../lib/rpc/grpc/service.ts";
import type { Exchange, Gateway } from "../../lib/rpc/http1/gateway.ts";
import { answerPreflight, corsHeaders, crossOriginError, type Origins } from "../api/browsers.ts";
import { CHANGES_ROUTE } from "./changes.ts";
import { invalid, parseBody } from "./decode.ts";
import { JsonEncoder } from "./encode.ts";
import { apiError, responseOf, tooLarge } from "./errors.ts";
import { createOpenApiRoute } from "./openapi.ts";
import { OPERATION_ROUTES } from "./operation_routes.ts";
import { readQuery } from "./query.ts";
import { RESOURCE_ROUTES } from "./resource_routes.ts";
import type { Route } from "./route.ts";
import { findRoute } from "./router.ts";
import { createRpcRoute, methodsOf } from "./rpc_routes.ts";

export interface JsonApiOptions {
  readonly services: readonly Service[];
  readonly origins: Origins;
  readonly decompress: Decompress;
  readonly log: Logger;
  /** Given while the server is starting or is a standby. */
  readonly whyNotServing?: (() => string) | undefined;
}

/** What all requests share. */
interface Api extends JsonApiOptions {
  readonly routes: readonly Route[];
  readonly methods: ReadonlyMap<string, ServiceMethod>;
  readonly encoder: JsonEncoder;
}

/**
 * Request body in the JSON API. The server parses a body on its only thread, so the limit is lower
 * than gRPC's.
 *
 * @limit Server
 */
const MAX_BODY_BYTES = 4 << 20;

/** Proxies close connections that are idle for a minute. */
const HEARTBEAT_MS = 15_000;

const JSON_TYPE = /^application\/(?:merge-patch\+)?json *(?:;|$)/i;

const HEADERS = { "cache-control": "no-store, no-transform", "x-content-type-options": "nosniff" };

const encoder = new TextEncoder();

/** Creates the API for the services of a port. */
export function createJsonApi(options: JsonApiOptions): Gateway {
  const { services } = options;
  const routes = [
    ...OPERATION_ROUTES,
    CHANGES_ROUTE,
    ...RESOURCE_ROUTES,
    createRpcRoute(methodsOf(services)),
  ];
  const api: Api = {
    ...options,
    routes: [...routes, createOpenApiRoute(routes)],
    methods: new Map(services.flatMap(({ methods }) => methods).map((each) => [each.path, each])),
    encoder: new JsonEncoder(options.decompress),
  };
  return {
    prefix: "/api/",
    maxBodyBytes: MAX_BODY_BYTES,
    async serve(exchange) {
      const response = new ResponseWriter(exchange, corsHeaders(api.origins, exchange.metadata));
      try {
        await answer(api, exchange, response);
      } catch (error) {
        if (error instanceof CodedError) return response.fail(error);
        api.log.error("json api request failed", {
          id: exchange.target.replace(/\?.*/, ""),
          error,
        });
        response.fail(new CodedError("internal", "internal error"));
      }
    },
  };
}

async function answer(api: Api, exchange: Exchange, response: ResponseWriter): Promise<void> {
  const { method, target, metadata, body } = exchange;
  if (method === "OPTIONS" && metadata.has("origin")) {
    const { status, headers } = answerPreflight(api.origins, exchange);
    if (status !== 200) throw crossOriginError(api.origins);
    return response.send(200, "{}", headers as Record<string, string>);
  }
  if (api.whyNotServing !== undefined) {
    const message = `Cannot serve yet: ${api.whyNotServing()}`;
    throw apiError("unavailable", message, { headers: { "retry-after": "2" } });
  }
  const [path = "", ...search] = target.split("?");
  const { route, params } = findRoute(api.routes, method, path);
  const query = readQuery(search.join("?"), route.query);
  if (body instanceof CodedError) {
    throw body.code === "outOfRange" ? tooLarge(MAX_BODY_BYTES) : body;
  }
  if (body.length > 0 && !route.hasBody) {
    throw invalid(`${method} ${route.path} takes no body; put options in the query`);
  }
  if (body.length > 0 && !JSON_TYPE.test(exchange.contentType)) {
    const message = 'The body needs the header "Content-Type: application/json" (curl --json)';
    throw apiError("invalidArgument", message, { status: 415 });
  }
  const timeout = new AbortController();
  const reply = await route.run({
    param: (name) => params.get(name) ?? "",
    query,
    bodyBytes: body.length,
    body: () => parseBody(body),
    encoder: api.encoder,
    open(path, request, metadata = {}) {
      const method = api.methods.get(path);
      if (method === undefined) throw new CodedError("unimplemented", `${path} is not served`);
      return exchange.call(method, request, { metadata, signal: timeout.signal });
    },
  });
  if ("text" in reply) return response.send(200, reply.text);
  if ("json" in reply) return response.send(reply.status ?? 200, JSON.stringify(reply.json));
  await response.stream(reply.lines, timeout, query.timeoutSeconds);
}

/** Writes one response. */
class ResponseWriter {
  readonly #exchange: Exchange;
  readonly #headers: Readonly<Record<string, string>>;
  #isStreaming = false;

  constructor(exchange: Exchange, headers: Readonly<Record<string, string>>) {
    this.#exchange = exchange;
    this.#headers = { ...HEADERS, ...headers };
  }

  send(status: number, json: string, headers: Readonly<Record<string, string>> = {}): void {
    const bytes = encoder.encode(`${json}\n`);
    if (status < 400 && !this.#exchange.mayWait(bytes.length)) {
      throw new CodedError("resourceExhausted", "The client reads responses too slowly");
    }
    const all = { "content-type": "application/json", ...this.#headers, ...headers };
    this.#exchange.begin(status, all);
    this.#exchange.end(bytes);
  }

  /** An error before the first line still gets its HTTP status. A later one is the last line. */
  fail(error: CodedError): void {
    const { status, headers, json } = responseOf(error);
    if (this.#isStreaming) this.#exchange.end(encoder.encode(`${JSON.stringify(json)}\n`));
    else this.send(status, JSON.stringify(json), headers);
  }

  /** Sends the lines until they end, or aborts `timeout` after so many seconds. */
  async stream(
    lines: AsyncIterable<JsonValue | undefined>,
    timeout: AbortController,
    seconds: number | undefined,
  ): Promise<void> {
    const heartbeat = setInterval(() => void this.#write("\n"), HEARTBEAT_MS);
    const end = seconds && setTimeout(() => timeout.abort(), seconds * 1000);
    try {
      for await (const line of lines) {
        await this.#write(line === undefined ? "" : `${JSON.stringify(line)}\n`);
      }
    } catch (error) {
      if (!timeout.signal.aborted || codeOf(error) !== "cancelled") throw error;
    } finally {
      clearInterval(heartbeat);
      clearTimeout(end);
    }
    void this.#write("");
    this.#exchange.end(new Uint8Array());
  }

  #write(text: string): Promise<void> | undefined {
    if (!this.#isStreaming) {
      const headers = { "content-type": "application/x-ndjson", "x-accel-buffering": "no" };
      this.#exchange.begin(200, { ...headers, ...this.#headers });
      this.#isStreaming = true;
    }
    return text === "" ? undefined : this.#exchange.write(encoder.encode(text));
  }
}
