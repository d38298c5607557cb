// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates OpenTelemetry spans for gRPC calls, following the semantic conventions for RPC.
 *
 * A span records the method, the peer and the status code, but never messages, metadata or status
 * text.
 *
 * @module
 */

import {
  type AttributeValue,
  SPAN_KIND,
  STATUS_ERROR,
  type Telemetry,
} from "../../base/telemetry.ts";
import { Code } from "./status.ts";

/** A span around one call. */
export interface CallSpan {
  /** Runs work within the span, so that spans that begin in it are its children. */
  run<T>(work: () => T): T;
  end(code: Code): void;
}

/** Begins the span of a call by its service and method. */
export type BeginSpan = (service: string, method: string) => CallSpan;

/** The codes that mark a server span as failed. A client span fails for every code except OK. */
const SERVER_FAULTS: ReadonlySet<Code> = new Set([
  Code.Unknown,
  Code.DeadlineExceeded,
  Code.Unimplemented,
  Code.Internal,
  Code.Unavailable,
  Code.DataLoss,
]);

/** Returns the span factory for incoming calls; `undefined` without telemetry. */
export function serverSpans(telemetry: Telemetry | undefined): BeginSpan | undefined {
  return telemetry &&
    createSpanFactory(telemetry, SPAN_KIND.server, (code) => SERVER_FAULTS.has(code), {});
}

/** Returns the span factory for calls to one target; `undefined` without telemetry. */
export function clientSpans(
  telemetry: Telemetry | undefined,
  target: { readonly address: string; readonly port: number },
): BeginSpan | undefined {
  const attributes = { "server.address": target.address, "server.port": BigInt(target.port) };
  return telemetry &&
    createSpanFactory(telemetry, SPAN_KIND.client, (code) => code !== Code.Ok, attributes);
}

function createSpanFactory(
  telemetry: Telemetry,
  kind: number,
  isError: (code: Code) => boolean,
  shared: Readonly<Record<string, AttributeValue>>,
): BeginSpan {
  return (service, method) => {
    const span = telemetry.startSpan(`${service}/${method}`, {
      kind,
      attributes: { "rpc.system": "grpc", "rpc.service": service, "rpc.method": method, ...shared },
    });
    return {
      run: (work) => telemetry.within(span, work),
      end(code) {
        span.setAttribute("rpc.grpc.status_code", BigInt(code));
        if (isError(code)) span.setStatus({ code: STATUS_ERROR });
        span.end();
      },
    };
  };
}
