// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts the lab's server, machines and cluster, and prints their status. @module */

import { join } from "node:path";
import { fromBinary } from "@bufbuild/protobuf";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { createLogger, type Logger } from "../../lib/base/log.ts";
import { shellWord } from "../../lib/base/shell.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import type { RealKubernetes } from "../../lab/kubernetes/real/programs.ts";
import type { DistributionId } from "../../lib/lang/distribution.ts";
import { ConnectionParam } from "../../resources/link/join_config.ts";
import type { UiSource } from "../../server/ui/files.ts";
import { connectTo } from "../ctl/connect.ts";
import { isPacked } from "../packed.ts";
import { describeLogin, describeUi } from "../welcome.ts";
import { DEFAULT_API_BIND, DEFAULT_TALOS, type LabSetup, prepareLab } from "./config.ts";
import { CLUSTER, createExample } from "./example.ts";
import { chooseKubernetes } from "./kubernetes.ts";
import { type ListNodes, untilNodeIsReady } from "./ready_nodes.ts";
import { persistDisks, readSavedDisks } from "./saved_disks.ts";
import { createScreen, type Screen, standardOutput } from "./screen.ts";
import {
  describeNextSteps,
  describeUnready,
  haveJoined,
  isRunning,
  type LabStatus,
} from "./status.ts";
import { findResources } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { describeStandalone, startLabStandalone } from "./standalone.ts";
import { watchLab } from "./watch.ts";

/** The shutdown timeout, in ms. After it, the process exits immediately. */
const STOP_WITHIN_MS = 5_000;

/** The command-line options of `batuta lab`. */
export interface LabOptions {
  readonly machines: number;
  /** The version of Talos without a `v`. */
  readonly talos?: string | undefined;
  readonly distribution: DistributionId;
  /** How many times faster than real machines the emulated machines run. */
  readonly speed: number;
  /** False for `--no-download`. */
  readonly download: boolean;
  /** False for `--no-cluster`. */
  readonly cluster: boolean;
  /** The API's `host:port`. By default the API listens only on loopback. */
  readonly apiBind?: string;
  /** The value of `api.browserOrigins`. */
  readonly browserOrigin?: readonly string[];
  /** `memory`, `sqlite`, or a directory that keeps the state. */
  readonly state: string;
  /** The directory of the real Kubernetes binaries; false for `--no-kubernetes`. */
  readonly kubernetes?: string | false;
  readonly realNodes?: true;
  readonly standalone?: true;
  readonly auth?: true;
  readonly tls?: true;
  readonly once?: true;
  /** The timeout of `--once`, in seconds. */
  readonly timeout: number;
  readonly logLevel: "debug" | "info" | "warn" | "error";
}

/** The state client and the addresses of a running lab. */
interface Lab {
  readonly state: State;
  readonly endpoint: string;
  /** False for `--no-cluster`, and after the user has deleted the example cluster. */
  readonly hasCluster: boolean;
  /** The Talos version of its machines. */
  readonly talos: string;
  /** The login instructions for a lab with authentication. */
  readonly loginInstructions: string;
  /** The server's own CA certificate; exists only with TLS. */
  readonly caFile: string;
  readonly uiUrl: string | undefined;
  readonly listNodes: ListNodes;
  /** Rejects when the server fails. */
  readonly failed: Promise<never>;
}

