// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts and stops the server, and connects all its components. @module */

import { LoadLevel } from "../lib/base/overload.ts";
import { createGuardedClock, type GuardedClock } from "../lib/base/guarded_clock.ts";
import type { Logger } from "../lib/base/log.ts";
import type { Secret } from "../lib/base/redact.ts";
import { runtimeTelemetry } from "../lib/base/telemetry.ts";
import { VERSION } from "../lib/base/version.ts";
import { periodic } from "../lib/cosi/engine/reconciler.ts";
import { openState, type StateCore } from "../lib/cosi/state/core.ts";
import { FORMAT } from "../lib/cosi/store/format.ts";
import { secureRandom } from "../link/addresses.ts";
import { CATALOGUE } from "../resources/catalogue.ts";
import { NAMESPACES } from "../resources/namespaces.ts";
import { trustCaBundle } from "./config/ca_bundle.ts";
import { checkDroppedUrls } from "./services/address/dropped.ts";
import { publishDefinitions } from "./api/definitions.ts";
import { createCallObserver } from "./api/call_observer.ts";
import { openDecompressor } from "./api/compression/open_decompressor.ts";
import { migrateState } from "./migrations/migrate.ts";
import { checkRestoredState, hasRestoreMarker, keepRevocations } from "./start/after_restore.ts";
import { startBackupRetention } from "./start/backups.ts";
import { startAccess } from "./start/access.ts";
import { startAcme } from "./start/acme.ts";
import { type ApiPort, openApiPort } from "./start/api_port.ts";
import type { KubernetesNode } from "../adapters/kubernetes/objects.ts";
import { formatHostPort } from "../lib/lang/host_port.ts";
import type { Config } from "./config/parse_config.ts";
import { openWritePath } from "./start/change_sets.ts";
import { keepClockCheckpoint } from "./start/clock_checkpoint.ts";
import { type Context, inBackground, startReconcilers, untilStored } from "./start/context.ts";
import { startEvents } from "./start/history.ts";
import { startKms } from "./start/kms.ts";
import { type Gateway, GATEWAY_TYPES, startGateway, yieldToClients } from "./start/gateway.ts";
import { watchLoad } from "./start/load.ts";
import { startMachineChannel } from "./start/machine_channel.ts";
import { startMachineTokens } from "./start/machine_tokens.ts";
import { processMetrics, startFleetMetrics } from "./start/fleet_metrics.ts";
import { createRegistry, engineMetrics, stateMetrics } from "./start/metrics.ts";
import { startNtp } from "./start/ntp.ts";
import { openProvision, serveApi } from "./start/ports.ts";
import { findPrivateKey, seedState } from "./seed/seed.ts";
import { warnOfOmittedCa } from "./seed/site_media.ts";
import { knowsAllProblems, startControllers } from "./start/controllers.ts";
import { openStore } from "./start/store.ts";
import {
  reportWritability,
  type WatchedState,
  type WatchedStore,
  watchStore,
} from "./start/store_health.ts";
import type { UiSource } from "./ui/files.ts";
import { Announcements } from "./view/announcement_feed.ts";
import { deferring } from "../lib/cosi/state/write_outage.ts";
import { isDeferrable } from "../resources/deferrable.ts";
import { watchDisks } from "./start/disk_space.ts";
import { applyJoinScheme } from "./start/join_scheme.ts";

/** A running server. */
export interface Server extends Pick<ApiPort, "url" | "caPem"> {
  readonly apiPort: number;
  /** The URL of the web interface; `undefined` on a public port without authentication. */
  readonly uiUrl: string | undefined;
  readonly provisionPort: number;
  /** The UDP port of the time server, if it is enabled. */
  readonly ntpPort: number | undefined;
  /** The port of the registry mirror, if it is on. */
  readonly registryPort: number | undefined;
  /** The state without authorization checks, for the program that embeds the server. */
  readonly state: StateCore;
  /** Lists the Nodes of a cluster over the route of the Kubernetes proxy; none without a route. */
  listNodes(cluster: string, signal: AbortSignal): Promise<readonly KubernetesNode[]>;
  /** The metrics that `/metrics` serves. */
  readonly registry: Context["registry"];
  /** The one-time link that creates the first Admin when authentication is enabled. */
  readonly adminLink: Secret | undefined;
  /**
   * Stops the controllers, so that an embedding program can prepare a state that nothing modifies.
   */
  stopControllers(): Promise<void>;
  /** Reads the certificate files again, and retries a failed ACME order. */
  reloadCertificates(): void;
  /** Rejects when an essential component fails. */
  readonly failed: Promise<never>;
  /**
   * Stops within a few seconds. Running calls get time to finish, and no acknowledged write is
   * lost.
   */
  close(): Promise<void>;
}

