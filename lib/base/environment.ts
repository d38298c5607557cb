// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Environment variables that configure the Deno runtime for the server. The runtime reads them only
 * at process start.
 *
 * @module
 */

/**
 * Makes the runtime poll sockets and timers in every event-loop tick. By default a busy runtime polls
 * only every 61st tick, so yielding to the event loop would not let other connections proceed.
 */
const EVENT_INTERVAL = ["DENO_TOKIO_EVENT_INTERVAL", "1"] as const;

/** The growth and the layout of the heap. */
export const HEAP_FLAGS = [
  "DENO_V8_FLAGS",
  [
    // Caps the young generation of each thread at three times this size, in MiB.
    "--max-semi-space-size=16",
    // Starts a full GC when the heap has grown by half, instead of two- to fourfold.
    "--heap-growing-percent=50",
    // After a burst, a third of a large heap is gaps. By default, V8 then moves only 12 MiB per GC.
    "--compaction-max-evacuated-bytes-mb-for-reduce-memory=128",
    // Above 12 fields, a protobuf message would be a hash table: larger, and slower to build.
    "--fast-properties-soft-limit=64",
  ].join(),
] as const;

/** The variables that a server starts with, unless the user has set them. */
export const SERVER_ENVIRONMENT: Readonly<Record<string, string>> = Object.fromEntries([
  EVENT_INTERVAL,
  HEAP_FLAGS,
]);

/**
 * Lists the missing variables of {@linkcode SERVER_ENVIRONMENT} as `NAME=value`; empty if none is
 * missing. V8 flags that set any limit on the young generation count as the user's own tuning.
 */
export function missingEnvironment(): string {
  const missing = [];
  if (Deno.env.get(EVENT_INTERVAL[0]) !== EVENT_INTERVAL[1]) missing.push(EVENT_INTERVAL);
  const v8Flags = Deno.env.get(HEAP_FLAGS[0]) ?? "";
  if (!/max[-_]semi[-_]space[-_]size/.test(v8Flags)) missing.push(HEAP_FLAGS);
  return missing.map((pair) => pair.join("=")).join(" ");
}

/**
 * Restores the default polling interval for workers that start later. They are rarely busy for many
 * ticks, and the tunnel polls its socket itself, so frequent polling would only cost CPU.
 */
export function resetEventIntervalForWorkers(): void {
  Deno.env.delete(EVENT_INTERVAL[0]);
}

/**
 * Makes `process.env` of this thread a plain object. Libraries probe many variables there, and the
 * runtime would throw for each one that the thread may not read.
 */
export function replaceProcessEnvironment(variables: Readonly<Record<string, string>>): void {
  Object.defineProperty(Reflect.get(globalThis, "process"), "env", { value: variables });
}
