// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts the WireGuard tunnel to machines, the services that listen inside it, and the Talos API
 * client.
 *
 * @module
 */

import { dirname } from "node:path";
import { listeningClock } from "../../lib/base/event_loop_lag.ts";
import { systemClock } from "../../lib/base/clock.ts";
import type { PortRange } from "../../lib/base/port_range.ts";
import type { Secret } from "../../lib/base/redact.ts";
import { WORKER_API_PORT } from "../../lib/base/tunnel.ts";
import { periodic } from "../../lib/cosi/engine/reconciler.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { SERVER_ADDRESS } from "../../link/addresses.ts";
import { eventSinkService } from "../../link/logs/events.ts";
import { serveKernelLog } from "../../link/logs/kmsg.ts";
import {
  type MachineStore,
  noMachineStore,
  openMachineStore,
} from "../../link/logs/machine_store.ts";
import { noTunnel } from "../../link/tunnel/no_tunnel.ts";
import { TRUSTD_PORT } from "../../link/provision/trustd.ts";
import { type PacketTunnel, startTunnel, type Tunnel } from "../../link/tunnel/tunnel.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { createTalosApi, readTalosVersion, type TalosApi } from "../../talos/api.ts";
import { type PartialEdits, withPartialEdits } from "../../talos/partial_edits.ts";
import { withoutSecretsInErrors } from "../../talos/secret_errors.ts";
import { withTryModeOrdering } from "../../talos/try_mode_order.ts";
import { createTalosSessions, type OpenSessions, type TalosSessions } from "../../talos/session.ts";
import { readStateKeys } from "../config/state_key.ts";
import { closeRpc, type Context, inBackground, startReconcilers } from "./context.ts";
import { createLinkMonitor, type LinkMonitor } from "../join/link_monitor.ts";
import { createMachineReports } from "../sessions/reports.ts";
import { machineStoreMetrics } from "./metrics.ts";
import { CACHED_KINDS } from "../sessions/kinds.ts";
import { createTalosCache, type TalosCache } from "../sessions/talos_cache.ts";
import { createLiveness } from "../join/liveness.ts";
import { createQuarantine, type Quarantine } from "../join/quarantine.ts";
import { serveTrustd } from "../join/trustd.ts";
import { EVENTS_PORT, LOGS_PORT } from "../config/tunnel_ports.ts";
import { optionalTunnelPorts } from "./tunnel_services.ts";
import type { DiscoveryServices } from "../../talos/discovery.ts";
import { startDiscovery } from "./discovery.ts";
import { deferring } from "../../lib/cosi/state/write_outage.ts";

/** How the server reaches machines. */
export interface MachineChannel {
  readonly tunnel: PacketTunnel;
  /** The cleanup that runs once the tunnel has closed. */
  readonly afterTunnel: AsyncDisposableStack;
  readonly monitor: LinkMonitor;
  readonly quarantine: Quarantine;
  /** Probes whether a machine's Talos API port accepts a connection. */
  readonly answers: (machineId: string, isUrgent?: boolean) => Promise<boolean>;
  readonly talos: TalosApi & PartialEdits;
  readonly discovery: DiscoveryServices;
  readonly sessions: Pick<TalosSessions, "open"> & OpenSessions;
  readonly talosCache: TalosCache;
  readonly logs: Pick<MachineStore, "readLog" | "readEvents" | "usage">;
}

/** Starts the tunnel, without peers. */
export async function openTunnel(
  { config, log, cleanup, fail }: Context,
  privateKey: Secret,
): Promise<PacketTunnel> {
  const tunnel = config.wireguard.enabled
    ? await startTunnel({
      privateKey: privateKey.reveal(),
      port: config.wireguard.port,
      address: SERVER_ADDRESS,
      openPorts: openPorts(config),
      // The runtime cannot allow the tunnel's subnet, which a network interface would need.
      mode: config.permissions.allowedHosts === undefined ? config.wireguard.mode : "user",
      module: new URL("../proxy/tunnel_worker.ts", import.meta.url),
      log,
    })
    : noTunnel();
  cleanup.defer(() => tunnel.close());
  tunnel.failed.catch(fail);
  return tunnel;
}