export interface ServerOptions {
  readonly log: Logger;
  /** Cancels a long start, such as that of a standby server. */
  readonly signal?: AbortSignal;
  /**
   * Allows the downloads that the configuration enables. Only the CLI commands set it, so that a
   * test with the default configuration never downloads anything.
   */
  readonly mayDownload?: boolean;
  /** The files of the web interface. Without them, no web interface is served. */
  readonly ui?: UiSource | undefined;
  /** The state was restored by other means than "batuta state restore". */
  readonly isRestored?: boolean | undefined;
  /** The file of the configuration, for messages. */
  readonly configPath?: string | undefined;
  /** The system clock by default. */
  readonly clock?: GuardedClock;
}

/**
 * Starts everything that the configuration asks for.
 *
 * @throws CodedError naming the component that failed to start. Nothing is left running.
 */
export async function startServer(
  config: Config,
  { log, signal, ui, configPath, ...options }: ServerOptions,
): Promise<Server> {
  const { mayDownload = false, isRestored = false, clock = createGuardedClock() } = options;
  await using cleanup = new AsyncDisposableStack();
  const stop = new AbortController();
  const cancelStart = (): void => stop.abort();
  signal?.addEventListener("abort", cancelStart, { once: true });
  const failure = Promise.withResolvers<never>();
  failure.promise.catch(() => {});
  for (const reason of config.notices) log.warn("configuration notice", { reason });
  const { caBundle } = config.outbound;
  if (caBundle) cleanup.use(trustCaBundle(caBundle, log));
  const registry = createRegistry();
  const decompressor = await openDecompressor(config, { log, signal: stop.signal, mayDownload });
  const telemetry = runtimeTelemetry();
  const context: Context = {
    ...config.registry.enabled && await (await import("./start/registry.ts")).openBundles(config),
    config,
    configPath,
    log,
    clock,
    load: new LoadLevel(),
    announcements: new Announcements(),
    readinessNotes: [],
    expendable: [],
    tlsListeners: [],
    engineMetrics: engineMetrics(registry),
    signal: stop.signal,
    registry,
    telemetry,
    observer: createCallObserver(registry, log, telemetry),
    decompressor,
    ui: config.ui.enabled ? ui : undefined,
    fail: (error) => stop.signal.aborted || failure.reject(error),
    cleanup,
  };
  try {
    const { finishCalls, ...ports } = await startParts(context, isRestored);
    signal?.removeEventListener("abort", cancelStart);
    const running = cleanup.move();
    return {
      ...ports,
      failed: failure.promise,
      close: async () => {
        await Promise.race([finishCalls(), failure.promise.catch(() => {})]);
        stop.abort();
        await running.disposeAsync();
      },
    };
  } catch (error) {
    // Stop the background loops first; `cleanup` then releases their resources.
    stop.abort();
    throw error;
  }
}

