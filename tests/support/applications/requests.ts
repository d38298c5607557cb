// SPDX-License-Identifier: AGPL-3.0-or-later

/** Counts the requests in the output of the applications' clients. @module */

import { TextLineStream } from "../line_stream.ts";
import { REPLICATED } from "./manifests.ts";
import { REQUESTS_PER_SECOND, SLOW_SECONDS } from "./programs.ts";

/** With one of two replicas out of reach, this many equal results in a row have a chance of 1 in 1,024. */
const CONCLUSIVE_SERIES = 10;

/** A shorter silence of a client may be a move to another node, or a late log. */
const SILENT_SECONDS = 10;

type Totals = Record<"requests" | "failed" | "slow", number>;

const NONE: Readonly<Totals> = { requests: 0, failed: 0, slow: 0 };

/** The requests to one application in one period. */
export interface RequestCounts extends Totals {
  /** The application, or `APPLICATION/PROTOCOL`. */
  readonly name: string;
  /** The longest series of failures. */
  failedInARow: number;
}

/** The requests of one period. */
export interface Requests {
  readonly counts: readonly RequestCounts[];
  readonly seconds: number;
}

/** Each client process logs running totals, so a gap in its log loses no request. */
export class RequestLog {
  readonly #totals = new Map<string, Totals>();
  readonly #series = new Map<string, { successes: number; failures: number }>();
  readonly #period = new Map<string, RequestCounts>();
  #startMs = performance.now();

  /** Reads a client's output to its end. */
  async read(output: ReadableStream<BufferSource>): Promise<void> {
    const text = output.pipeThrough(new TextDecoderStream());
    for await (const line of text.pipeThrough(new TextLineStream())) {
      const [, run] = /^requests (\d+)/.exec(line) ?? [];
      for (
        const [, name = "", failed, requests, slow] of line.matchAll(/(\S+)=(\d+)\/(\d+)\/(\d+)/g)
      ) {
        const now = { requests: Number(requests), failed: Number(failed), slow: Number(slow) };
        const before = this.#totals.get(`${run} ${name}`) ?? NONE;
        if (now.requests <= before.requests) continue;
        this.#totals.set(`${run} ${name}`, now);
        this.#add(name, now.requests - before.requests, now.failed - before.failed);
        this.#countsOf(name).slow += now.slow - before.slow;
      }
    }
  }

  /** From now on, only new requests show that an application works. */
  forgetSuccesses(): void {
    for (const series of this.#series.values()) series.successes = 0;
  }

  /** Those of these and of all called applications whose latest requests have not all succeeded. */
  listFailing(expected: readonly string[]): string[] {
    return [...new Set([...expected, ...this.#series.keys()])]
      .filter((name) => (this.#series.get(name)?.successes ?? 0) < CONCLUSIVE_SERIES);
  }

  isDown(name: string): boolean {
    return (this.#series.get(name)?.failures ?? 0) >= CONCLUSIVE_SERIES;
  }

  /** The requests since the last call. */
  collect(): Requests {
    const counts = [...this.#series.keys()].sort().map((name) => this.#countsOf(name));
    const seconds = (performance.now() - this.#startMs) / 1000;
    this.#period.clear();
    this.#startMs = performance.now();
    return { counts, seconds };
  }

  #countsOf(name: string): RequestCounts {
    return this.#period.getOrInsert(name, { name, ...NONE, failedInARow: 0 });
  }

  #add(name: string, requests: number, failed: number): void {
    const series = this.#series.getOrInsert(name, { successes: 0, failures: 0 });
    series.successes = failed === 0 ? series.successes + requests : 0;
    series.failures = failed === requests ? series.failures + failed : 0;
    const counts = this.#countsOf(name);
    counts.requests += requests;
    counts.failed += failed;
    counts.failedInARow = Math.max(counts.failedInARow, series.failures);
  }
}

/** The counts of the applications that have replicas on several nodes. */
export function replicatedOf({ counts }: Requests): RequestCounts[] {
  return counts.filter(({ name }) => REPLICATED.some((each) => each === name.split("/")[0]));
}

/** The applications with replicas on several nodes that have stopped answering. */
export function listOutages(requests: Requests): string[] {
  return replicatedOf(requests).filter(({ failedInARow }) => failedInARow >= CONCLUSIVE_SERIES)
    .map(({ name }) => name);
}

/** For a report. */
export function describeRequests(period: Requests): string {
  const sum = (field: "requests" | "failed"): number =>
    replicatedOf(period).reduce((total, counts) => total + counts[field], 0);
  const losses = period.counts.filter(({ failed }) => failed > 0)
    .map(({ name, requests, failed }) => `${name} lost ${failed} of ${requests}`);
  const slow = period.counts.reduce((total, counts) => total + counts.slow, 0);
  const fewest = Math.min(...period.counts.map(({ requests }) => requests));
  const silentSeconds = Math.round(period.seconds - fewest / REQUESTS_PER_SECOND);
  return [
    `${sum("failed")} of ${sum("requests")} requests to replicated applications failed`,
    ...losses,
    ...slow > 0 ? [`${slow} took over ${SLOW_SECONDS} s`] : [],
    ...silentSeconds >= SILENT_SECONDS ? [`the client was down for ${silentSeconds} s`] : [],
  ].join(", ");
}