/** Starts the listeners and clients that use the tunnel. */
export async function startMachineChannel(
  context: Context,
  state: StateCore,
  { tunnel, afterTunnel }: Pick<MachineChannel, "tunnel" | "afterTunnel">,
): Promise<MachineChannel> {
  const { config, log, observer, telemetry, cleanup, signal } = context;
  const clock = listeningClock;
  const monitor = createLinkMonitor({ state: deferring(state), peers: tunnel.peers, clock });
  inBackground(context, monitor.run(signal));
  const sessions = createTalosSessions({ net: tunnel.net, log, telemetry });
  cleanup.defer(() => sessions.closeAll());
  const talos = withPartialEdits(
    withTryModeOrdering(withoutSecretsInErrors(createTalosApi(sessions, tunnel.net))),
  );
  const quarantine = createQuarantine({
    peers: tunnel.peers,
    talos,
    closeSession: (id) => sessions.close(id),
    clock,
    signal,
  });
  const answers = createLiveness(state, tunnel.net);
  const kinds = CACHED_KINDS;
  const talosCache = createTalosCache({
    state: deferring(state),
    sessions,
    askVersion: readTalosVersion,
    kinds,
    clock,
    log,
  });
  cleanup.defer(() => talosCache.close());
  let logs: MachineChannel["logs"] = noMachineStore();
  if (config.wireguard.enabled) {
    logs = await openSinks(context, state, tunnel);
    const listener = await tunnel.net.listen(TRUSTD_PORT);
    inBackground(
      context,
      serveTrustd(listener, {
        state,
        clock: context.clock,
        log,
        observer,
        quarantinedMachineAt: quarantine.machineAt,
      }),
    );
    cleanup.defer(() => listener.close());
  }
  const discovery = await startDiscovery(context, state, tunnel.net);
  const clients = { talos, discovery, sessions, talosCache };
  return { tunnel, afterTunnel, monitor, quarantine, answers, logs, ...clients };
}

/**
 * The ports that machines may connect to: the server's services and the clusters' load balancers.
 */
function openPorts(config: Context["config"]): PortRange[] {
  const own = [
    EVENTS_PORT,
    LOGS_PORT,
    TRUSTD_PORT,
    WORKER_API_PORT,
    ...optionalTunnelPorts(config),
  ];
  return [...own.map((port) => ({ first: port, last: port })), config.loadBalancer.portRange];
}

/** Opens the machine store, and the event and kernel log sinks inside the tunnel. */
async function openSinks(
  context: Context,
  state: StateCore,
  { net }: Tunnel,
): Promise<MachineStore> {
  const { config, log, observer, cleanup } = context;
  const store = openStore(context);
  cleanup.defer(() => store.close());
  const { path } = config.machineStore;
  if (path !== ":memory:") context.expendable.push([dirname(path), store]);
  const expiryMs = Math.min(config.machineStore.retention / 10, 3_600_000);
  startReconcilers(context, state, periodic("logs.Expiry", expiryMs, () => store.expire()));
  const reports = createMachineReports(deferring(state), store);
  const events = createRpcServer({
    services: [eventSinkService(reports)],
    // Idle connections are closed early: events come in bursts that are days apart, and machines
    // reconnect.
    limits: { idleMs: 20_000 },
    log,
    observer,
  });
  const eventListener = await net.listen(EVENTS_PORT);
  inBackground(context, events.serve(eventListener));
  cleanup.defer(() => closeRpc(events, eventListener));
  const logListener = await net.listen(LOGS_PORT);
  const receiving = serveKernelLog(logListener, { port: reports, clock: systemClock, log });
  inBackground(context, receiving);
  cleanup.defer(async () => {
    logListener.close();
    await receiving;
  });
  return store;
}

function openStore({ config, registry, clock, log, announcements }: Context): MachineStore {
  const { path, retention, maximumSizePerMachine, maximumSize } = config.machineStore;
  const keys = config.state.kind === "memory" ? undefined : readStateKeys(config.state.key);
  return openMachineStore({
    path,
    retentionMs: retention,
    bytesPerMachine: maximumSizePerMachine,
    bytesInTotal: maximumSize,
    key: keys?.current,
    previous: keys?.previous,
    clock,
    log,
    onRemoved: machineStoreMetrics(registry),
    onEvent: (machine) => announcements.announce(`events/${machine}`),
  });
}
