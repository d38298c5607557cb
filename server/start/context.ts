// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The context that all server components share during startup: configuration, logger, metrics and
 * shutdown.
 *
 * @module
 */

import type { Registry } from "prom-client";
import type { LoadLevel } from "../../lib/base/overload.ts";
import type { GuardedClock } from "../../lib/base/guarded_clock.ts";
import type { Logger } from "../../lib/base/log.ts";
import type { Telemetry } from "../../lib/base/telemetry.ts";
import type { EngineMetrics } from "../../lib/cosi/engine/metrics.ts";
import type { Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import { startRuntime } from "../../lib/cosi/engine/runtime.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import type { BundleStore } from "../../adapters/registry/store.ts";
import type { RpcServer } from "../../lib/rpc/server.ts";
import type { CallObserver } from "../../lib/rpc/grpc/call_observer.ts";
import type { StreamListener } from "../../lib/rpc/stream/stream.ts";
import type { TlsListener } from "../../lib/rpc/stream/tls_listener.ts";
import type { offlineFactory } from "../services/bundles/offline_factory.ts";
import type { Decompressor } from "../api/compression/dictionary.ts";
import type { Config } from "../config/parse_config.ts";
import type { UiSource } from "../ui/files.ts";
import type { Announcements } from "../view/announcement_feed.ts";
import type { Expendable } from "../../lib/base/disk.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { isWriteRefused } from "../../lib/cosi/state/write_outage.ts";

/** The shared dependencies of one server's components. */
export interface Context {
  readonly config: Config;
  /** The file of the configuration, for messages. The server may not read it. */
  readonly configPath?: string | undefined;
  /** The files of the web interface, unless it is off. */
  readonly ui?: UiSource | undefined;
  /** The imported offline bundles, if the registry is on. */
  readonly bundles?: BundleStore;
  /** The configuration with the versions of the bundles, if the registry is on. */
  readonly offers?: Config;
  /** Replaces the image factory if `registry.offline` is set. */
  readonly offlineFactory?: ReturnType<typeof offlineFactory> | undefined;
  readonly log: Logger;
  /** The system clock with its bounds: for everything that deletes by age or issues certificates. */
  readonly clock: GuardedClock;
  readonly load: LoadLevel;
  readonly announcements: Announcements;
  /** Each may return a warning for `/readyz`. */
  readonly readinessNotes: (() => string | undefined)[];
  /** The data that gives way on a full disk, in this order, each with its directory. */
  readonly expendable: (readonly [directory: string, data: Expendable])[];
  /** The listeners that read their certificates from files. */
  readonly tlsListeners: Pick<TlsListener, "port" | "certFile" | "reload">[];
  /** Aborts when the server stops. */
  readonly signal: AbortSignal;
  readonly registry: Registry;
  readonly engineMetrics: EngineMetrics;
  /** Reads the compressed fields of clients. */
  readonly decompressor: Decompressor;
  /** The destination of tracing spans, if the process environment enables tracing. */
  readonly telemetry: Telemetry | undefined;
  /** Counts the calls of every gRPC port, and puts spans around them. */
  readonly observer: CallObserver;
  /** Stops the server because of a fatal error. */
  readonly fail: (error: unknown) => void;
  /** The resources to release at shutdown, in reverse order. */
  readonly cleanup: AsyncDisposableStack;
}

/** The time that running calls get to finish at shutdown, in ms. */
const DRAIN_MS = 2_000;

/** Stops accepting, lets calls finish and closes. */
export async function closeRpc(
  server: RpcServer,
  listener: StreamListener,
  drainMs: number = DRAIN_MS,
): Promise<void> {
  listener.close();
  await server.drain(drainMs);
  server.close();
}

/** Runs reconcilers until the server stops. They do not wait for the controllers to start. */
export function startReconcilers(
  context: Context,
  state: State,
  ...reconcilers: Reconciler[]
): void {
  const { log: logger, engineMetrics: metrics, fail: onFatal, cleanup } = context;
  cleanup.use(startRuntime({ state, controllers: [], reconcilers, logger, metrics, onFatal }));
}

/** Runs a background task. If it fails, the server exits so that its supervisor restarts it. */
export function inBackground({ fail, signal }: Context, work: Promise<unknown>): void {
  work.catch((error) => signal.aborted || fail(error));
}

/**
 * Runs an idempotent step of the start whose writes must be durable. While the store refuses them,
 * the start waits, and what already runs keeps serving.
 */
export async function untilStored<T>(
  { log, signal }: Pick<Context, "log" | "signal">,
  state: State,
  step: () => Promise<T>,
): Promise<T> {
  while (true) {
    try {
      return await step();
    } catch (error) {
      if (!isWriteRefused(error)) throw error;
      log.warn("start waits until the state store accepts writes", { error });
      const stopped = Promise.withResolvers<void>();
      signal.addEventListener("abort", () => stopped.resolve(), { once: true });
      if (!signal.aborted) await Promise.race([state.writability?.whenWritable(), stopped.promise]);
      if (signal.aborted) throw new CodedError("cancelled", "The start was canceled");
    }
  }
}
