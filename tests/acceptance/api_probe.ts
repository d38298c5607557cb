// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Probes a cluster's Kubernetes API through the server's proxy.
 *
 * The probe lists nodes, which needs both an API server and etcd. It starts a read at a fixed
 * interval, also while earlier reads hang. It retries a failed read once, because a restarting API
 * server drops its connections or answers 503. Like client-go, it first waits for `Retry-After`.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { formatError } from "../../lib/base/errors.ts";
import { createDowntimeLog, type ProbeResults } from "./downtime.ts";

const INTERVAL_MS = 500;
const REQUEST_TIMEOUT_MS = 15_000;

/** A running probe. */
export interface ApiProbe extends AsyncDisposable {
  /** Returns the results since the last call. */
  collect(): ProbeResults;
}

/** The parts of a kubeconfig with a token that the probe needs. */
export interface ApiAccess {
  readonly server: string;
  readonly caPem: string | undefined;
  readonly token: string;
}

/** A response with an error status. */
class HttpError extends Error {
  readonly retryAfterMs: number;

  constructor({ status, headers }: Response, body: string) {
    super(`HTTP ${status}: ${body.slice(0, 200)}`);
    this.retryAfterMs = 1000 * Number(headers.get("retry-after")) || 0;
  }
}

/** Starts a probe. More than `maxGapMs` without a successful read counts as an outage. */
export function startApiProbe({ server, caPem, token }: ApiAccess, maxGapMs: number): ApiProbe {
  const client = Deno.createHttpClient({ caCerts: caPem === undefined ? [] : [caPem] });
  const log = createDowntimeLog(Date.now(), maxGapMs);
  const stop = new AbortController();
  const read = async (): Promise<void> => {
    const response = await fetch(`${server}/api/v1/nodes?limit=1`, {
      client,
      headers: { authorization: `Bearer ${token}` },
      signal: AbortSignal.any([stop.signal, AbortSignal.timeout(REQUEST_TIMEOUT_MS)]),
    });
    const body = await response.text();
    if (!response.ok) throw new HttpError(response, body);
  };
  const retry = async (error: unknown): Promise<true> => {
    if (error instanceof HttpError) await systemClock.sleep(error.retryAfterMs, stop.signal);
    await read();
    return true;
  };
  const probe = (): Promise<void> =>
    read().then(() => false, retry).then(
      (wasRetried) => log.succeeded(Date.now(), wasRetried),
      (error) => log.failed(Date.now(), formatError(error)),
    );
  const loop = (async () => {
    let pending: Promise<unknown> = Promise.resolve();
    while (!stop.signal.aborted) {
      pending = Promise.all([pending, probe()]).then(() => {});
      await systemClock.sleep(INTERVAL_MS, stop.signal);
    }
    await pending;
  })();
  return {
    collect: () => log.collect(Date.now()),
    async [Symbol.asyncDispose]() {
      stop.abort();
      await loop;
      client.close();
    },
  };
}
