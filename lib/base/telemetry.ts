// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tracing through Deno's built-in OpenTelemetry support, which is off unless `OTEL_DENO=true`.
 *
 * @module
 */

/**
 * An attribute value. Integers are `bigint`, because the runtime exports a `number` as floating
 * point.
 */
export type AttributeValue = string | bigint;

/** The subset of an OpenTelemetry span that this project uses. */
export interface Span {
  setAttribute(name: string, value: AttributeValue): void;
  setStatus(status: { readonly code: number; readonly message?: string }): void;
  end(): void;
}

/** `SpanStatusCode.ERROR` of OpenTelemetry. */
export const STATUS_ERROR = 2;

/** `SpanKind` of OpenTelemetry. */
export const SPAN_KIND = { internal: 0, server: 1, client: 2 } as const;

/** Options of a new span. */
export interface SpanOptions {
  readonly kind?: number;
  readonly attributes: Readonly<Record<string, AttributeValue>>;
}

/** The subset of OpenTelemetry that this project uses. A new span is a child of the active span. */
export interface Telemetry {
  startSpan(name: string, options: SpanOptions): Span;
  /** Runs `work`, including its asynchronous continuations, with the span as the active span. */
  within<T>(span: Span, work: () => T): T;
}

/** The key of the active span in an OpenTelemetry context. */
const SPAN_KEY = Symbol.for("OpenTelemetry Context Key SPAN");

/** The context of OpenTelemetry. */
interface TraceContext {
  getValue(key: symbol): unknown;
  setValue(key: symbol, value: unknown): TraceContext;
}

/** Types for `Deno.telemetry`, which the runtime leaves untyped. */
interface RuntimeTelemetry {
  readonly tracerProvider: { getTracer(name: string): Pick<Telemetry, "startSpan"> };
  readonly contextManager: {
    active(): TraceContext;
    with<T>(context: TraceContext, work: () => T): T;
  };
}

/**
 * Returns the runtime's telemetry, or `undefined` unless `OTEL_DENO=true`. The `OTEL_*` environment
 * variables configure the export.
 */
export function runtimeTelemetry(
  env: { get(name: string): string | undefined } = Deno.env,
): Telemetry | undefined {
  if (env.get("OTEL_DENO") !== "true") return undefined;
  const { tracerProvider, contextManager }: RuntimeTelemetry = Deno.telemetry;
  const tracer = tracerProvider.getTracer("batuta");
  return {
    startSpan: (name, options) => tracer.startSpan(name, options),
    within: (span, work) =>
      contextManager.with(contextManager.active().setValue(SPAN_KEY, span), work),
  };
}

/**
 * Like `fetch`, for a URL that contains a secret. The runtime traces each request with its whole URL,
 * and has no option against that. It reads the request's options inside the new span before it sets
 * any attribute, so the span is ended at that moment.
 */
export function fetchSecretUrl(
  url: URL,
  init: RequestInit & { readonly client?: Deno.HttpClient },
): Promise<Response> {
  const { contextManager }: RuntimeTelemetry = Deno.telemetry;
  const activeSpan = () => contextManager.active().getValue(SPAN_KEY) as Span | undefined;
  const outer = activeSpan();
  return fetch(url, {
    ...init,
    get method() {
      if (activeSpan() !== outer) activeSpan()?.end();
      return init.method ?? "GET";
    },
  });
}
