// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts worker threads, both when running from source and from an executable.
 *
 * In an executable, every worker starts from the same small module, and receives its bundle as the
 * first message. So it needs no permission to read the executable.
 *
 * @module
 */

import { BUNDLES, type Bundles, findBundles, runBundle, WHOLE_PROGRAM } from "./bundles.ts";

/** The message that a worker posts when it is ready to receive messages. */
export const WORKER_READY = "ready";

/** The workers that a worker starts itself. It receives their bundles with its own. */
const NESTED_WORKERS: Readonly<Record<string, readonly string[]>> = {
  server: ["tunnel", "sqlite"],
};

/** The runtime caches compiled code by URL, so the URL must be the same at every start. */
function loaderUrl(): string {
  const loader = `addEventListener("message", ({ data: { name, code, meta, nested } }) => {
    globalThis.${BUNDLES} = { meta, read: (name) => nested[name]?.slice() };
    (${runBundle})(name, code);
  }, { once: true });`;
  return `data:text/javascript,${encodeURIComponent(loader)}`;
}

function createFromBundle({ read, meta }: Bundles, name: string, options: WorkerOptions): Worker {
  const own = read(name);
  const code = own ?? read(WHOLE_PROGRAM);
  if (code === undefined) throw new Error(`Cannot start worker "${name}": its bundle is missing`);
  const nested = Object.fromEntries((NESTED_WORKERS[name] ?? []).map((each) => [each, read(each)]));
  const worker = new Worker(loaderUrl(), options);
  const buffers = [code, ...Object.values(nested)].flatMap((bytes) => bytes?.buffer ?? []);
  worker.postMessage({ name: own ? name : WHOLE_PROGRAM, code, meta, nested }, buffers);
  return worker;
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
 * @param name The name of its bundle in `scripts/compile.ts`, or its name in `main.ts`.
 * @param url The worker's own module, used when the program runs from source.
 */
export function startWorker(name: string, url: URL, options: WorkerOptions = {}): Promise<Worker> {
  const starting = prestarted.get(name) ?? spawn(name, url, options);
  prestarted.delete(name);
  return starting;
}

function spawn(name: string, url: URL, options: WorkerOptions): Promise<Worker> {
  const bundles = findBundles();
  const named: WorkerOptions = { ...options, type: "module", name };
  const worker = bundles ? createFromBundle(bundles, name, named) : new Worker(url, named);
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