/** Runs a lab and returns the exit code. */
export async function runLab(options: LabOptions): Promise<number> {
  const screen = createScreen(standardOutput());
  const log = createLogger({ level: options.logLevel, write: logWriter(screen) });
  const stop = stopSignal();
  // Open the UI source first: a lab without real Kubernetes revokes the permission to run programs.
  const ui = (await import("../../server/ui/builder.ts")).openUiSource();
  const programs = await chooseKubernetes(options);
  await using cleanup = new AsyncDisposableStack();
  const site = options.realNodes &&
    await (await import("../../lab/node/site.ts")).startSite(cleanup);
  const place = await prepareLab(options, site?.versions);
  const forget = (): void => {
    if (place.isThrowAway) removeDirectory(place.directory);
  };
  cleanup.defer(forget);
  const lab = await startLab(options, place, programs && { programs, site }, ui, log, cleanup);
  screen.print(`server of the lab: ${lab.endpoint}, ${options.machines} emulated machines`);
  screen.print(describeUi(lab));
  if (programs !== undefined) {
    screen.print(
      `the control planes run the real Kubernetes API server ${programs["kube-apiserver"]}`,
    );
  }
  if (site) screen.print(`logs of the real nodes: ${site.directory}`);
  if (options.auth) screen.print(lab.loginInstructions);
  else if (options.tls) {
    screen.print(`pass this option to every ctl command: --ca ${shellWord(lab.caFile ?? "")}`);
  }
  if (options.standalone) {
    const { directory } = place;
    const cluster = await startLabStandalone({ ...options, talos: lab.talos }, {
      directory,
      programs,
      log,
    }, cleanup);
    const isDefault = options.auth || lab.endpoint === `http://${DEFAULT_API_BIND}`;
    screen.print(describeStandalone(cluster, ctlCommandLine(), [
      ...isDefault ? [] : ["--endpoint", lab.endpoint],
      ...options.tls && !options.auth ? ["--ca", lab.caFile] : [],
    ]));
  }
  const shown = show(lab, { ...options, cluster: lab.hasCluster }, screen, stop);
  const outcome = await Promise.race([lab.failed, shown]);
  // Do not wait for connections that are still draining after the shutdown timeout.
  const timer = setTimeout(() => {
    forget();
    if (site) removeDirectory(site.directory);
    Deno.exit(outcome);
  }, STOP_WITHIN_MS);
  await cleanup.disposeAsync();
  clearTimeout(timer);
  return outcome;
}

/**
 * Deletes a directory. Ignores a missing one, which a cleaner of temporary files may have deleted.
 */
function removeDirectory(path: string): void {
  try {
    Deno.removeSync(path, { recursive: true });
  } catch (error) {
    if (!(error instanceof Deno.errors.NotFound)) throw error;
  }
}

async function startLab(
  options: LabOptions,
  place: LabSetup,
  real: Omit<RealKubernetes, "directory"> | undefined,
  ui: UiSource,
  log: Logger,
  cleanup: AsyncDisposableStack,
): Promise<Lab> {
  const [{ parseConfig }, { startServer }, { startFleetThread }, images, { paceAt }] = await Promise
    .all([
      import("../../server/config/parse_config.ts"),
      import("../../server/serve.ts"),
      import("../../lab/fleet/thread.ts"),
      import("../../lab/images/image_factory.ts"),
      import("../../lab/machine_core.ts"),
    ]);
  const factory = await images.startImageFactory({
    port: place.factoryPort,
    distribution: options.distribution,
    directory: join(place.directory, "schematics"),
  });
  cleanup.defer(() => factory.close());
  const config = parseConfig(place.document);
  const server = await startServer(config, { log, mayDownload: true, ui }).catch((cause) => {
    throw new CodedError(
      codeOf(cause) ?? "internal",
      "Cannot start the server of the lab; if another process already listens on its API address, choose another " +
        "one with --api-bind",
      { cause },
    );
  });
  cleanup.defer(() => server.close());
  const { host } = config.api.bindAddress;
  const plain = `http://${host.includes(":") ? `[${host}]` : host}:${server.apiPort}`;
  const endpoint = options.auth || options.tls ? server.url : plain;
  // With authentication or TLS, access the state in-process: the lab has no account, and a
  // persistent state should not gain one at each start.
  const state = options.auth || options.tls
    ? server.state
    : createRemoteState(cleanup.adopt(await connectTo(endpoint), (channel) => channel.close()));
  const memory = place.isThrowAway ? undefined : await readSavedDisks(place.directory);
  const talos = options.talos ?? await findKeptTalos(state) ?? DEFAULT_TALOS;
  const fleet = await startFleetThread({
    count: options.machines,
    talosVersion: `v${talos}`,
    pace: paceAt(options.speed),
    kernelArgs: await kernelArgs(state),
    bindAddress: "127.0.0.1",
    kubernetes: real && { ...real, directory: join(place.directory, "kubernetes") },
    ...(memory === undefined ? {} : { memory }),
  }, { log });
  cleanup.defer(() => fleet.close());
  if (!place.isThrowAway) {
    const kept = persistDisks(place.directory, fleet);
    cleanup.defer(() => kept.stop());
  }
  const hasCluster = options.cluster &&
    await createExample(state, place.directory, talos, real?.site?.versions[0]);
  return {
    hasCluster,
    state,
    endpoint,
    talos,
    loginInstructions: describeLogin(server, ctlCommandLine()),
    caFile: join(place.directory, "api", "ca.pem"),
    uiUrl: server.uiUrl,
    listNodes: (signal) => server.listNodes(CLUSTER, signal),
    failed: server.failed,
  };
}

