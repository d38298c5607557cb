// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Asks Prometheus how often it scrapes the series of a query, and how old their samples are.
 *
 * The interval is measured on the series, because each job can have its own. Ages are by the clock
 * of Prometheus, so it may differ from the server's.
 *
 * @module
 */

import { asText, asTrees, type Tree, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { parseDuration } from "../../../lib/lang/duration.ts";
import { listSelectors, rangeOfQuery, type Selector } from "./promql.ts";
import type { PrometheusCall } from "./request_checks.ts";

/** The scrapes behind a query. */
export interface Sampling {
  /** The longest range of the query, in ms. */
  readonly rangeMs: number;
  readonly interval: ScrapeInterval;
  /** When the series were last scraped, by the server's clock; absent if that is unknown. */
  readonly lastScrapes?: { readonly oldestMs: number; readonly newestMs: number } | undefined;
}

interface ScrapeInterval {
  /** The longest interval among the series. */
  readonly ms: number;
  /** Names a range that is too short for its interval. */
  readonly problem: string | undefined;
  readonly measuredMs: number;
}

type Ask = (call: PrometheusCall) => Promise<Tree>;

/** A query lets a machine pass no sooner than this long after its change. @limit Rollouts */
const MIN_QUERY_WAIT_MS = 30_000;
/** A query with a longer range waits for that range, but at most this long. @limit Rollouts */
const MAX_QUERY_WAIT_MS = 3 * 60_000;
/** Prometheus's defaults of `scrape_interval` and `scrape_timeout`, in ms. */
const [DEFAULT_INTERVAL_MS, SCRAPE_TIMEOUT_MS] = [60_000, 10_000];
/** Prometheus forgets a series after this time without a sample, so no longer interval works. */
const LOOKBACK_MS = 5 * 60_000;
/** The interval is measured again after this time, in ms. */
const REMEASURE_MS = 2 * 60_000;
/** The resolution of the measurement, in ms. A shorter interval is measured as up to this long. */
const STEP_MS = 5_000;
/** A range of this many scrape intervals survives a failed scrape. */
const ADVISED_INTERVALS = 4;
const INDEX_LABEL = "batuta_index";

/** @param last The result of an earlier call for the same query. */
export async function readSampling(
  ask: Ask,
  query: string,
  nowMs: number,
  last?: Sampling,
): Promise<Sampling> {
  const selectors = listSelectors(query);
  const isMeasured = last && Math.abs(nowMs - last.interval.measuredMs) < REMEASURE_MS;
  const [interval, ages] = await Promise.all([
    isMeasured ? last.interval : measureInterval(ask, selectors, nowMs),
    readDurations(
      ask,
      selectors.flatMap(({ series }) =>
        ["min", "max"].map((extreme) => `time() - ${extreme}(timestamp(${series}))`)
      ),
    ),
  ]);
  const times = [...ages.values()].map((ageMs) => nowMs - ageMs);
  const lastScrapes = times.length > 0
    ? { oldestMs: Math.min(...times), newestMs: Math.max(...times) }
    : undefined;
  return { rangeMs: rangeOfQuery(query), interval, lastScrapes };
}

/** How long a machine waits for a query. A series that does not exist yet needs a whole interval. */
export function queryWaitMsOf({ rangeMs, interval }: Sampling): number {
  return Math.max(
    MIN_QUERY_WAIT_MS,
    Math.min(rangeMs, MAX_QUERY_WAIT_MS),
    interval.ms + SCRAPE_TIMEOUT_MS,
  );
}

/** Whether a query that passes says nothing about a change yet. False for other checks. */
export function lacksSamples(
  sampling: Sampling | undefined,
  changeMs: number,
  nowMs: number,
): boolean {
  if (sampling === undefined) return false;
  const { oldestMs = Infinity } = sampling.lastScrapes ?? {};
  const isClockSetBack = nowMs < changeMs;
  return Math.abs(nowMs - changeMs) < queryWaitMsOf(sampling) ||
    (oldestMs < changeMs && !isClockSetBack);
}

/** Evaluates expressions for seconds in one query. Returns ms, by the index of the expression. */
async function readDurations(
  ask: Ask,
  expressions: readonly string[],
): Promise<Map<number, number>> {
  if (expressions.length === 0) return new Map();
  const query = expressions
    .map((each, index) => `label_replace(${each}, "${INDEX_LABEL}", "${index}", "", "")`).join(
      " or ",
    );
  const { result } = await ask({ endpoint: "query", query });
  return new Map(
    asTrees(result).map(({ metric, value }) => {
      const seconds = Number(Array.isArray(value) ? value[1] : undefined);
      return [Number(valueAt(metric, INDEX_LABEL)), 1_000 * seconds] as const;
    }).filter((entry) => entry.every(Number.isFinite)),
  );
}

/** The shortest time between two recent samples of a series, for the slowest of the series. */
function intervalQueryOf({ series }: Selector): string {
  const gap = `timestamp(${series}) - timestamp(${series} offset ${STEP_MS}ms)`;
  return `round(max(min_over_time((${gap} > 0)[${LOOKBACK_MS}ms:${STEP_MS}ms])))`;
}

/** Thanos and other servers with the same query API have no such configuration. */
async function readGlobalInterval(ask: Ask): Promise<number | undefined> {
  const { yaml } = await ask({ endpoint: "status/config" });
  // Prometheus prints the section `global` first, with all its defaults.
  const [, text] = /^ {2}scrape_interval: (\w+)$/m.exec(asText(yaml)) ?? [];
  const seconds = text === undefined ? undefined : parseDuration(text);
  return seconds === undefined ? undefined : 1_000 * seconds;
}

async function measureInterval(
  ask: Ask,
  selectors: readonly Selector[],
  measuredMs: number,
): Promise<ScrapeInterval> {
  // Both calls run at once, so that a silent Prometheus costs one timeout.
  const [measured, globalMs] = await Promise.all([
    readDurations(ask, selectors.map(intervalQueryOf)),
    readGlobalInterval(ask),
  ]);
  const intervals = selectors.map((_, index) => measured.get(index) ?? globalMs);
  return {
    ms: Math.max(0, ...intervals.map((ms = DEFAULT_INTERVAL_MS) => Math.min(ms, LOOKBACK_MS))),
    problem: selectors.map((each, index) => rangeProblem(each, intervals[index])).find(Boolean),
    measuredMs,
  };
}

function rangeProblem({ rangeMs, minSamples }: Selector, intervalMs = 0): string | undefined {
  const isTooShort = rangeMs > 0 && rangeMs < minSamples * intervalMs;
  if (!isTooShort || intervalMs <= STEP_MS) return undefined;
  return `the range [${formatRange(rangeMs)}] is too short for the scrape interval of ` +
    `${formatRange(intervalMs)}; use [${formatRange(ADVISED_INTERVALS * intervalMs)}]`;
}

/** A duration as PromQL writes it. */
export function formatRange(ms: number): string {
  return ms % 60_000 === 0 ? `${ms / 60_000}m` : `${Math.ceil(ms / 1_000)}s`;
}
