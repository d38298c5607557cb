// SPDX-License-Identifier: AGPL-3.0-or-later

/** The plain HTTP endpoints of the API port: `/metrics`, `/healthz` and `/readyz`. @module */

import type { Registry } from "prom-client";
import type { HttpReply, HttpRoutes } from "../../lib/rpc/http1/routes.ts";

/** The readiness of the server, with warnings for its operator. */
export interface Readiness {
  /** Why the server is not ready; empty when it is ready. */
  readonly problems: readonly string[];
  /** Warnings that do not affect readiness. */
  readonly notes: readonly string[];
}

export interface HttpOptions {
  readonly registry: Registry;
  readonly readiness: () => Readiness;
}

/** Builds a plain-text response from lines. */
export function textReply(status: number, lines: readonly string[]): HttpReply {
  return { status, contentType: "text/plain; charset=utf-8", body: `${lines.join("\n")}\n` };
}

/** Creates the routes `/metrics`, `/healthz` and `/readyz`. */
export function createHttpRoutes({ registry, readiness }: HttpOptions): HttpRoutes {
  return {
    // Any response proves liveness, because the process exits on a fatal error.
    "/healthz": () => textReply(200, ["ok"]),
    "/readyz": () => {
      const { problems, notes } = readiness();
      if (problems.length === 0) return textReply(200, ["ok", ...notes]);
      return textReply(503, [...problems, ...notes]);
    },
    "/metrics": async () => ({
      status: 200,
      contentType: registry.contentType,
      body: await registry.metrics(),
    }),
  };
}