/** The Talos version in a kept state. Machines cannot join a cluster that is older than they are. */
async function findKeptTalos(state: State): Promise<string | undefined> {
  const clusters = await findResources(state, Cluster);
  const kept = clusters.find(({ metadata }) => metadata.id === CLUSTER) ?? clusters[0];
  return kept?.spec.talosVersion;
}

/** Reads the kernel arguments that machines need to join the server. */
async function kernelArgs(state: State): Promise<string> {
  const { namespace, type, schema } = ConnectionParam;
  const [params] = await state.list({ namespace, type });
  if (params === undefined) {
    throw new CodedError(
      "notFound",
      "Cannot start machines: the server has no ConnectionParams resource, which holds the kernel arguments that the lab's emulated machines need to join",
    );
  }
  return fromBinary(schema, params.protoSpec).args;
}

/** Shows the lab's status until an interrupt or until `--once` finishes. Returns the exit code. */
async function show(
  { state, endpoint, listNodes }: Lab,
  options: LabOptions,
  screen: Screen,
  stop: AbortSignal,
): Promise<number> {
  const watching = new AbortController();
  const ended = Promise.withResolvers<number>();
  let latest: LabStatus = { machines: [], clusters: [] };
  let isThere = false;
  const interrupted = (): void => ended.resolve(options.once ? 1 : 0);
  // The signal may have arrived while the server was starting.
  if (stop.aborted) interrupted();
  stop.addEventListener("abort", interrupted, { once: true });
  const timer = options.once === undefined ? undefined : setTimeout(() => {
    const missed = options.cluster
      ? `cluster "${CLUSTER}" is not running`
      : "machines have not joined";
    console.error(`batuta: ${missed} after ${options.timeout} s`);
    for (const line of describeUnready(latest, options.machines)) console.error(`  ${line}`);
    if (isThere) console.error("  Kubernetes lists no ready Node");
    ended.resolve(1);
  }, options.timeout * 1000);
  const fail = (error: unknown): void => {
    if (!watching.signal.aborted) ended.reject(error);
  };
  const announce = async (): Promise<void> => {
    if (options.cluster) await untilNodeIsReady(listNodes, systemClock, watching.signal);
    screen.print(nextStepLines(options, endpoint).join("\n"));
    if (options.once) ended.resolve(0);
  };
  const watch = watchLab(state, (status) => {
    latest = status;
    screen.show(status);
    // The status of a machine may arrive after the status of its cluster.
    const members = status.machines.filter(({ cluster }) => cluster === CLUSTER);
    const isDone = options.cluster
      ? isRunning(status, CLUSTER) && members.every(({ stage }) => stage === "running")
      : haveJoined(status, options.machines);
    if (!isDone || isThere) return;
    isThere = true;
    announce().catch(fail);
  }, watching.signal);
  watch.catch(fail);
  try {
    return await ended.promise;
  } finally {
    clearTimeout(timer);
    watching.abort();
  }
}

function ctlCommandLine(): string {
  // The Deno task exists only in a Git checkout, not in an npm installation.
  const isInstalled = isPacked() || Deno.mainModule.includes("/node_modules/");
  return isInstalled ? "batuta ctl" : "npx --yes deno@2.9.6 task ctl";
}

function nextStepLines(options: LabOptions, endpoint: string): string[] {
  const { cluster, machines, once, state } = options;
  const done = cluster
    ? `cluster "${CLUSTER}" is running`
    : machines === 0
    ? "the server is up, without machines"
    : `${machines} machines have joined`;
  if (once) return [done];
  return describeNextSteps({
    done,
    ...(cluster ? { cluster: CLUSTER } : {}),
    machines,
    ctl: ctlCommandLine(),
    // Omit --endpoint if the client uses this server by default.
    endpoint: options.auth || endpoint === `http://${DEFAULT_API_BIND}` ? "" : endpoint,
    isThrowAway: state === "memory" || state === "sqlite",
    quickStartUrl: `${endpoint}/ui/help/start/quick-start`,
  });
}

/**
 * Returns a log writer. On a terminal it prints above the status table, to keep the table intact.
 */
function logWriter(screen: Screen): (line: string) => void {
  if (!Deno.stdout.isTerminal() || !Deno.stderr.isTerminal()) {
    const encoder = new TextEncoder();
    return (line) => void Deno.stderr.writeSync(encoder.encode(line));
  }
  return (line) => screen.print(line.trimEnd());
}

function stopSignal(): AbortSignal {
  const stop = new AbortController();
  for (const name of ["SIGTERM", "SIGINT"] as const) {
    Deno.addSignalListener(name, () => stop.abort());
  }
  return stop.signal;
}
