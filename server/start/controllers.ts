// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the external dependencies of the controllers, and starts the controllers. @module */

import process from "node:process";
import { type Clock, systemClock } from "../../lib/base/clock.ts";
import { startBalancers } from "./balancers.ts";
import { unplannedRemovalReconciler } from "../../controllers/clusters/allocation/unplanned_removals.ts";
import { assignmentReconciler } from "../../controllers/config/generate/assignments.ts";
import type { Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import { canceledRemovalReconciler } from "../../controllers/kubernetes/canceled_removals.ts";
import { rolloutTaintReconciler } from "../../controllers/kubernetes/rollout_taint.ts";
import { createNodePort } from "../../controllers/clusters/allocation/node_port.ts";
import { type Adapters, controllerCatalogue } from "../../controllers/catalogue.ts";
import { type Runtime, startRuntime } from "../../lib/cosi/engine/runtime.ts";
import type { StartupOptions } from "../../lib/cosi/engine/startup.ts";
import { createTracer } from "../../lib/cosi/engine/tracing.ts";
import { selectionOf } from "../../lib/cosi/typed.ts";
import { secureRandom, SERVER_ADDRESS } from "../../link/addresses.ts";
import { redactLogLine } from "../../link/logs/log_secrets.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { ImportedClusterSecret } from "../../resources/cluster/cluster_identity.ts";
import { configSources, type WritePath } from "./change_sets.ts";
import { annotateCluster } from "./cluster_annotations.ts";
import { ClusterTaint } from "../../resources/cluster/cluster_statuses.ts";
import { LABEL_READY_TO_USE } from "../../resources/labels.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { MaintenanceTask } from "../../resources/machine/maintenance_task.ts";
import { isUnchecked } from "../self_check/rounds.ts";
import { ENGINE_STATUS_TYPES } from "./engine_status.ts";
import { ServerFault } from "../../resources/system/server.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { connectImageFactory } from "../api/schematics.ts";
import { readInstallerVersion } from "../services/bundles/installer_version.ts";
import { knownTokens } from "../join/known_tokens.ts";
import { deleteDiskKey } from "../machine_services/kms/keys.ts";
import { readLastLines } from "../sessions/last_lines.ts";
import { followFactoryVersions } from "../seed/versions.ts";
import { type Context, startReconcilers } from "./context.ts";
import type { KubernetesAccess } from "./kubernetes_access.ts";
import { kubernetesAdapters } from "./kubernetes_upkeep.ts";
import type { MachineChannel } from "./machine_channel.ts";
import { assignmentMetrics, waitMetrics } from "./metrics.ts";
import { startProviders } from "./providers.ts";
import type { ClusterSecretsPorts } from "../../controllers/clusters/cluster_secrets.ts";
import { generateKey } from "../../talos/config/secrets/keys.ts";
import { keepSpareKeys } from "../../talos/config/secrets/spare_keys.ts";
import { kubernetesReleaseReconcilers } from "../seed/kubernetes_releases.ts";
import { encodeToken } from "../seed/tokens.ts";
import type { WatchedState } from "./store_health.ts";
import { retryOnConflict } from "../../lib/base/retry.ts";
import { selfChecks } from "./self_checks.ts";
import { shutDownMachine } from "../../talos/shutdown.ts";
import { keepOff } from "../services/operations/provider_power.ts";
import { createClusterTeardownPort } from "./teardown_port.ts";
import { backupAdapters } from "./backups.ts";
import { notificationPorts } from "./notifications.ts";
import { deferring } from "../../lib/cosi/state/write_outage.ts";
import { createRequestPort } from "../../controllers/rollout/disruption/request_port.ts";

/**
 * The engine finishes deletions, so a client need not wait for them. Join tokens are excluded: the
 * engine logs the IDs that it removes, and a join token's ID is the secret.
 */
export const DESTROYED_TYPES = [
  ...CATALOGUE.filter(({ access }) => typeof access === "object"),
  Link,
  ClusterTaint,
  ImportedClusterSecret,
  MaintenanceTask,
]
  .filter((type) => type !== JoinToken);

/** From this number of machines, sessions start before the initial resync. */
const LARGE_FLEET = 100;

/**
 * Reconnecting takes about 30 ms per machine. Unreachable machines keep sessions waiting, and must
 * not postpone the resync for much longer.
 */
const RESYNC_DELAY = { leastMs: 60_000, perMachineMs: 50 };

function startupOf(machines: number, isBusy: () => boolean): StartupOptions | undefined {
  const maxMs = Math.max(RESYNC_DELAY.leastMs, machines * RESYNC_DELAY.perMachineMs);
  const restored = [TalosSessionStatus, ServerFault];
  return machines < LARGE_FLEET ? undefined : { isBusy, maxMs, restored };
}

function serviceAccountKeys(
  { config, cleanup }: Context,
  state: WatchedState["state"],
): Omit<ClusterSecretsPorts, "clock"> {
  const { serviceAccountKeyType } = config;
  if (serviceAccountKeyType !== "auto") return { serviceAccountKeyType };
  const stop = cleanup.adopt(new AbortController(), (controller) => controller.abort());
  const takeRsaKey = keepSpareKeys({
    generate: () => generateKey("rsa-4096"),
    // Each new cluster needs a free machine. Machines of a provider boot while the key is generated.
    demand: () => state.snapshot(MachineStatus, selectionOf({ [LABEL_READY_TO_USE]: "" })).length,
    cpuMs: () => {
      const { user, system } = process.cpuUsage();
      return (user + system) / 1000;
    },
    clock: systemClock,
    signal: stop.signal,
  });
  return { serviceAccountKeyType, takeRsaKey };
}

/** It has its own runtime, so that a slow registry does not keep the controllers' one busy. */
function startKubernetesReleases(context: Context, state: WatchedState["state"]): void {
  const { config, offers = config, log } = context;
  const reconcilers = kubernetesReleaseReconcilers(state, offers, { clock: systemClock, log });
  startReconcilers(context, state, ...reconcilers);
}

/** Logs are read without the tokens that the server knows. */
function logPorts(
  state: WatchedState["state"],
  logs: MachineChannel["logs"],
): Pick<Adapters, "lastLogLines" | "redactLogLine"> {
  return {
    lastLogLines: (machine, isOfBootBefore, signal) =>
      readLastLines(logs, machine, {
        isOfBootBefore,
        secrets: knownTokens(state, machine),
        signal,
      }),
    redactLogLine: (machine, line) => redactLogLine(line, knownTokens(state, machine)),
  };
}

/** The reconcilers that start together with the controllers. */
function reconcilersOf(
  state: WatchedState["state"],
  { api: kubernetes, watches }: KubernetesAccess,
  clock: Clock,
): Reconciler[] {
  return [
    assignmentReconciler(state),
    unplannedRemovalReconciler(state, { nodes: createNodePort(state), clock }),
    canceledRemovalReconciler(state, { kubernetes, clock }),
    rolloutTaintReconciler(state, { kubernetes, watches, clock }),
  ];
}

/** After a start, a problem that is not reported may only not have been found again yet. */
export function knowsAllProblems(
  state: WatchedState["state"],
  runtime: Pick<Runtime, "isResynced">,
): boolean {
  return runtime.isResynced && !isUnchecked(state);
}

/** Starts all controllers, and the final deletion of the resources that users have torn down. */
export function startControllers(
  context: Context,
  { state, backend }: WatchedState,
  { tunnel, afterTunnel, talos, talosCache, logs, sessions, discovery, monitor }: MachineChannel,
  kubernetes: KubernetesAccess,
  { gitSources, changes, book, apiUrl }: WritePath & { readonly apiUrl: string },
  clock: Clock = context.clock,
): Omit<Runtime, "ready" | "resync"> {
  const { log, telemetry, cleanup, registry, fail } = context;
  const balancers = startBalancers(context, state, { tunnel, afterTunnel }, kubernetes, clock);
  const isResynced = (): boolean => knowsAllProblems(state, runtime);
  const controllers = controllerCatalogue({
    clock,
    backend,
    observeFaults: selfChecks(context, state, { tunnel, monitor }),
    peers: tunnel.peers,
    talos,
    ...backupAdapters(context, state, tunnel.net, talos),
    talosCache,
    sessions: talosCache,
    balancers,
    kubernetes: kubernetes.api,
    ...kubernetesAdapters(context, kubernetes, sessions, discovery),
    balancerAddresses: balancerAddressesOf(context),
    ...configSources(context),
    schematics: context.offlineFactory ?? startFactory(context, state),
    ...logPorts(state, logs),
    changes,
    history: book ?? { list: () => [] },
    notifications: notificationPorts(context, state, apiUrl, isResynced),
    teardown: createClusterTeardownPort(state),
    requests: createRequestPort(state),
    shutDown: async (target, signal) => {
      await shutDownMachine(sessions, target, signal);
      await retryOnConflict(() => keepOff(state, target.machineId));
    },
    gitSources,
    nodes: createNodePort(state),
    annotateCluster: (cluster, annotations) => annotateCluster(state, cluster, annotations),
    providers: startProviders(context, state),
    ...serviceAccountKeys(context, state),
    deleteDiskKey: (keyId, cluster) => deleteDiskKey(state, keyId, cluster),
    newUuid: () => crypto.randomUUID(),
    onTokenAssigned: assignmentMetrics(registry),
    newToken: () => encodeToken(secureRandom(32)),
  });
  const runtime = startRuntime({
    state,
    controllers,
    reconcilers: reconcilersOf(state, kubernetes, clock),
    clock,
    shows: ENGINE_STATUS_TYPES,
    startup: startupOf(state.snapshot(Link).length, talosCache.isBusy),
    destroys: DESTROYED_TYPES,
    logger: log,
    metrics: context.engineMetrics,
    tracer: createTracer(telemetry),
    onFatal: fail,
  });
  startKubernetesReleases(context, state);
  waitMetrics(registry, runtime.waits, isResynced);
  cleanup.defer(() => runtime.stop());
  return runtime;
}

/** Creates the image factory client, and starts polling its Talos versions. */
function startFactory({ config, offers, log, cleanup }: Context, state: WatchedState["state"]) {
  const factory = connectImageFactory(config.imageFactory);
  const stop = new AbortController();
  const following = followFactoryVersions(deferring(state), offers ?? config, {
    factory,
    inspect: (version, signal) => readInstallerVersion(config, version, signal),
    clock: systemClock,
    log,
    signal: stop.signal,
  });
  cleanup.defer(() => {
    stop.abort();
    return following;
  });
  const byUrl = new Map([[config.imageFactory.baseUrl, factory]]);
  /** Another factory, which a cluster has pinned, gets no credentials. */
  const at = (baseUrl: string) => {
    const client = byUrl.get(baseUrl) ?? connectImageFactory({ baseUrl });
    byUrl.set(baseUrl, client);
    return client;
  };
  return { ...factory, at };
}

function balancerAddressesOf({ config: { loadBalancer: { portRange, startPort } } }: Context) {
  return {
    address: SERVER_ADDRESS,
    firstPort: portRange.first,
    lastPort: portRange.last,
    startPort,
  };
}