async function startParts(
  initial: Context,
  isRestored: boolean,
): Promise<Omit<Server, "failed" | "close"> & Pick<ApiPort, "finishCalls">> {
  const markActive = processMetrics(initial.registry);
  const apiPort = await openApiPort(initial);
  const { state, backend, report, early } = await startState(initial, apiPort, isRestored);
  const context = applyJoinScheme(initial, state);
  const { config, log } = context;
  markActive();
  // Starts after the state, which holds the last confirmed time.
  const ntpPort = startNtp(context);
  const acme = startAcme(context, state);
  const joinUrls = await checkDroppedUrls(state, config, log);
  const seed = { version: VERSION, random: secureRandom, joinUrls };
  const material = await untilStored(
    context,
    state,
    () => seedState(deferring(state), context.offers ?? config, seed),
  );
  await untilStored(context, state, () => keepRevocations(context, state));
  const gateway = early ?? await startGateway(context, apiPort, state, material.privateKey);
  const { audit, planes: kubernetes } = gateway;
  warnOfOmittedCa(state, log);
  startAccess(context, apiPort.authorizer, state);
  await startMachineTokens(context, state);
  context.clock.beginListening();
  const machines = await startMachineChannel(context, state, gateway);
  await startKms(context, state, machines, audit);
  await checkRestoredState(context, state, { ...machines, kubernetes: kubernetes.api }, isRestored);
  await startBackupRetention(context, state);
  const registryPort = context.bundles && await (await import("./start/registry.ts"))
    .startRegistry(context, context.bundles, state, machines.tunnel.net);
  watchDisks(context, state, report, audit);
  const isIdle = (): boolean => runtime.isIdle;
  const writes = openWritePath(context, apiPort.authorizer, state, machines, kubernetes, isIdle);
  const isResynced = (): boolean => knowsAllProblems(state, runtime);
  startEvents(context, state, writes.events, isResynced);
  const runtime = startControllers(context, { state, backend }, machines, kubernetes, {
    ...writes,
    apiUrl: apiPort.url,
  });
  watchLoad(context, () => runtime.isWaitingForCpu, report);
  startFleetMetrics(context, state, machines.talos, isResynced);
  const provisionPort = await openProvision(context, state, material, machines, audit);
  if (config.netboot.enabled) (await import("./start/netboot.ts")).startNetboot(context, state);
  const { adminLink } = await serveApi(context, apiPort, state, machines, gateway, runtime, writes);
  log.info("server started", {
    address: formatHostPort({ ...config.api.bindAddress, port: apiPort.port }),
  });
  return {
    apiPort: apiPort.port,
    url: apiPort.url,
    uiUrl: apiPort.authorizer.mode === "exposed" ? undefined : `${apiPort.url}/ui/`,
    caPem: apiPort.caPem,
    finishCalls: apiPort.finishCalls,
    adminLink,
    provisionPort,
    ntpPort,
    registryPort,
    state,
    listNodes: async (cluster, signal) => {
      const target = await kubernetes.findTarget(cluster);
      return target === undefined ? [] : await kubernetes.api.listNodes(target, { signal });
    },
    registry: context.registry,
    stopControllers: runtime.stop,
    reloadCertificates: () => {
      for (const listener of context.tlsListeners) listener.reload();
      acme?.checkNow();
    },
  };
}

/** Also starts the gateway during the load, unless the state is new, restored or of an older format. */
async function startState(
  context: Context,
  apiPort: ApiPort,
  isRestored: boolean,
): Promise<WatchedState & Pick<WatchedStore, "report"> & { readonly early: Gateway | undefined }> {
  const { config, log, cleanup, registry, fail } = context;
  const ephemeral = new Set(CATALOGUE.filter((type) => type.ephemeral).map(({ type }) => type));
  const deferrable = new Set(CATALOGUE.filter(isDeferrable).map(({ type }) => type));
  const opened = await openStore(config, {
    ...context,
    onWait: (reason) => apiPort.setReason(reason ?? "starting"),
  });
  const { store, backend, report, isWritable, failedWrites } = watchStore(
    opened,
    config.state.kind,
  );
  // The state closes after the gateway, so a standby finds this server's ports free.
  const afterGateway = cleanup.use(new AsyncDisposableStack());
  let early: Gateway | undefined;
  const start = async (state: StateCore): Promise<void> => {
    const key = isRestored || hasRestoreMarker(context) ? undefined : findPrivateKey(state);
    early = key && await startGateway(context, apiPort, state, key);
    if (early !== undefined) await yieldToClients(context, state);
  };
  const state = await openState({
    store,
    early: { types: GATEWAY_TYPES, format: FORMAT, start },
    format: FORMAT,
    isEphemeral: (type) => ephemeral.has(type),
    isDeferrable: (type) => deferrable.has(type),
    log,
    // Enough for two versions of the statuses of 10,000 machines, for three slow clients at once.
    backlogBytes: 128 << 20,
    onFailure: fail,
  });
  afterGateway.defer(() => state.close());
  await untilStored(context, state, () => migrateState(state, config, log));
  stateMetrics(registry, state);
  reportWritability(context, { isWritable, failedWrites });
  inBackground(context, keepClockCheckpoint(context, state));
  // Limits the watch histories to 30,000 events of about a kilobyte each. V8 shrinks its heap once,
  // about half a minute after a burst, so memory that is freed later would stay resident.
  const ageing = periodic("state.WatchHistories", 15_000, () => state.ageHistories(30_000));
  startReconcilers(context, state, ageing);
  await publishDefinitions(state, CATALOGUE, NAMESPACES);
  return { state, backend, report, early };
}
