// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts worker threads, both when running from source and from the packed executable.
 *
 * A packed executable is a single module, so a worker loads that module again and `main.ts` selects
 * the code by the worker's name. The workers that every server starts are bundled separately, so
 * that they load less code.
 *
 * @module
 */

/** The message that a worker posts when it is ready to receive messages. */
export const WORKER_READY = "ready";

/**
 * The global property in which a packed executable holds the source code of its workers, by name.
 */
export const PACKED_WORKERS = "batutaWorkers";

function moduleOf(name: string, url: URL): string {
  const bundles: Record<string, string> | undefined = Reflect.get(globalThis, PACKED_WORKERS);
  if (bundles === undefined) return url.href;
  const text = bundles[name];
  if (text === undefined) return import.meta.url;
  return URL.createObjectURL(new Blob([text], { type: "text/javascript" }));
}

const prestarted = new Map<string, Promise<Worker>>();

/**
 * Starts a worker for the next {@linkcode startWorker} of this name. It must ignore a `null` message.
 *
 * In Deno 2.9, a worker of a worker waits 500 ms for a debugger before it loads, and again before
 * its first message. This lets those waits overlap with other work.
 */
export function prestartWorker(name: string, url: URL): void {
  const starting = spawn(name, url, {});
  starting.then((worker) => worker.postMessage(null), () => {/* `startWorker` reports it. */});
  prestarted.set(name, starting);
}

/**
 * Starts a worker and waits until it listens. A prestarted worker ignores `url` and `options`.
 *
 * @param name The name under which `main.ts` knows the worker.
 * @param url The worker's own module, used when the program runs from source.
 */
export function startWorker(name: string, url: URL, options: WorkerOptions = {}): Promise<Worker> {
  const starting = prestarted.get(name) ?? spawn(name, url, options);
  prestarted.delete(name);
  return starting;
}

function spawn(name: string, url: URL, options: WorkerOptions): Promise<Worker> {
  const worker = new Worker(moduleOf(name, url), {
    ...options,
    type: "module",
    name,
  });
  return new Promise((resolve, reject) => {
    worker.onerror = (event) => {
      event.preventDefault();
      reject(new Error(`Cannot start worker "${name}": ${event.message}`));
    };
    worker.onmessage = ({ data }) => {
      if (data !== WORKER_READY) return;
      worker.onmessage = null;
      worker.onerror = null;
      resolve(worker);
    };
  });
}
