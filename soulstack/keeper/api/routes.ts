// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines the Keeper's HTTP routes, with authentication, rate limiting and request metrics.
 *
 * @module
 */

import { type Context, Hono, type MiddlewareHandler } from "hono";
import { routePath } from "hono/route";
import { Counter, Gauge, Histogram, type Registry } from "prom-client";
import { systemClock } from "../../../lib/base/clock.ts";
import { createRateLimit } from "../../../lib/base/rate_limit.ts";
import { authenticate } from "../access/caller.ts";
import type { Tokens } from "../access/tokens.ts";
import { listUnreachable } from "../backends.ts";
import type { Fleet } from "../fleet.ts";
import { OPERATIONS } from "../operations/catalogue.ts";
import type { Operation } from "../operations/operation.ts";
import { problem } from "../problem.ts";
import { describeOpenApi, describeOperations } from "./description.ts";
import { EVENT_ROUTES, streamEvents } from "./events.ts";
import { type AuthenticatedCall, perform } from "./perform.ts";
import { problemResponse, toApiError } from "./api_error.ts";
import { readInput } from "./request.ts";

const METHODS = ["GET", "POST", "PUT", "PATCH", "DELETE"];

function patternOf(path: string): string {
  return path.replace(/\{(\w+)\}/g, ":$1");
}

function observe(metrics: Registry): MiddlewareHandler {
  const registers = [metrics];
  const total = new Counter({
    name: "keeper_http_requests_total",
    help: "HTTP requests to the API.",
    labelNames: ["method", "route", "status"],
    registers,
  });
  const durations = new Histogram({
    name: "keeper_http_request_duration_seconds",
    help: "Time until the HTTP response starts.",
    labelNames: ["method", "route"],
    registers,
  });
  const open = new Gauge({
    name: "keeper_http_in_flight_requests",
    help: "HTTP requests in progress.",
    registers,
  });
  return async (context, next) => {
    const done = durations.startTimer();
    open.inc();
    await next().finally(() => open.dec());
    const labels = {
      method: METHODS.find((each) => each === context.req.method) ?? "other",
      route: routePath(context),
    };
    done(labels);
    total.inc({ ...labels, status: context.res.status });
    const { headers } = context.res;
    if (!headers.has("cache-control")) headers.set("cache-control", "no-store");
    headers.set("x-content-type-options", "nosniff");
  };
}

function refuseRoute(app: Hono, { method, path }: Context["req"]): Response {
  const allowed = METHODS.filter((each) =>
    app.router.match(each, path)[0].some(([[, route]]) => route.method === each)
  ).join(", ");
  if (allowed === "") {
    return problemResponse({
      code: "not-found",
      message: "There is no such route: /docs lists the routes of the Keeper's HTTP API",
    }, path);
  }
  const response = problemResponse({
    code: "method-not-allowed",
    message: `This route accepts ${allowed}, not ${method}`,
  }, path);
  response.headers.set("allow", allowed);
  return response;
}

function respond({ status, mayBePending }: Operation, reply: object | undefined): Response {
  if (reply === undefined) return new Response(null, { status });
  if (mayBePending && "async" in reply && reply.async === true) status = 202;
  const hasLocation = status !== 200 && "location" in reply;
  return Response.json(reply, {
    status,
    headers: hasLocation ? { location: String(reply.location) } : {},
  });
}

/** Answers a request for the static files of the web interface, which need no token. */
export type UiHandler = (request: Request) => Promise<Response>;

function refuseUi(): never {
  throw problem("not-found", "The web interface is off (ui.enabled)");
}

/** `signal` ends long-running requests. */
export function createRoutes(
  fleet: Fleet,
  tokens: Tokens,
  signal: AbortSignal,
  ui: UiHandler = refuseUi,
): Hono {
  const perSecond = fleet.config.listen.openapi.requests_per_second;
  const isWithinRateLimit = createRateLimit({
    perSecond,
    burst: 10 * perSecond,
    sources: 10_000,
    clock: systemClock,
  });
  const admit = async (
    request: Request,
    source: "api" | "mcp" = "api",
  ): Promise<AuthenticatedCall> => {
    const caller = await authenticate(fleet.sql, tokens, request);
    if (!isWithinRateLimit(caller.aid)) {
      throw problem(
        "tempo-exceeded",
        `Rate limit exceeded: an operator may make ${perSecond} requests per second`,
      );
    }
    return { fleet, sql: fleet.sql, tokens, caller, actor: { aid: caller.aid, source }, signal };
  };
  const app = new Hono({ strict: false }).use(observe(fleet.metrics));
  for (const operation of OPERATIONS) {
    app.on(operation.method, patternOf(operation.path), async ({ req }) => {
      const reply = await perform(
        operation,
        await admit(req.raw),
        await readInput(operation, req.raw, req.param()),
      );
      return respond(operation, reply);
    });
  }
  for (const path of [...Object.keys(EVENT_ROUTES), "/mcp/events"]) {
    app.get(
      patternOf(path),
      async ({ req }) =>
        streamEvents(await admit(req.raw), req.raw, { ...req.query(), ...req.param() }),
    );
  }
  app.post("/mcp", async ({ req }) => {
    const admitted = await admit(req.raw, "mcp");
    return (await import("./mcp.ts")).answerMcp(admitted, req.raw);
  });
  app.on("GET", ["/openapi.json", "/openapi.yaml"], async ({ req }) => {
    await admit(req.raw);
    if (req.path.endsWith("json")) return Response.json(describeOpenApi());
    const text = (await import("yaml")).stringify(describeOpenApi(), {
      aliasDuplicateObjects: false,
    });
    return new Response(text, { headers: { "content-type": "application/yaml" } });
  });
  // These routes need no authentication, so the docs are cached and concurrent probes are shared.
  let docs: string | undefined, probing: Promise<string[]> | undefined;
  app.get("/docs", () => new Response(docs ??= describeOperations()));
  app.on("GET", ["/", "/ui/*"], ({ req }) => ui(req.raw));
  app.get("/healthz", () => Response.json({ status: "ok" }));
  app.get("/readyz", async () => {
    const unreachable = await (probing ??= listUnreachable(fleet).finally(() =>
      probing = undefined
    ));
    if (unreachable.length > 0) {
      throw problem(
        "unavailable",
        `Cannot reach ${unreachable.join(" and ")}`,
      );
    }
    return Response.json({ status: "ok" });
  });
  app.notFound(({ req }) => refuseRoute(app, req));
  app.onError(async (error, { req }) => problemResponse(await toApiError(error, fleet), req.path));
  return app;
}
